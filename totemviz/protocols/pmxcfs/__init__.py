"""The Proxmox Cluster File System (pmxcfs), which replicates /etc/pve to every node.

Each node keeps the whole tree in memory and serves reads from there. A write doesn't change the tree directly. Instead,
pmxcfs multicasts a message to the CPG group `pve_dcdb_v1` and waits for it to be delivered. Corosync delivers all
messages to all nodes in the same order, so the trees stay identical. This is state machine replication. Three
situations need more work:

- A node was offline. When the group changes, each member sends an *index* with one digest for each file. All members
  choose the one with the highest version as the leader, and members that differ adopt the leader's tree.
- A partition has no quorum. Its writes are rejected before they are sent, and again on delivery. The quorate partition
  therefore normally has the highest version.
- The process restarts. Each change is also stored as one SQLite transaction. Commits go to the write-ahead log without
  waiting for the disk, and no node waits for another node's commit.

The main modules are:

- `daemon`: the `Pmxcfs` class, which connects all the parts.
- `memdb`, `tree_entry`, `tree_index`: the tree in memory, its entries, and their digests.
- `vmlist`, `lock_timeouts`: the guest list, and the timeouts of the cluster locks.
- `database`: the SQLite database, config.db.
- `dfsm`, `dfsm_callbacks`, `dfsm_modes`: the distributed state machine that runs over a CPG group.
- `fuse_calls`: the writes that wait for their messages, and their error codes.
- `dcdb`, `status`, `clusterlog`: the data that the two groups replicate.
- `corosync_connections`, `cpg_client`: the connections to corosync.
- `corosync_conf`: copying corosync.conf to /etc/corosync.
- `coroutines`: the threads of pmxcfs, simulated with generators.
- `wire`: the message formats.

`Pmxcfs` uses no clock or socket. Each input method returns an ordered list of effects. The caller answers each CPG call
with `cpg_result`, and waits for each `DiskIo` to complete before it continues with the list.

Known bugs of pmxcfs are reproduced and marked as quirks. Some have a switch in `process_context.PmxcfsQuirks`.

These features aren't simulated: the content of virtual files such as `.members` and `.rrd`, permissions, local mode
(`pmxcfs -l`), the creation of a missing `cluster-id`, the wire format of the IPC socket, and the kernel's checks and
caches in front of FUSE. CPG group names are passed without their trailing NUL.
"""
