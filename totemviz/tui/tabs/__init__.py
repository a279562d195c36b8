"""The Sequence view (`sequence_diagram`) and the pages of the Details view, one per module."""
