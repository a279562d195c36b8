"""English text that describes events and the state of the cluster."""
