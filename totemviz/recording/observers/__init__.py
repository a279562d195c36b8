"""Inference of events from decoded packets, by the rules C1 to C8 in `totemviz.recording.rules`.

`traffic_collector` stores the packets, and `traffic` presents them by node. The observers in this table read them, and
`event_builder` puts the results in order.

| Rule | Modules |
|---|---|
| C1 | `node_identity`, `coverage`, `restarts` |
| C2 | `ring_facts`, `token_visits`, `token_runs`, `node_state`, `isolation`, `token_timeout` |
| C2 (losses) | `retransmits`, `token_stalls` |
| C3 | `quorum` |
| C4 | `links`, `silences`, `cuts` |
| C5 | `blocked_pmxcfs` |
| C6 | `writes` |
| C7 | `blocked_corosync` |
| C8 | `stalled_syncs` |
"""
