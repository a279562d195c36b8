"""Keeping steps as the chapters of a talk, presenting the talk, and exporting it as slides."""
