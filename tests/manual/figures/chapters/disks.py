"""The figures of the chapter "Slow disks"."""

from tests.manual.figures.story import HA_GUESTS, UNCHANGED_VM_100, VM_100, A, B, C, Story, set_cores
from totemviz.activities.dials.cache import RunCache
from totemviz.activities.dials.dial import find_dial
from totemviz.activities.dials.experiment import DialExperiment
from totemviz.events.status import Part, State
from totemviz.sim import interventions as do

HANG_DISK = do.InjectDiskFault(node=C, fault="stuck")


def tell_article_model(story: Story) -> None:
    story.start(f'{VM_100}host_model = "article"', at_s=3)
    story.show("disk")
    story.do(HANG_DISK, set_cores(A, 4))
    story.run_until("happened(fsync_started, C)")
    story.step(
        "In the **article model**, each write needs an `fsync` on each node. The disk on node C hangs, so the new "
        "value stays in C's page cache.",
        story.cached_values[-1] == 4 and story.disk_values[-1] == 2,
        story.session.scenario.host_model == "article",
        "node(C).fsync >= 0s",
        focus=[("disk", C)],
    )
    story.wait(2)
    story.step(
        "pmxcfs blocks, and in this model, corosync waits for it. The token stops at C.",
        "node(C).blocked > 1s and token.how == waiting and token.node == C",
        focus=[("corosync", C)],
    )
    story.run_until("node(A).members == 2", "happened(sync_completed, B)")
    story.step(
        "The token times out, and after about 7 seconds, A and B continue without C. Real corosync doesn't wait "
        "for pmxcfs.",
        round(story.elapsed_s) == 7,
    )


def tell_hung_disk(story: Story) -> None:
    story.start(f"seed = 7\n{HA_GUESTS}", at_s=18.5)  # This run is close to the median of the measured ones.
    story.show("disk-only", "watchdog", "lock")
    story.do(HANG_DISK)
    story.run_until("node(C).blocked > 500ms")
    story.step(
        "In the **measured model**, the disk on node C hangs again. On ext4, pmxcfs blocks within seconds. The "
        "call that hangs is a write to the log of config.db, not an `fsync`.",
        story.state.nodes[C].last_wrote_wal and story.state.nodes[C].fsync_since_ns < 0,
        story.elapsed_s < 10,
        focus=[("pmxcfs", C), ("disk", C)],
    )
    story.wait(15)
    story.run_until("happened(token_received, C)")
    story.step(
        "Corosync doesn't wait for pmxcfs. It queues the messages and keeps passing the token, so C looks healthy to "
        "A and B.",
        story.state.files.count_backlog(C) > 0,
        "every(members == 3) and token.node == C and node(C).blocked > 15s",
        focus=[("corosync", C)],
    )
    story.wait(20)
    story.step(
        "However, the blocked pmxcfs can't renew C's HA lock, so the watchdog counts down.",
        "every(members == 3) and node(C).reset_in < 40s",
        focus=[C],
    )
    story.run_until("happened(node_fenced, C)")
    fenced_s = story.elapsed_s
    story.wait(0.5)
    story.step(
        "The watchdog has just reset C, 69 seconds after the disk hung. Only now does the token stop.",
        round(fenced_s) == 69,
        "node(A).members == 3 and token.lost and token.age < 2s",
    )
    story.run_until("node(A).members == 2", "happened(sync_completed, B)")
    story.step(
        "After 76 seconds, A and B form a membership without C. The token timeout was a result of the reset.",
        round(story.elapsed_s) == 76,
    )


def tell_dial(story: Story) -> None:
    dial = DialExperiment(find_dial("fsync-stall"), cache=RunCache())
    story.turn_dial(
        dial,
        "1s",
        "In the article model, a stall of 1 second holds up the token. In the measured model, it blocks only "
        "pmxcfs, in the run with a nearly full write-ahead log.",
        State.TOKEN_STUCK,
        State.PMXCFS_BLOCKED,
    )
    story.turn_dial(
        dial,
        "5s",
        "A stall of 5 seconds exceeds the token timeout in the article model, but C answers in time to stay a member.",
        State.TOKEN_TIMEOUT,
        State.PMXCFS_BLOCKED,
    )
    story.turn_dial(
        dial,
        "7s",
        "After 7 seconds, the consensus timeout has expired too, and C is removed. This completes the article's chain.",
        State.REMOVED,
        State.PMXCFS_BLOCKED,
    )
    dial.chain_index = 1
    story.turn_dial(
        dial,
        "30s",
        "A long stall also blocks pmxcfs in the measured model. The token keeps circulating, but the watchdog counts "
        "down.",
        State.REMOVED,
        State.PMXCFS_BLOCKED,
    )
    story.turn_dial(
        dial,
        "70s",
        "A stall of 70 seconds gets C fenced in both models. In the measured model, only the reset stops the token.",
        State.FENCED,
        State.REMOVED,
    )


def tell_slow_node(story: Story) -> None:
    story.start(VM_100, at_s=3)
    story.show("client", "disk")
    story.do(HANG_DISK)
    story.wait(8)
    story.do(set_cores(C, 4))
    story.wait(5)
    story.step(
        "The disk on node C hangs. All nodes have applied a write from C, but C's pmxcfs blocks while it stores the "
        "change. The client has been waiting for 5 seconds.",
        story.values == (4, 4, 4) and story.cached_values == (4, 4, 2),
        "not write(2).done and node(C).blocked > 4s",
        round(story.elapsed_s) == 5,
        focus=[("client", C)],
    )
    story.do(set_cores(A, 8))
    story.run_until("write(3).applied == 2", "happened(change_committed, B)")
    story.step(
        "A write on A still succeeds within a millisecond, because A doesn't wait for C to apply it. On C, the "
        "change waits in a queue.",
        story.values == (8, 8, 4),
        "write(3).done and not write(3).failed and write(3).age < 1ms",
        focus=[("client", A), ("corosync", C)],
    )
    story.wait(1)
    story.do(do.RepairDisk(node=C))
    story.run_until("write(3).applied == 3")
    story.wait(0.1)
    story.step(
        "The disk responds again. C's pmxcfs applies the queued messages in order, and its client gets an OK.",
        story.values == (8, 8, 8),
        "write(2).done",
        focus=[("pmxcfs", C)],
    )


def tell_ring_id(story: Story) -> None:
    story.start(UNCHANGED_VM_100, at_s=20)
    story.show("disk-only")
    story.do(do.StopClusterServices(node=A))
    story.wait(5)
    story.do(HANG_DISK)
    story.wait(1)
    story.step(
        "The ext4 disk on node C hangs while A's cluster services are stopped. B and C still pass the token.",
        "not node(A).corosync and node(B).members == 2 and node(C).members == 2 and token.age < 1s",
        focus=[("disk", C)],
    )
    story.do(do.StartNode(node=A))
    story.run_until("node(C).blocked > 500ms")
    story.step(
        "A rejoins, which requires a new membership. Corosync on C has to write the membership's ID to the disk, so it "
        "blocks.",
        "node(A).corosync",
        story.state.spans.get_state(C, Part.COROSYNC) is State.COROSYNC_BLOCKED,
        focus=[("corosync", C)],
    )
    story.run_until("node(A).members == 2", "happened(sync_completed, B)")
    story.wait(0.1)
    story.step(
        "C no longer answers, so A and B time out and continue without it.",
        story.state.nodes[A].members == (A, B),
        focus=[("corosync", C)],
    )
