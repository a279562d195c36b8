"""Conversion of packet captures and logs from real clusters into timelines.

Data flows in one direction, from files to events to status reports. The result has the same format as the timeline of
a simulation. Anything that is derived by one of the named `rules` is marked as inferred. Anything that is neither
observed nor inferred stays unknown.

- `inputs` reads a timeline from the files of one cluster. Start reading there.
- `packets` reads pcap files, decodes and decrypts knet packets, and aligns the clocks of several captures.
- `observers` identifies the nodes and infers events from their packets.
- `capture_loader` combines `packets` and `observers` to turn captures into a timeline.
- `logs` turns log lines into events, and `merge` combines them with the captured events in one timeline.
- `statuses` derives status reports from the events of captures and logs, and keeps the current ones in `status_board`.

This package and `totemviz.sim` don't import each other. import-linter enforces this rule.
"""
