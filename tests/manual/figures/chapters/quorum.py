"""The figures of the chapter "Membership and quorum"."""

from tests.manual.figures.story import UNCHANGED_VM_100, VM_100, A, B, C, Story, set_cores
from totemviz.sim import interventions as do


def tell_membership(story: Story) -> None:
    story.start(VM_100)
    story.show("token")
    story.do(do.CutPower(node=C))
    story.wait(2)
    story.step(
        "Node C loses power, and the token is lost with it. A and B notice that the token no longer arrives, but they "
        "don't know why.",
        "token.lost and node(A).state == OPERATIONAL and node(B).state == OPERATIONAL",
    )
    story.show("phases", "slots", "timers")
    story.run_until("node(A).state == GATHER")
    story.step(
        "**Token timeout.** After 3.125 seconds without the token, A gives up and logs `A processor failed, forming "
        "new configuration`.",
        round(story.elapsed_s, 3) == 3.125,
        story.has_logged(A, "A processor failed, forming new configuration"),
        focus=[("consensus", A)],
    )
    story.wait(2)
    story.step(
        "**Gather.** A and B multicast **join messages**, which list the nodes that they know (the proc set) and those "
        "that have failed (the fail set). They wait for C to answer (?).",
        "node(A).state == GATHER and node(B).state == GATHER",
        not story.state.nodes[A].failed,
        focus=["consensus"],
    )
    story.run_until("happened(state_entered, B)")
    story.step(
        "After another 3.75 seconds, the **consensus timeout** expires. A and B add C to their fail sets (✕). When "
        "they have exchanged equal sets, they agree on the new members.",
        round(story.elapsed_s - 3.125, 2) == 3.75,
        story.state.nodes[A].failed == story.state.nodes[B].failed == (C,),
        focus=["consensus"],
    )
    story.run_until("node(B).state == COMMIT")
    story.step(
        "**Commit.** A has the lowest ID, so it sends a **commit token** around the new ring twice. Each member adds "
        "the ID of its old ring, and its aru, which shows which of the old messages it has.",
        "node(A).state == COMMIT and node(A).aru == 42 and node(B).aru == 42",
    )
    story.run_until("node(B).state == RECOVERY")
    story.step(
        "**Recovery.** The members resend any old messages that one of them is missing, so that they all deliver the "
        "same ones. Here, A and B have the same aru, so there is nothing to resend.",
        "node(A).state == RECOVERY",
    )
    story.run_until("node(A).members == 2", "happened(sync_completed, B)", "happened(token_received, A)")
    story.step(
        "**Operational.** Corosync logs that a new membership was formed, about 7 seconds after the failure. The token "
        "now travels between A and B.",
        "node(A).state == OPERATIONAL and node(B).members == 2",
        round(story.elapsed_s) == 7,
        story.has_logged(A, "A new membership"),
    )


def tell_partition(story: Story) -> None:
    story.start(UNCHANGED_VM_100)
    story.show("quorum", "client")
    story.wait(11)
    story.step(
        "Each node has one **vote**. While all nodes are connected, their membership has all three votes.",
        "every(votes == 3)",
        focus=["quorum"],
    )
    story.do(do.CutLinks(nodes=(C,)))
    story.wait(9)
    story.step(
        "The network splits, and each side forms its own ring. A and B have two of the three votes, so they keep "
        "**quorum**. C loses it.",
        "rings == 2 and node(A).quorate and node(A).votes == 2 and not node(C).quorate",
        focus=["quorum"],
    )
    story.do(set_cores(C, 8))
    story.run_until("write(1).done")
    story.step(
        "An admin on C tries to change VM 100. The write fails, because `/etc/pve` is read-only without quorum.",
        "write(1).failed",
        story.values == (2, 2, 2),
        focus=[("client", C)],
    )
    story.do(set_cores(A, 4))
    story.run_until("write(2).done and write(2).applied == 2")
    story.step(
        "A write on A succeeds. C's copy is now outdated, but it has no conflicting change.",
        "write(2).done and not write(2).failed",
        story.values == (4, 4, 2),
        focus=[("pmxcfs", A), ("pmxcfs", B)],
    )
    story.do(do.RestoreLinks())
    story.wait(5)
    story.step(
        "The network is repaired, and the rings merge. C regains quorum and catches up.",
        "rings == 1 and every(quorate)",
        story.values == (4, 4, 4),
        focus=[("pmxcfs", C)],
    )


def tell_qdevice(story: Story) -> None:
    story.start(UNCHANGED_VM_100 + "cluster = { nodes = 2 }", at_s=3)
    story.show("quorum", "pmxcfs")
    story.do(do.CutPower(node=B))
    story.wait(9)
    story.step(
        "In a cluster of two nodes, B loses power. A has one of two votes, which isn't more than half, so A loses "
        "quorum.",
        "node(A).votes == 1 and node(A).expected_votes == 2 and not node(A).quorate",
        focus=["quorum"],
    )
    story.start(UNCHANGED_VM_100 + "cluster = { nodes = 2, qdevice = true }", at_s=20)
    story.step(
        "With a **QDevice**, the same cluster has three votes. The QNetd host isn't part of the ring.",
        "every(votes == 3) and every(members == 2)",
        focus=["quorum"],
    )
    story.do(do.CutPower(node=B))
    story.wait(20)
    story.step(
        "B loses power again. This time, A has its own vote and the QDevice's, so it keeps quorum.",
        "node(A).members == 1 and node(A).votes == 2 and node(A).quorate",
        focus=["quorum"],
    )
    story.start(UNCHANGED_VM_100 + "cluster = { nodes = 2, qdevice = true }", at_s=20)
    story.do(do.CutLinks(nodes=(B,), keep_qnetd=True))
    story.wait(20)
    story.step(
        "If both nodes keep running but lose contact with each other, the QDevice votes for one of them. Here, A keeps "
        "quorum and B loses it.",
        "rings == 2 and node(A).quorate and not node(B).quorate",
    )
