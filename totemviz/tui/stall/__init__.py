"""The screen on which the user stalls a disk in real time, and the ways to and from it."""
