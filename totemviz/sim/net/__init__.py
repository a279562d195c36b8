"""The simulated network: links and knet link selection."""
