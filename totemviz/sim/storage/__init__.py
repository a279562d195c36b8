"""Simulated storage: disks, the file system journal, and the SQLite VFS."""
