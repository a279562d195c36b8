"""Controllers that carry out the actions of the user."""
