"""The figures of the chapter "CPG and pmxcfs"."""

from tests.manual.figures.story import VM_100, A, B, C, Story, set_cores
from totemviz.model.steps.resync import ResyncStage, find_resync_stage
from totemviz.sim import interventions as do


def tell_write(story: Story) -> None:
    story.start(VM_100, at_s=45)
    story.show("client", "messages", "disk")
    story.run_until("happened(token_received, B)")
    story.do(set_cores(A, 4))
    unchanged = (2, 2, 2)
    story.run_until("happened(change_queued, A)")
    story.step(
        "A **client** on node A writes to a file in `/etc/pve`. **FUSE** passes the call to "
        "pmxcfs, and the client waits.",
        "not write(2).done",
        focus=[("client", A)],
    )
    story.run_until("node(A).queue > 0")
    story.step(
        "pmxcfs checks that the node has quorum. It doesn't change memdb yet. Instead, it describes the change in a "
        "message and passes that message to **CPG**.",
        "node(A).quorate",
        story.values == unchanged,
        focus=[("corosync", A)],
    )
    story.run_until("happened(token_received, C)")
    story.step(
        "The message waits in corosync's **send queue**, because another node has the token.",
        "node(A).queue == 1 and token.node == C",
        focus=[("corosync", A)],
    )
    story.run_until("happened(messages_multicast, A)")
    story.step(
        "The **token** arrives. Corosync gives the message the sequence number 43 and **multicasts** it.",
        list(story.visit.multicast.seqs) == [43],
        story.values == unchanged,
    )
    story.run_until("happened(packet_delivered, A)")
    story.step(
        "A has all earlier messages, so corosync **delivers** the message back to A's own pmxcfs.",
        "write(2).delivered == 1 and write(2).applied == 0",
        focus=[("corosync", A)],
    )
    story.run_until("happened(change_committed, A)")
    story.step(
        "pmxcfs **applies** the change to memdb and commits it to its database, **config.db**. For now, "
        "that only changes the page cache.",
        story.values == story.cached_values == (4, 2, 2),
        story.disk_values == unchanged,
        "not write(2).done",
        focus=[("pmxcfs", A), ("page cache", A)],
    )
    story.run_until("write(2).done")
    story.step(
        "pmxcfs returns **OK** to the client. It doesn't wait for B and C, which haven't received the message yet.",
        "not write(2).failed and node(B).seq == 42 and node(C).seq == 42",
        focus=[("client", A)],
    )
    story.run_until("write(2).applied == 3", "happened(change_committed, C)")
    story.step(
        "The message reaches B and C, which deliver and apply it in the same way. The whole write took less than a "
        "millisecond.",
        story.values == (4, 4, 4),
        story.elapsed_s < 0.001,
        focus=[("pmxcfs", B), ("pmxcfs", C)],
    )


def tell_write_safety(story: Story) -> None:
    story.start(VM_100, at_s=45)
    story.show("client", "disk")
    story.do(set_cores(A, 4))
    story.run_until("write(2).delivered == 1")
    story.step(
        "Corosync on node A has **delivered** a change to 4 cores, but pmxcfs hasn't applied it yet.",
        story.values == (2, 2, 2),
        focus=[("corosync", A)],
    )
    story.run_until("write(2).applied == 3", "happened(token_received, A)")
    story.step(
        "Within a millisecond, all nodes have **applied** the change, and the client has its OK. The new value is in "
        "pmxcfs and in the page cache, which are both in RAM.",
        "write(2).done",
        story.values == story.cached_values == (4, 4, 4),
        story.elapsed_s < 0.001,
        focus=["page cache"],
    )
    story.wait(20)
    story.step(
        "After 20 seconds, each disk still has the old value, because nothing has called **fsync**.",
        story.disk_values == (2, 2, 2),
        round(story.elapsed_s) == 20,
        focus=["disk"],
    )
    story.run_until("write(2).durable == 3")
    story.step(
        "After 30 to 35 seconds, each kernel has written the change to its disk. Now it is **durable**.",
        30 <= story.elapsed_s <= 35,
        story.disk_values == (4, 4, 4),
        focus=["disk"],
    )
    story.do(set_cores(A, 8))
    story.run_until("write(3).applied == 3", "happened(token_received, A)")
    story.step(
        "The client changes the value to 8 and gets another OK. Again, the change is only in RAM.",
        "write(3).done and not write(3).failed",
        story.cached_values == (8, 8, 8),
        story.disk_values == (4, 4, 4),
        focus=["page cache"],
    )
    story.do(*(do.CutPower(node=nodeid) for nodeid in (A, B, C)))
    story.run_until("happened(node_powered_off, C)", "happened(status, C)")
    story.step(
        "All nodes lose power, which erases the values in RAM.",
        story.values == story.cached_values == (0, 0, 0),
        story.disk_values == (4, 4, 4),
    )
    story.do(*(do.StartNode(node=nodeid) for nodeid in (A, B, C)))
    story.run_until("every(members == 3) and every(mode == SYNCED)")
    story.step(
        "The nodes boot with the value on their disks. The change to 8 is lost, although the client got its OK.",
        story.values == (4, 4, 4),
        bool(story.state.files.lost_writes),
        focus=["pmxcfs"],
    )


def tell_catching_up(story: Story) -> None:
    story.start(VM_100)
    story.do(do.CutLinks(nodes=(C,)))
    story.wait(9)
    story.do(set_cores(A, 4))
    story.run_until("write(2).applied == 2")
    story.wait(0.1)
    story.show("sync", "messages")
    story.step(
        "While node C is isolated, an admin on A sets the cores of VM 100 to 4. Totem won't resend this message to C, "
        "because C isn't a member.",
        story.values == (4, 4, 2),
        "node(A).members == 2 and node(C).members == 1",
        focus=[("pmxcfs", C)],
    )
    story.do(do.RestoreLinks())
    story.run_until("every(mode == START_SYNC) and every(quorate)")
    story.step(
        "C rejoins, which starts a resync. Each pmxcfs stops accepting writes and sends an **index** with its version "
        "number and a checksum of each file.",
        "every(members == 3) and every(mode == START_SYNC)",
        focus=["pmxcfs"],
    )
    story.run_until("node(C).mode == UPDATE")
    sync = story.state.find_file_sync(C, story.state.time_ns)
    story.step(
        "A and B have version 30, and C has version 29. The highest version wins, and A becomes the **leader** because "
        "it has the lower node ID.",
        "node(A).version == 30 and node(B).version == 30 and node(C).version == 29",
        sync is not None and sync.leader == A,
        focus=[("pmxcfs", A)],
    )
    story.run_until("happened(messages_multicast, A)")
    story.step(
        "The leader sends only the entries that differ. Here, that is the configuration of VM 100.",
        find_resync_stage(story.state) is ResyncStage.SENT,
        story.values == (4, 4, 2),
    )
    story.run_until("every(mode == SYNCED)")
    story.step(
        "C adopts the entry. The copies match again, and writes can continue.",
        story.values == (4, 4, 4),
        focus=[("pmxcfs", C)],
    )
