"""Reports for the terminal, forum posts, and scripts, which `lint` and `explain` both produce.

- `document`: the parts of a report.
- `renderers`: text, Markdown, and JSON.
- `pve_manual`: the sections of the Proxmox VE manual that reports link to.
"""
