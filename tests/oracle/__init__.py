"""Compares what the views show with the simulated daemons.

`checks` has the three checks of the spans, which every story also runs. `packets` and `claims` check the picture and
the text of each step. `runs` has more runs, including random ones. To check those, run `python -m tests.oracle`.
"""
