"""Export of screens, views, and diagrams as SVG images."""
