"""Compares the spans that all views read with the simulated daemons.

`checks` has the three checks, which every story also runs. `runs` has more runs, including random ones. To check those,
run `python -m tests.oracle`.
"""
