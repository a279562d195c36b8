"""Inference of events from decoded packets, by the rules C1 to C8 in `totemviz.recording.rules`.

`traffic_collector` stores the packets in a `message_table`, and counts them in `flows`. `traffic` presents them by
node. The observers in this table read them and report `findings`, which `event_builder` puts in order with the help of
`pending_events`. A row is the index of a packet in the message table.

| Rule | Modules |
|---|---|
| C1 | `packet_headers`, `node_identity`, `coverage`, `restarts` |
| C2 | `ring_facts`, `token_visits`, `token_runs`, `node_state`, `isolation`, `token_timeout` |
| C2 (losses) | `retransmits`, `token_stalls` |
| C3 | `quorum` |
| C4 | `links`, `silences`, `cuts` |
| C5 | `blocked_pmxcfs` |
| C6 | `writes` |
| C7 | `blocked_corosync` |
| C8 | `stalled_syncs` |
"""
