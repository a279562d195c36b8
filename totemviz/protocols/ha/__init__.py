"""The Proxmox VE high availability (HA) stack, which runs guests and fences failed nodes.

The HA daemons have no network protocol of their own. They coordinate only through files and locks in /etc/pve, so their
behavior depends on what happens when a call blocks or fails.

Each daemon is a generator that yields one `Syscall` at a time (see `syscalls`). It is resumed with the result, or a
`SyscallError` is thrown into it. Its `DaemonProcessApi` provides the clock and the log. The daemons don't know whether
a simulated node or a test harness handles the calls.

The main modules are:

- `lrm`: the local resource manager on each node. It holds the node's agent lock, feeds the watchdog, and starts and
  stops guests through `resource_agent`.
- `crm`: the cluster resource manager on each node. One of them is the HA master.
- `daemon_base`: the main loop that the LRM and the CRM share.
- `manager`: the master's work in each round, which uses `node_status`, `crm_commands`, `service_transitions`,
  `affinity_rules`, and `placement`.
- `request_checks`: the reasons for which the master and `ha-manager` refuse a request.
- `watchdog_mux`: the watchdog multiplexer, which lets the watchdog reset the node if a client is silent for a minute.
- `file_formats`, `cluster_fs`: the formats of the files in /etc/pve, and access to the files and locks.

The state machines are defined as tables: `STATES` in each daemon class, `service_transitions.SERVICE_STATES`, and
`states.NODE_STATES`.

Citations name a file and function of pve-ha-manager, such as `LRM.pm: work`. These features aren't simulated:
scheduling by CPU and memory, hardware fencing, resource affinity, and the HA groups of Proxmox VE 8.
"""
