"""The Sequence view, a diagram with one lifeline per node and time running downward.

`rows` converts events to rows by using `event_labels`, `folding` hides routine rows, and `painter` draws the result.
To compare two runs, `alignment` pairs their rows, `comparison` folds and describes the pairs, and `comparison_painter`
draws them.
"""
