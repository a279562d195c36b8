"""The panels, a file each; ``panel`` is the base of all. What each shows is told in ``totemviz.tui``."""
