"""The Sequence view (`spacetime`) and the pages of the Details view, one per module."""
