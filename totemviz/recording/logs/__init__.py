"""Parsing of logs from real nodes.

The data flows through these modules in order:

1. `line_reader` and `line_window` read the lines of a file, and skip the irrelevant ones in bulk. `mail_source`
   recognizes the encoded text of a mail, which is refused.
2. `structured_formats` reads records. `wrapped_lines`, `json_lines`, and `cut_lines` recognize what copying has done to
   a line, and `damaged_lines` counts what can't be read. `syslog_header` splits a line, and `timestamps` parses its
   time.
3. `parser` turns each line that matters into a `log_line`, with the row that `lookup` finds in the catalog.
   `error_lines` selects the unknown lines that are worth quoting, and `floods` counts repeats.
4. `hosts` sorts the lines of all files by host and time, with the help of `outputs`, `time_zones`, and `boot_markers`.
   `line_order` corrects their order within a second.
5. `memberships` (rule L2), `node_ids` (L1), `resets` (L5), and `stalls` (L7 and L8) combine several lines.
6. `host_events` turns the lines of a host into events and status reports, and dates pauses (L4).
7. `restarts` (L9), `stalled_syncs` (L11), and `guests` combine the events of several hosts.
"""
