"""The implementation of the public Python API, which the package `totemviz` exports and the headless commands use.

`arguments` checks the user's values, and `scenario_builder` turns them into a scenario. `run` simulates it, and
`recording` has the queries that also work on real recordings. `picture` draws a run for a notebook, and
`repeated_runs` groups the outcomes of many runs.

The manual's reference page is generated from the docstrings of the public names, so write them for users.
"""
