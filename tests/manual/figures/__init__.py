"""The figures of "How it works", which `python -m tests.manual.pictures [NAME...]` writes.

Each module in `chapters` has one function per figure, which runs a simulation and adds steps to a `Story`. A step has a
caption, and the claims that must be true for that caption. `drawing` draws the steps, and `files` formats them.
"""
