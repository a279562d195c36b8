"""The tools that all views draw with: a canvas, geometry, colors, and text that fits its space."""
