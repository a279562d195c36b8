"""The figures of the chapter "What Totem guarantees"."""

from tests.manual.figures.story import VM_100, A, B, C, Story, set_cores
from totemviz.sim import interventions as do
from totemviz.units import SECOND, Duration
from totemviz.views.cluster.panels.order_log import ORDER_LOG


def tell_paused_node(story: Story) -> None:
    story.start(VM_100)
    story.show("timers")
    story.do(do.PauseProcess(node=C, duration=Duration(10 * SECOND)))
    story.wait(2)
    story.step(
        "Node C hasn't failed, but its corosync is paused for 10 seconds. To A and B, this looks just like a power "
        "failure.",
        "node(C).corosync and token.how == waiting and token.node == C",
        focus=[C],
    )
    story.run_until("node(A).members == 2", "happened(sync_completed, B)")
    story.step(
        "The timeouts expire, and A and B remove C from the membership. C doesn't know that yet.",
        "node(B).members == 2 and node(C).members == 3",
    )
    story.run_until("node(A).members == 3", "happened(sync_completed, C)")
    story.step("C continues and joins again. Totem treats it like any other node that returns.", "every(members == 3)")


def tell_virtual_synchrony(story: Story) -> None:
    story.start(VM_100)
    story.show("order", "slots", "configurations")
    story.do(do.DropMessage(target=C), set_cores(A, 4))
    story.run_until("write(2).applied == 2")
    story.step(
        "Node A sends message 43. B delivers it, but the packet for C is lost.",
        story.values == (4, 4, 2),
        "node(B).aru == 43",
        focus=[ORDER_LOG],
    )
    story.do(do.CutPower(node=A))
    story.wait(2)
    story.step(
        "A loses power, and the token stops before C can request the message. B and C now have different histories.",
        story.values[1:] == (4, 2),
        "token.lost",
        focus=[B, C],
    )
    story.run_until("write(2).applied == 3")
    story.step(
        "During recovery, B resends its copy. Both nodes deliver 43 **before** the membership change, so they enter "
        "the new membership with the same history.",
        story.values[1:] == (4, 4),
        "node(B).members == 2 and node(C).members == 2",
        focus=[ORDER_LOG],
    )


def tell_lost_write(story: Story) -> None:
    story.start(VM_100, at_s=45)
    story.show("client", "messages")
    story.do(do.DropMessage(), set_cores(A, 4))
    story.run_until("write(2).done")
    story.step(
        "Node A sends a change, but the packets for both B and C are lost. A delivers its own message and answers "
        "**OK**.",
        "not write(2).failed",
        story.values == (4, 2, 2),
        focus=[("client", A)],
    )
    story.do(do.CutPower(node=A))
    story.wait(2)
    story.step(
        "A loses power before it can resend the message. No running node has a copy.",
        "write(2).delivered == 1",
        story.values[1:] == (2, 2),
    )
    story.wait(8)
    story.show("client", "quorum")
    story.step(
        "B and C keep quorum and continue with the old value. The write was acknowledged, but it is lost.",
        "node(B).quorate and node(B).members == 2",
        story.values[1:] == (2, 2),
        bool(story.state.files.lost_writes),
        focus=[("pmxcfs", B), ("pmxcfs", C)],
    )
