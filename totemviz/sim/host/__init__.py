"""A simulated host and the processes that run on it."""
