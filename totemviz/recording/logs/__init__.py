"""Parsing of logs from real nodes.

The data flows through these modules in order:

1. `line_reader` and `structured_formats` read the lines of a file.
2. `syslog_header` splits a line into its header and text, and `timestamps` parses the time.
3. `parser` looks up each line in `totemviz.events.logcatalog`. `error_lines` selects the unknown lines that are worth
   quoting.
4. `hosts` sorts the lines of all files by host and time.
5. `memberships` (rule L2), `node_ids` (L1), `resets` (L5), and `stalls` (L7 and L8) combine several lines.
6. `host_events` turns the lines of a host into events and status reports, and dates pauses (L4).
7. `restarts` (L9), `stalled_syncs` (L11), and `guests` combine the events of several hosts.
"""
