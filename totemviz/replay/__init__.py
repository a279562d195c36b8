"""Conversion of logs from real clusters into timelines."""
