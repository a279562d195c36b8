"""The simulated network: its links, and the heartbeats with which knet tests them."""
