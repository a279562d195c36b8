"""The figures of the chapter "Fencing and failover"."""

from tests.manual.figures.story import HA_GUESTS, A, C, Story
from totemviz.sim import interventions as do


def tell_fencing(story: Story) -> None:
    story.start(HA_GUESTS, at_s=20)
    story.show("quorum", "ha")
    story.run_until("happened(watchdog_fed, C)")
    story.do()
    story.step(
        "Node C runs VM 130. C has just renewed its **HA lock**, so it also updates its **watchdog**.",
        story.find_guest_nodes(130) == {C},
        story.state.nodes[C].lrm_state == "active",
        focus=[("HA", C)],
    )
    story.do(do.CutLinks(nodes=(C,)))
    story.wait(25)
    story.step(
        "C is isolated and loses quorum. It can't renew the lock, so it treats the lock as lost. The watchdog gets no "
        "more updates, and it counts down to a reset.",
        "not node(C).quorate and node(C).reset_in > 0s",
        story.state.nodes[C].lrm_state == "lost_agent_lock",
        focus=[("HA", C)],
    )
    story.wait(25)
    story.step(
        "VM 130 is still running on C. A and B can't see that, so it isn't safe for them to start the VM.",
        story.find_guest_nodes(130) == {C},
        focus=[("guests", C)],
    )
    story.run_until("happened(watchdog_expired, C)")
    story.wait(0.1)
    story.step(
        "About 60 seconds after the last renewal, the watchdog expires. The reset is now certain.",
        60 <= story.elapsed_s <= 62,
        focus=[("HA", C)],
    )
    story.run_until("happened(guest_stopped, C)")
    story.wait(0.1)
    story.step(
        "About 10 seconds later, the watchdog resets C, which stops VM 130. C has **fenced** itself, well before its "
        "lock expires.",
        70 <= story.elapsed_s <= 73,
        story.state.nodes[C].is_powered_off,
        not story.find_guest_nodes(130),
        focus=[("guests", C)],
    )


def tell_failover(story: Story) -> None:
    # The times depend on when in their rounds the HA services notice the failure. This run is like the measured ones.
    story.start('ha = { nodes = [3], boot_time = "2min" }', at_s=23.5)
    story.show("quorum", "guests", "lock")
    story.do(do.CutLinks(nodes=(C,)))
    story.run_until("node(A).members == 2", "happened(sync_completed, B)")
    story.step(
        "Node C is isolated. After **7 seconds**, A and B have formed a membership without it. VM 130 is still running "
        "on C.",
        round(story.elapsed_s) == 7,
        story.find_guest_nodes(130) == {C},
        focus=[("guests", C)],
    )
    story.wait(55)
    story.run_until("happened(guest_stopped, C)")
    story.step(
        "After about **67 seconds**, the watchdog resets C, and VM 130 is down.",
        abs(story.elapsed_s - 67) < 1,
        not story.find_guest_nodes(130),
        focus=[("guests", C)],
    )
    story.wait(100 - story.elapsed_s)
    story.step(
        "After **100 seconds**, the HA master on A is still waiting. It can't see that C was reset, so it relies on "
        "C's lock, which hasn't expired yet.",
        round(story.elapsed_s) == 100,
        story.state.nodes[A].crm_state == "master",
        not story.find_guest_nodes(130),
        focus=[("HA", A), ("HA", C)],
    )
    story.run_until("happened(guest_config_placed, A)")
    story.step(
        "After **127 seconds**, the lock has expired. The HA master takes it and assigns VM 130 to A.",
        round(story.elapsed_s) == 127,
    )
    story.run_until("happened(guest_started, A)")
    story.step(
        "After **134 seconds**, A has started VM 130. The guest was down for more than a minute, and it still has to "
        "boot.",
        round(story.elapsed_s) == 134,
        story.find_guest_nodes(130) == {A},
        focus=[("guests", A)],
    )
