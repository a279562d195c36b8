"""The figure of the introduction."""

from tests.manual.figures.story import UNCHANGED_VM_100, A, Story, set_cores


def tell_parts(story: Story) -> None:
    story.start(UNCHANGED_VM_100.replace(", managed = false", ""), at_s=8)
    story.show("client", "disk", "messages")
    story.step(
        "On each node, **pmxcfs** keeps a copy of all files in `/etc/pve`. One of them is the configuration of VM 100.",
        story.values == (2, 2, 2),
        focus=["pmxcfs"],
    )
    story.do(set_cores(A, 4))
    story.run_until("happened(change_queued, A)")
    story.step(
        "A **client** on node A, such as a script, asks pmxcfs to give the VM 4 cores.",
        "not write(1).done",
        story.values == (2, 2, 2),
        focus=[("client", A)],
    )
    story.run_until("happened(message_ordered, A)", "happened(messages_multicast, A)")
    story.step(
        "pmxcfs hands the change to **corosync**, which sends it to all nodes and gives it a place in a common order.",
        "unsent == 0 and write(1).applied == 0",
        focus=[("corosync", A)],
    )
    story.run_until("write(1).durable == 3", "happened(token_received, A)")
    story.step(
        "Each pmxcfs applies the change to its copy, and writes it to a database. The change passes through the "
        "kernel's page cache to the node's system **disk**.",
        story.values == story.disk_values == (4, 4, 4),
        focus=["disk"],
    )
    story.show("pmxcfs", "ha")
    story.step(
        "**HA** builds on all of this. It runs VM 100 on node A, and arms the **watchdog**, which resets A if the "
        "other layers stop working.",
        story.find_guest_nodes(100) == {A},
        story.state.nodes[A].lrm_state == "active",
        focus=[("HA", A)],
    )
