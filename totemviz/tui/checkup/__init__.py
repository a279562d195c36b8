"""The screen of a checkup, and the controller that switches between it and its runs, lessons, and sandbox."""
