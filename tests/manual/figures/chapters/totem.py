"""The figures of the chapter "Totem"."""

from tests.manual.figures.story import VM_100, A, B, C, Story
from totemviz.sim import interventions as do
from totemviz.units import US, Duration
from totemviz.views.cluster.panels.kept_copies import COPIES
from totemviz.views.cluster.panels.order_log import ORDER_LOG

_MEMORY = VM_100 + 'watch = { file = "100.conf", line = "memory" }\n'
"""Scenario settings that show the memory of VM 100, as the lessons and puzzles about Totem do."""


def _set_memory(nodeid: int, memory: int) -> do.AnyIntervention:
    return do.WriteInPlace(node=nodeid, content=f"cores: 2\nmemory: {memory}\n")


def _delay_message(story: Story, sender: int, target: int) -> None:
    """Run until `sender` has multicast a message, and make its copy for `target` late."""
    story.run_until(f"happened(mcast, {sender})")
    story.do(do.DelayPacket(kind="mcast", target=target, duration=Duration(300 * US)))


def _lose_message_to_c(story: Story) -> None:
    """Change the memory on A, and run until A has passed the token on after sending a message that C will miss."""
    story.run_until("happened(token_received, B)")
    story.do(do.DropMessage(target=C), _set_memory(A, 4096))
    story.run_until("happened(datagram_dropped, C)", "happened(token_passed, A)")


def tell_disagreement(story: Story) -> None:
    story.start(_MEMORY + "cluster = { nodes = 2 }\nrules = { total_order = false }", at_s=3)
    story.show("value")
    story.step(
        "Nodes A and B each have a copy of the configuration of VM 100. In this cluster, a node applies each change as "
        "soon as it arrives.",
        story.values == (2048, 2048),
    )
    story.run_until("happened(token_received, B)")
    story.do(_set_memory(A, 4096), _set_memory(B, 8192))
    _delay_message(story, A, B)
    story.run_until("happened(change_committed, A)")
    story.step(
        "An admin on A sets the memory to 4096. A applies the change and sends it to B, but it hasn't arrived yet.",
        story.values == (4096, 2048),
        focus=[("pmxcfs", A)],
    )
    _delay_message(story, B, A)
    story.run_until("happened(change_committed, B)")
    story.step(
        "Meanwhile, an admin on B sets the memory to 8192. B applies that change and sends it to A.",
        story.values == (4096, 8192),
        focus=[("pmxcfs", B)],
    )
    story.run_until("happened(change_committed, B)")
    story.step(
        "A's change reaches B. It is the last one to arrive there, so it overwrites 8192.",
        story.values == (4096, 4096),
        focus=[("pmxcfs", B)],
    )
    story.run_until("happened(change_committed, A)")
    story.step(
        "B's change reaches A. It is the last one to arrive there, so it overwrites 4096.",
        story.values == (8192, 4096),
        focus=[("pmxcfs", A)],
    )
    story.wait(0.002)
    story.step(
        "No packet was lost, and both nodes applied both changes. However, they applied them in a **different order**, "
        "so their copies now disagree.",
        story.values == (8192, 4096),
        "write(2).applied == 2 and write(3).applied == 2",
    )


def tell_token(story: Story) -> None:
    story.start()
    story.show("ring")
    story.step(
        "Node A has the **token** (◆), so A can send new messages. The other nodes must wait.", "token.node == A"
    )
    story.run_until("happened(token_received, B)")
    story.step(
        "A has nothing to send, so it passes the token on. Now it is B's turn.", "token.node == B and unsent == 0"
    )
    story.run_until("happened(token_received, C)")
    story.step(
        "B passes the token to C. There is one token, so two nodes can't have a turn at once.", "token.node == C"
    )
    story.run_until("happened(token_received, A)")
    story.step("C passes the token back to A. That completes one **lap**, and the next one begins.", "token.node == A")


def tell_order(story: Story) -> None:
    story.start(_MEMORY)
    story.show("order", "slots")
    story.run_until("happened(token_received, B)")
    story.do(_set_memory(A, 4096), _set_memory(B, 8192))
    story.run_until("happened(token_received, C)")
    story.step(
        "The two admins try again. This time, neither node applies its change yet. Each change waits in a **send "
        "queue** for the token.",
        story.values == (2048, 2048, 2048),
        "node(A).queue == 1 and node(B).queue == 1",
        focus=["send queue"],
    )
    story.run_until("happened(token_received, A)")
    story.step(
        "The token reaches A first. Its `seq` field says that the last message had the number 42.",
        "token.seq == 42 and node(A).queue == 1",
        focus=["seq"],
    )
    _delay_message(story, A, B)
    story.run_until("happened(token_passed, A)")
    story.step(
        "A gives its change the next number, 43, sends it to the other nodes, and writes 43 into the token. The packet "
        "for B will be late.",
        "token.seq == 43 and node(A).queue == 0",
    )
    story.run_until("happened(token_passed, B)", "write(2).applied == 2")
    story.step(
        "B reads 43 from the token, so its own change becomes message 44. That settles the order, although B hasn't "
        "received 43 yet.",
        "token.seq == 44 and node(B).queue == 0 and node(B).aru == 42",
        story.values == (4096, 2048, 4096),
    )
    story.run_until("write(3).applied == 2")
    story.step(
        "A and C deliver 43 and then 44. B doesn't have 43 yet, so it **holds back** 44, even though that is its own "
        "message.",
        story.values == (8192, 2048, 8192),
        "node(B).aru == 42 and node(B).seq == 44",
        focus=[ORDER_LOG],
    )
    story.run_until("write(3).applied == 3")
    story.step(
        "The late packet arrives, and B delivers 43 and then 44. All nodes have applied the changes in the **same "
        "order**, so their copies match.",
        story.values == (8192, 8192, 8192),
        focus=[ORDER_LOG],
    )


def tell_four_stages(story: Story) -> None:
    story.start(_MEMORY)
    story.show("stages", "aru", "slots")
    story.do(_set_memory(B, 4096))
    story.run_until("happened(token_received, B)")
    story.step(
        "**Receive.** Node B accepts the token and reads its fields. B would ignore a duplicate.",
        "token.seq == 42 and node(B).queue == 1",
    )
    story.run_until("happened(retransmit_checked, B)")
    story.step(
        "**Retransmit check.** B resends the messages that other nodes have requested, and requests those that it is "
        "missing itself. This time, there are none.",
        "token.rtr == 0 and node(B).aru == token.seq",
    )
    story.run_until("happened(messages_multicast, B)")
    story.step(
        "**Multicast.** B takes a message from its send queue, gives it the next sequence number, 43, and sends it "
        "directly to A and C.",
        "node(B).queue == 0",
        list(story.visit.multicast.seqs) == [43],
    )
    story.run_until("happened(token_passed, B)")
    story.step(
        "**Update and pass.** B updates the remaining fields of the token, and sends the token to C, which goes "
        "through the same stages.",
        "token.seq == 43",
    )


def tell_lost_packet(story: Story) -> None:
    story.start(_MEMORY)
    story.show("order", "slots")
    _lose_message_to_c(story)
    story.step(
        "Node A multicasts message 43, but the network loses the packet for C.",
        "token.seq == 43 and node(C).seq == 42",
    )
    story.run_until("happened(token_received, C)")
    story.step(
        "The token reaches C with `seq` 43. C's latest message is 42, so C now knows that it is missing one.",
        "token.seq == 43 and node(C).aru == 42",
        focus=[C, "seq"],
    )
    story.run_until(*["happened(token_received, A)", "happened(token_received, C)"] * 4, "happened(token_passed, C)")
    story.step(
        "The message might just be late, so C waits. On the token's fifth visit, C adds 43 to the token's **retransmit "
        "list**, `rtr`.",
        "token.rtr == 1",
        focus=["rtr"],
    )
    story.run_until("happened(retransmit_checked, A)")
    story.step(
        "A is the next node that has a copy of 43, so it sends the message again. B could have done the same.",
        story.visit.checked.resent == (43,),
        story.find_copies(43) == {A, B},
        focus=[A],
    )
    story.run_until("write(2).applied == 3")
    story.step(
        "C receives 43 and delivers it. The loss delayed the change on C, but the order is the same on all nodes.",
        story.values == (4096, 4096, 4096),
        focus=[ORDER_LOG],
    )


def tell_aru(story: Story) -> None:
    story.start(_MEMORY)
    story.show("copies")
    _lose_message_to_c(story)
    story.step(
        "Node A sends message 43 and keeps a copy. A has all messages up to 43, so it raises the token's `aru` to 43. "
        "However, the packet for C is lost.",
        "token.aru == 43 and node(C).aru == 42",
        story.find_copies(43) == {A},
        focus=["aru"],
    )
    story.run_until("happened(token_received, B)")
    story.step(
        "B reads `aru` 43 for the **first time**. That seems to say that all nodes have the message, but C hasn't had "
        "a chance to object yet. B keeps its copy.",
        story.get_readings(B) == (42, 43),
        story.find_copies(43) == {A, B},
        focus=[(COPIES, B)],
    )
    story.run_until("happened(token_passed, C)")
    story.step(
        "C is missing 43, so it objects by **lowering** `aru` to 42.",
        "token.aru == 42 and node(C).aru == 42",
        focus=["aru"],
    )
    story.run_until("happened(token_received, B)")
    story.step(
        "One lap later, B reads 42. Its first reading was too optimistic, and the copy might still be needed.",
        story.get_readings(B) == (43, 42),
        story.find_copies(43) == {A, B},
        focus=[(COPIES, B)],
    )
    story.run_until("token.rtr > 0", "node(C).aru == 43", "happened(token_passed, C)")
    story.step(
        "A few laps later, C has requested the message and received it. C **raises** `aru` to 43 again.",
        "token.aru == 43",
        story.find_copies(43) == {A, B, C},
        focus=["aru"],
    )
    story.run_until("happened(token_received, B)")
    story.step(
        "B reads 43 again. To B, this looks just like the misleading reading in step 2, so B still keeps its copy.",
        story.get_readings(B) == (42, 43),
        B in story.find_copies(43),
        focus=[(COPIES, B)],
    )
    story.run_until("happened(token_received, C)", "happened(token_received, B)")
    story.step(
        "B reads 43 **twice in a row**. In between, the token visited all other nodes, and none of them lowered `aru`. "
        "They all have the message, so B discards its copy.",
        story.get_readings(B) == (43, 43),
        B not in story.find_copies(43),
        "every(aru == 43)",
        focus=[(COPIES, B)],
    )


def tell_one_reading(story: Story) -> None:
    story.start(_MEMORY + "rules = { second_aru_reading = false }")
    story.show("copies")
    _lose_message_to_c(story)
    story.run_until("happened(token_received, B)")
    story.step(
        "C misses message 43 again, but in this cluster, a node trusts its first reading. B reads `aru` 43 and "
        "discards its copy.",
        "token.aru == 43 and node(B).aru == 43",
        story.find_copies(43) == {A},
        focus=[(COPIES, B)],
    )
    story.run_until("happened(token_passed, C)")
    story.step(
        "C lowers `aru`, but its objection comes too late. A has the last copy.",
        "token.aru == 42",
        story.find_copies(43) == {A},
        focus=[(COPIES, A)],
    )
    story.do(do.CutPower(node=A))
    story.wait(0.1)
    story.step(
        "A loses power. B has delivered message 43, but no node can resend it, so C can't deliver it. With a second "
        "reading, B would still have a copy.",
        "write(2).delivered == 2 and node(B).aru == 43 and node(C).aru == 42",
        story.find_copies(43) <= {A},
        focus=[(COPIES, B), (COPIES, C)],
    )
