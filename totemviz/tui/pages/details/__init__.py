"""The pages of the Details view, one per module."""
