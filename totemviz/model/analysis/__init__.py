"""The analysis of a whole run.

`history` indexes a timeline. `tiles` groups the spans into tiles and incidents, `outcome_builder` summarizes the
result, and `why` explains the causes of a step. `diff` compares two runs or two nodes.
"""
