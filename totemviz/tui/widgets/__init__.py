"""The panels of the main screen. `base` contains their base classes."""
