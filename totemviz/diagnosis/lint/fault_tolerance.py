"""What a cluster stands, in sentences: who may fail or be cut off, and who goes on then.

It is read off runs, not off rules of thumb: two_node, auto_tie_breaker, wait_for_all and a quorum device change each
other in ways that only votequorum itself knows. So the very cluster is started, nodes are cut off, and each is asked
for its quorum.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence

import msgspec

from totemviz.corosync.conf import CorosyncConf
from totemviz.corosync.conf_schema import either
from totemviz.diagnosis.lint.quorum_rules import quorum_arithmetic
from totemviz.diagnosis.lint.rules import is_proxmox
from totemviz.narration.formatting import plural
from totemviz.sim.host.qdevice import heartbeat_ns
from totemviz.sim.interventions import Cut, Heal, QuorumDevice
from totemviz.sim.scenario import Scenario, StartSpec
from totemviz.sim.world import World
from totemviz.units import MS, SECOND, Duration

DEVICE = 0
"""The quorum device among the nodes that are gone."""

WORK_MAX = 30_000
"""Above it a run takes longer than a person waits for an answer: all nodes to the power of three (one trial each, in
which all talk to all) times the seconds of a trial. Ten nodes with corosync's own timeouts are just below."""

_NEVER = Duration(10**6 * SECOND)


class Trial(msgspec.Struct, frozen=True):
    """What came of cutting ``gone`` off from the others: which side had quorum.

    Whether the nodes that are gone live on behind the cut or are dead makes no difference to the others.
    """

    gone: tuple[int, ...]
    gone_quorate: bool
    others_quorate: bool


def verdicts(conf: CorosyncConf) -> Iterator[str]:
    """The answer to "what may fail?", the worst first. Where runs take too long it is the arithmetic of votes."""
    trials = rehearse(conf)
    if not conf.has_quorum:
        yield (
            "There is no quorum provider: corosync runs without quorum, every node and every part of the cluster goes "
            f"on alone.{' /etc/pve stays read-only.' if is_proxmox(conf) else ''} Who wants quorum adds a quorum "
            "section with 'provider: corosync_votequorum'."
        )
    elif not trials:
        yield from _by_arithmetic(conf)
    else:
        yield from _by_trials({node.nodeid: node.name for node in conf.nodes}, trials)


def _by_arithmetic(conf: CorosyncConf) -> Iterator[str]:
    votes = quorum_arithmetic(conf)
    if votes.total < votes.quorum:
        yield f"Never quorate: quorum is {votes.quorum}, and there are {votes.total} votes."
    elif len(conf.nodes) > 1:
        yield f"{plural(votes.may_fail, 'node')} of {len(conf.nodes)} may fail at once, whichever."


def _by_trials(names: dict[int, str], trials: Sequence[Trial]) -> Iterator[str]:
    whole = next(trial for trial in trials if not trial.gone)
    if not whole.others_quorate:
        yield "Never quorate: even with all nodes up the votes do not reach the quorum."
        return
    single = [trial for trial in trials if len(trial.gone) == 1 and DEVICE not in trial.gone]
    both = [trial for trial in trials if trial.gone_quorate and trial.others_quorate]
    if both and len(names) > 2:
        who = either([names[trial.gone[0]] for trial in both if len(trial.gone) == 1]) or "one half"
        yield f"Split brain: if {who} is cut off, both sides have quorum and go on, each for itself."
    elif len(names) > 1:
        yield from _who_may_fail(names, single, trials)
        if both:
            yield "But if only the network between them fails, both have quorum and go on: split brain."
    device = next((trial for trial in trials if trial.gone == (DEVICE,)), None)
    if device and not device.others_quorate:
        yield "If the quorum device is away, nobody has quorum, even with all nodes up."


def _who_may_fail(names: dict[int, str], single: Sequence[Trial], trials: Sequence[Trial]) -> Iterator[str]:
    fatal = [names[trial.gone[0]] for trial in single if not trial.others_quorate]
    harmless = [names[trial.gone[0]] for trial in single if trial.others_quorate]
    if not harmless:
        yield f"No node may fail: without it the other{'s lose' if len(names) > 2 else ' loses'} quorum."
        return
    if fatal:
        rest, stops = ("the other goes on", "the other stops") if len(names) == 2 else ("the others go on", "they stop")
        yield f"If {either(harmless)} fails, {rest}. If {either(fatal)} fails, {stops}."
        return
    most = max(len(trial.gone) for trial in trials if trial.others_quorate and DEVICE not in trial.gone)
    rest = "the others go on" if len(names) - most > 1 else "the other goes on"
    if any(DEVICE in trial.gone[:-1] and not trial.others_quorate for trial in trials):
        rest += ", unless the quorum device is off, too"
    yield f"{plural(most, 'node')} of {len(names)} may fail{' at once' if most > 1 else ''}, whichever: {rest}."
    half = next((trial for trial in trials if 2 * len(trial.gone) == len(names) > 2), None)
    if half and not half.others_quorate:
        if half.gone_quorate:
            yield f"Cut in halves, the one with {names[half.gone[0]]} goes on."
        else:
            yield "Cut in halves, neither goes on."


def rehearse(conf: CorosyncConf) -> tuple[Trial, ...]:
    """What became of the cluster without each node, without more and more of them, and without its quorum device.

    Every trial begins with all nodes together. Empty if there is no quorum, or if it takes too long.
    """
    quick = msgspec.structs.replace(conf.quorum, device_timeout_ms=1000)  # who wins does not depend on it
    conf = msgspec.structs.replace(conf, quorum=quick)
    if not conf.has_quorum or len(conf.nodes) ** 3 * _settle_ns(conf) / SECOND > WORK_MAX:
        return ()
    scenario = Scenario(start=StartSpec(pmxcfs_after=_NEVER))
    return tuple(_Rehearsal(World(scenario, conf)).trials())


def _settle_ns(conf: CorosyncConf) -> int:
    """After so long the nodes that are left have a ring of their own; a first try may fail.

    A quorum device and its nodes notice within two heartbeats that they do not hear each other.
    """
    device_ns = 0 if conf.quorum.device is None else 2 * heartbeat_ns(conf)
    return (conf.totem.silent_death_ms + conf.totem.token_ms) * MS + device_ns + 2 * SECOND


class _Rehearsal:
    def __init__(self, world: World) -> None:
        self.world = world
        self.conf = world.conf
        self.settle_ns = _settle_ns(self.conf)

    def trials(self) -> Iterator[Trial]:
        """One after the other, in one run."""
        everybody = tuple(self.world.hosts)
        self._wait()
        yield Trial((), False, self._quorate(everybody))
        order = self._worst_first()  # more than half of the nodes only a device can make good
        more = range(2, len(order) if self.conf.quorum.device else len(order) // 2 + 1)
        each = ((node,) for node in everybody if len(order) > 1)
        found = [self._without(gone) for gone in (*each, *(order[:count] for count in more))]
        yield from found
        if self.conf.quorum.device:
            self.world.intervene(QuorumDevice())
            self._wait()
            yield Trial((DEVICE,), False, self._quorate(everybody))
            most = max((len(trial.gone) for trial in found if trial.others_quorate), default=1)
            yield msgspec.structs.replace(self._without(order[:most]), gone=(DEVICE, *order[:most]))

    def _worst_first(self) -> tuple[int, ...]:
        decides = self.conf.quorum.auto_tie_breaker_node
        sign = -1 if decides == "highest" else 1
        first = {int(nodeid): place for place, nodeid in enumerate(decides.split()) if nodeid.isdigit()}
        order = sorted(
            self.conf.nodes,
            key=lambda node: (-node.votes, first.get(node.nodeid, len(first)), sign * node.nodeid),
        )
        return tuple(node.nodeid for node in order)

    def _without(self, gone: tuple[int, ...]) -> Trial:
        world, others = self.world, [node for node in self.world.hosts if node not in gone]
        world.intervene(Cut(nodes=gone))  # the device stays with the others
        self._wait()
        trial = Trial(gone, self._quorate(gone), self._quorate(others))
        world.intervene(Heal())
        self._wait()
        return trial

    def _wait(self) -> None:
        self.world.run_until(self.world.now_ns + self.settle_ns)

    def _quorate(self, nodes: Iterable[int]) -> bool:
        daemons = [self.world.hosts[node].daemon for node in nodes]
        return any(daemon is not None and daemon.votequorum.quorate for daemon in daemons)
