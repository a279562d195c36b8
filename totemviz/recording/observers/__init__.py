"""Inference of events from decoded packets, using rules C1 to C8 in `totemviz.recording.rules`.

`traffic_collector` stores the packets in a `message_table`, and counts them in `flows`. `traffic` maps their addresses
to nodes. The observers in the following table read the packets and report `findings`, which `event_builder` sorts by
using `pending_events`.

| Rule | Modules |
|---|---|
| C1, `PACKET_HEADERS` | `packet_headers`, `node_identity`, `coverage`, `restarts` |
| C2, `RING` | `ring_facts`, `token_visits`, `token_runs`, `node_state`, `isolation`, `token_timeout` |
| C2, `RING` (losses) | `retransmits`, `token_stalls` |
| C3, `VOTES` | `quorum` |
| C4, `SILENCE` | `links`, `silences`, `cuts` |
| C5, `BLOCKED_PMXCFS` | `blocked_pmxcfs` |
| C6, `WRITES` | `writes` |
| C7, `BLOCKED_COROSYNC` | `blocked_corosync` |
| C8, `CAPTURED_SYNC` | `stalled_syncs` |
"""
