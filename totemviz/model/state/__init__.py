"""The state of the cluster at one point in a timeline, rebuilt from events."""
