"""Terminal handling: the input queue, output filters, and the throttling and capture of frames."""
