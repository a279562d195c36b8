"""Bookmarks, with which a reload, Back, and the header's links return to the same activity and step.

A bookmark describes the whole app except for its dialogs. The driver sends one to the page after each change, and the
page starts the app from it when the visitor returns. Runs are deterministic, so a bookmark has only the visitor's
actions and position. It never has the content of a log, a capture, or a key.

- `schema` defines what a bookmark contains.
- `making` describes the running app, and `opening` does the reverse.
- `address` finds the part of a bookmark that a URL can name.
"""
