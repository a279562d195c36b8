"""The main screen. `workspace_screen` arranges and updates its widgets, and `screen` adds the actions."""
