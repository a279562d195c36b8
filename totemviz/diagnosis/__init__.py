"""Analysis of a cluster's configuration and logs.

- `lint`: checks a corosync.conf, and simulates which failures the cluster survives.
- `incident`: finds out from logs and command output what happened, why, and what to do.
- `pve_manual`: the sections of the Proxmox VE manual that the reports link to.
- `report_from_inputs`: chooses the analysis that fits the user's files, and builds its report.
- `report`: the report model that all analyses share, and its text, Markdown, and JSON renderers.

This package doesn't open files or display anything. `totemviz.session.input_loading` opens and classifies the input,
`totemviz.replay` parses it, and `totemviz.cli` and `totemviz.tui` show the report.
"""
