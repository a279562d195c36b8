"""Data-driven tests that each tell what happens in one run. README.md in this directory describes the format."""
