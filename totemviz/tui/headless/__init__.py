"""Running the app without a terminal, to record its screens."""
