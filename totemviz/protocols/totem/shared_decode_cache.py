"""Sharing of the work that every receiver of a multicast would otherwise repeat.

In a simulation, all nodes receive the same `bytes` object at nearly the same time. If each step from the packet to the
client's message returns the same immutable result to all of them, a message is copied, hashed, and stored once instead
of once per node. The lookups are cheap, because Python caches the hash of a `bytes` object and compares identity first.
"""

from functools import lru_cache

SHARED_RESULTS = 32
"""The number of results that each function keeps. A node sends at most 17 packets per token visit by default."""

shared_by_receivers = lru_cache(maxsize=SHARED_RESULTS)
"""A decorator for a pure function that all receivers of a multicast call. Its result must be immutable."""
