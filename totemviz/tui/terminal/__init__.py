"""Terminal handling: output filters, frame throttling, and shutdown."""
