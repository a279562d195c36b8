"""Making and showing the chapters of a talk, which `totemviz.session.talk` defines.

`chapter_drafts` finds the steps that a new chapter can consist of, and `chapter_viewer` shows them.
"""
