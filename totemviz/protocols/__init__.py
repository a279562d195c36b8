"""The state machines of a Proxmox VE cluster. They do no I/O: inputs go in, and effects come out.

Each package builds on the service of the previous one:

- `totem` orders messages with a token, and agrees on the membership.
- `corosync` adds process groups, quorum, and `corosync.conf`.
- `pmxcfs` replicates /etc/pve.
- `ha` fences failed nodes and recovers their guests.

To start reading, open `protocols/totem/token.py`.
"""
