"""The analysis of a whole run.

`history` indexes a timeline, and `why` explains the causes of a step.
"""
