"""Stepping and seeking in a timeline, with conditions and breakpoints."""
