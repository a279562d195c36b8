"""Reports for the terminal, forum posts, and scripts.

- `document`: the parts of a report, which `lint` also uses.
- `renderers`: text, Markdown, and JSON.
- `explain`: the report on a recording, which is the Timeline view as text. `incidents` and `messages` supply its parts.
- `pve_manual`: the sections of the Proxmox VE manual that reports link to.
"""
