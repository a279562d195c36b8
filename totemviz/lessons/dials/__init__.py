"""Dials, which run one scenario with several values of one field, and show how far the consequences reach.

`dial` loads a dial's file. `dominoes` reads from a run which consequences occurred, and `experiment` decides what to
run next and keeps the results. `disks` adds the verdicts on system disks, and `text` puts results into words.
"""
