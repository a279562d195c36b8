"""The widgets that fill the middle of the screen: one for each view, and the pages of `details`."""
