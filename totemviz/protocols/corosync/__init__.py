"""The corosync daemon above the Totem ring: configuration, the sync service, CPG, and quorum.

The ring (`totemviz.protocols.totem`) provides packets and configuration changes in the same order on all members, and a
callback each time the token is sent. This package builds on these:

- `daemon`: one corosync process, which connects the ring to the services.
- `service_engine`, `core_api`: the interfaces between the daemon and the services.
- `cmap_config_version`, `cfg_service`, `cpg`, `quorum`, `votequorum`: the service engines 0, 1, 2, 3, and 5.
- `sync`: the synchronization of the services after a membership change.
- `flow_control`: when clients can send.
- `stall_monitors`: the warnings about scheduling delays and rings that don't form.
- `votequorum_qdevice`, `qnetd`: the QDevice and the QNetd server that decides its vote.
- `wire`, `effects`, `log_messages`: message formats, observations, and fixed log messages.
- `conf`, `conf_parser`, `conf_schema`, `votequorum_options`: parsing and validation of corosync.conf.

Start reading at `CorosyncDaemon._process_totem_outputs`, and then read `sync` and one service, such as `cpg`. These
rules apply throughout:

- A request takes effect only when the ring delivers it. Joins, leaves, messages, and votes are delivered in the same
  order on every member, so all members compute the same views independently.
- From the transitional configuration until the last service is activated, clients can't send and get TRY_AGAIN.
  Messages that were already queued are sent after the sync, so a view change falls between the messages of the old ring
  and those of the new ring.
- The main thread never waits for a client. It blocks only on the ring ID file and the CPU. A sender waits only for a
  sync or for its own node's send queue, and never for a receiver.
- Log messages, including debug messages, have the same text and order as in corosync.

Corosync bugs that break its guarantees can be turned off in `totem.config.Quirks`.

These features aren't simulated: the memory that holds a client's pending events (1 MiB, and then the daemon's heap
without a limit), CPG's query calls, and CPG's ring membership event, which the library drops unless a client requests
it.
"""
