"""The Sequence view, a diagram with one lifeline per node and time running downward.

`rows` turns events into rows, `folding` hides the routine ones, and `painter` draws them.
"""
