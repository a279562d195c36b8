"""Lessons and challenges: their `menus`, the `controller` that runs one, and the `panel` with its `text`."""
