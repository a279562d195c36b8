"""The Sequence view, a diagram with one lifeline per node and time running downward.

`rows` turns events into rows with the help of `event_labels`, `folding` hides the routine rows, and `painter` draws.
"""
