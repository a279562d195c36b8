"""Reconstruction of a recorded node's config.db from a capture, for comparison with the real file."""
