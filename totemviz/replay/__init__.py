"""Conversion of packet captures and logs from real clusters into timelines.

The resulting timelines have the same format as those of a simulation. A capture shows only packets, and a log shows
only what the daemons report. Events that follow from them by the rules of the protocol, such as deliveries,
memberships, and state changes, are marked as inferred. Everything else stays unknown.

- `capture` reads pcap files and pipes, decodes and decrypts knet packets, and synchronizes the clocks of several
  captures.
- `inference` identifies the nodes and infers events from their messages.
- `capture_loader` combines these steps to turn captures into a timeline.
- `logs` parses log files and command output into a history of each node, and into a timeline.

This package and `totemviz.sim` don't import each other. import-linter enforces this rule.
"""
