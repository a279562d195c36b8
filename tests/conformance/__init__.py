"""Conformance tests that check our protocol code against captures of real corosync nodes.

The technique is called shadowing: our state machine takes the place of one recorded node, receives the same packets,
and must send the same packets.

`compare` drives the comparison. It extracts the node's traffic from a capture, determines the state in which each
corosync process starts, and replays the inputs to our Totem implementation. `services` does the same for sync, CPG,
votequorum, and cmap. `table` generates the table of results for all recordings.
"""
