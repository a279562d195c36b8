"""The analysis of a whole run.

`history` indexes a timeline. `tiles` groups its spans into numbered steps, `outcome` sums them up, and `why` explains
one of them. `diff` compares two runs or two nodes.
"""
