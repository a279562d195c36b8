"""Inference of node state and events from decoded packets."""
