"""The drawing tools that all views share: a canvas, geometry, colors, and text fitting."""
