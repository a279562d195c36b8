"""The screen of a dial, and the way from it to the simulator and back. `views.dial` draws the picture."""
