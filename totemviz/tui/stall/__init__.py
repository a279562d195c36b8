"""The screen on which the user stalls a disk in real time, and the controller that opens it."""
