"""The code that draws the model. This package doesn't import Textual.

Each view, such as `cluster`, `timeline`, or `sequence`, draws on a canvas with the tools in `drawing`. The app shows
that canvas in a widget (`totemviz.tui.pages`), and `svg` turns it into an image for a notebook or the manual.
"""
