"""The ring diagram and its overlays."""
