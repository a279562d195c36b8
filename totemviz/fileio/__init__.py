"""File access: atomic writes, size-limited and compressed input, and file type detection."""
