"""The figures of the chapter "CPG and pmxcfs"."""

from __future__ import annotations

from tests.manual.figures.drawing import COROSYNC
from tests.manual.figures.story import VM_100, A, B, C, Story, set_memory
from totemviz.sim import interventions as do
from totemviz.views.cluster.layout import LayoutRow
from totemviz.views.cluster.panels.commit_token import MEMBERSHIP_CHANGE
from totemviz.views.cluster.rows import corosync
from totemviz.views.cluster.rows.pmxcfs import CLIENT, CPG, DISK, FUSE
from totemviz.views.cluster.rows.tree_version import VERSION
from totemviz.views.cluster.rows.value import NOTICE, VALUE


def tell_write(story: Story) -> None:
    story.start(VM_100, at_s=45)
    story.show("client", "messages", "disk", hide=[NOTICE])
    story.run_until("happened(token_received, B)")
    story.do(set_memory(A, 4096))
    unchanged = (2048, 2048, 2048)
    story.run_until("happened(change_queued, A)")
    story.step(
        "A **client** on node A writes to a file in `/etc/pve`. **FUSE** passes the call to "
        "pmxcfs, and the client waits.",
        "not write(2).done",
        focus=[(CLIENT, A), (FUSE, A)],
    )
    story.run_until("node(A).queue > 0")
    story.step(
        "pmxcfs checks that the node has quorum. It doesn't change memdb yet. Instead, it describes the change in a "
        "message and passes that message to **CPG**.",
        "node(A).quorate",
        story.memory == unchanged,
        focus=[(CPG, A)],
    )
    story.run_until("happened(token_received, C)")
    story.step(
        "The message waits in corosync's **send queue**, because another node has the token.",
        "node(A).queue == 1 and token.node == C",
        focus=[(corosync.QUEUE, A)],
    )
    story.run_until("happened(messages_multicast, A)")
    story.step(
        "The **token** arrives. Corosync gives the message the sequence number 43 and **multicasts** it.",
        list(story.visit.multicast.seqs) == [43],
        story.memory == unchanged,
    )
    story.run_until("happened(packet_delivered, A)")
    story.step(
        "A has all earlier messages, so corosync **delivers** the message back to A's own pmxcfs.",
        "write(2).delivered == 1 and write(2).applied == 0",
        focus=[(CPG, A)],
    )
    story.run_until("happened(change_committed, A)")
    story.step(
        "pmxcfs **applies** the change to memdb and commits it to its database, **config.db**.",
        story.memory == (4096, 2048, 2048),
        "not write(2).done",
        focus=[(VALUE, A), (DISK, A)],
    )
    story.run_until("write(2).done")
    story.step(
        "pmxcfs returns **OK** to the client. It doesn't wait for B and C, which haven't received the message yet.",
        "not write(2).failed and node(B).seq == 42 and node(C).seq == 42",
        focus=[(CLIENT, A)],
    )
    story.run_until("write(2).applied == 3", "happened(change_committed, C)")
    story.step(
        "The message reaches B and C, which deliver and apply it in the same way. The whole write took less than a "
        "millisecond.",
        story.memory == (4096, 4096, 4096),
        story.elapsed_s < 0.001,
        focus=[(VALUE, B), (VALUE, C)],
    )


def tell_write_safety(story: Story) -> None:
    story.start(VM_100, at_s=45)
    story.show("checklist", hide=[NOTICE, *COROSYNC])
    story.do(set_memory(A, 4096))
    story.run_until("write(2).delivered == 1")
    story.step(
        "Corosync on node A has **delivered** a change, but pmxcfs hasn't applied it yet.",
        "write(2).applied == 0",
        focus=["delivered"],
    )
    story.run_until("write(2).applied == 3", "happened(token_received, A)")
    story.step(
        "Within a millisecond, all nodes have **applied** the change, and the client has its OK. The change is in each "
        "node's page cache, which is RAM.",
        "write(2).done and write(2).durable == 0",
        story.elapsed_s < 0.001,
        focus=["applied"],
    )
    story.wait(20)
    story.step(
        "After 20 seconds, no disk has the change yet. If all nodes lost power now, it would be gone.",
        "write(2).durable == 0",
        round(story.elapsed_s) == 20,
        focus=["durable"],
    )
    story.run_until("write(2).durable == 3")
    story.step(
        "After 30 to 35 seconds, each kernel has written the change to its disk. Now it is **durable**.",
        30 <= story.elapsed_s <= 35,
        focus=["durable"],
    )


def tell_catching_up(story: Story) -> None:
    story.start(VM_100)
    story.do(do.CutLinks(nodes=(C,)))
    story.wait(9)
    story.do(set_memory(A, 4096))
    story.run_until("write(2).applied == 2")
    story.wait(0.1)
    story.show("sync", hide=[NOTICE, CPG, corosync.ACTIVITY, corosync.QUEUE, LayoutRow.TAGS, MEMBERSHIP_CHANGE])
    story.step(
        "While node C is isolated, an admin on A changes the memory of VM 100. Totem won't resend this message to C, "
        "because C isn't a member.",
        story.memory == (4096, 4096, 2048),
        "node(A).members == 2 and node(C).members == 1",
        focus=[(VALUE, C)],
    )
    story.do(do.RestoreLinks())
    story.run_until("every(mode == START_SYNC) and every(quorate)")
    story.step(
        "C rejoins. Each pmxcfs stops accepting writes and sends an **index** with its version number and a checksum "
        "of each file.",
        "every(members == 3) and every(mode == START_SYNC)",
        focus=[(VERSION, A), (VERSION, B), (VERSION, C)],
    )
    story.run_until("node(C).mode == UPDATE")
    sync = story.state.find_file_sync(C, story.state.time_ns)
    story.step(
        "A and B have version 30, and C has version 29. The highest version wins, and A becomes the **leader** because "
        "it has the lower node ID.",
        "node(A).version == 30 and node(B).version == 30 and node(C).version == 29",
        sync is not None and sync.leader == A,
    )
    story.run_until("every(mode == SYNCED)")
    story.step(
        "The leader sends the entries that differ, and C adopts them. The copies match again, and writes can continue.",
        story.memory == (4096, 4096, 4096),
        focus=[(VALUE, C)],
    )
