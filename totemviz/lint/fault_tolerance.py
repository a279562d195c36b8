"""Finds out which node failures and partitions a cluster survives.

`two_node`, `auto_tie_breaker`, `wait_for_all`, and a QDevice interact in ways that rules of thumb don't capture. This
module therefore simulates the configured cluster, isolates nodes, and checks which side has quorum.

A trial is one such experiment. It isolates a group of nodes, waits for the new memberships, and reconnects the nodes.
"""

from collections.abc import Iterable, Iterator, Sequence

import msgspec

from totemviz.lint.conf_queries import is_proxmox
from totemviz.lint.quorum_rules import calculate_votes
from totemviz.protocols.corosync.conf import CorosyncConf
from totemviz.protocols.corosync.conf_schema import format_alternatives
from totemviz.sim.host.qdevice import get_heartbeat_interval_ns
from totemviz.sim.interventions import CutLinks, RestoreLinks, SetQdevicePower
from totemviz.sim.scenario import Scenario, StartSpec
from totemviz.sim.world import World
from totemviz.units import MS, SECOND, Duration

MAX_SIMULATION_COST = 30_000
"""The cost above which a simulation would take too long.

The cost is the cube of the node count (one trial per node, with traffic between all pairs) times the seconds per trial.
Ten nodes with corosync's default timeouts are just below the limit.
"""

BASE_EVENT_BUDGET = 50_000
EVENT_BUDGET_FACTOR = 800
"""The simulation stops after the base number of events plus this factor times the cube of the node count.

With the default settings, it needs about 600 times the cube. Unusual settings can keep the token from ever resting.
"""

_MAX_VOTES = 1 << 31  # Votes are sent as 32-bit numbers.
_TIME_SLICE_NS = 50 * MS  # The event budget is checked after each slice.
_FAST_QDEVICE_TIMEOUT_MS = 1000  # This speeds up the simulation and doesn't affect which side wins.
_NEVER = Duration(10**6 * SECOND)


class _BudgetExceededError(Exception):
    """The simulation needs more events than its budget allows."""


class TrialResult(msgspec.Struct, frozen=True):
    """The result of a simulation in which some nodes were isolated from the rest: which side had quorum.

    Attributes:
        isolated: The IDs of the isolated nodes, if any.
        isolated_quorate: Whether the isolated nodes had quorum.
        others_quorate: Whether the remaining nodes had quorum. The result also applies if the isolated nodes fail.
        is_qdevice_offline: Whether the QDevice was offline too.
    """

    isolated: tuple[int, ...]
    isolated_quorate: bool
    others_quorate: bool
    is_qdevice_offline: bool = False

    @property
    def is_single_failure(self) -> bool:
        """Whether one node was isolated, and nothing else failed."""
        return len(self.isolated) == 1 and not self.is_qdevice_offline

    @property
    def is_split_brain(self) -> bool:
        return self.isolated_quorate and self.others_quorate

    @property
    def loses_quorum_without_qdevice(self) -> bool:
        return self.is_qdevice_offline and not self.others_quorate


def describe_fault_tolerance(conf: CorosyncConf) -> Iterator[str]:
    """Yield sentences that say which failures the cluster survives, starting with the worst problem.

    If the cluster is too large to simulate, the answer is calculated from the votes.
    """
    trials = simulate_failures(conf)
    if not conf.has_quorum:
        read_only = " /etc/pve stays read-only." if is_proxmox(conf) else ""
        yield (
            "The file has no quorum provider, so corosync runs without quorum and every partition continues "
            f"independently.{read_only} To enable quorum, add a quorum section with 'provider: corosync_votequorum'."
        )
    elif not trials:
        yield from _describe_from_votes(conf)
        yield "This result is calculated from the votes because simulating this cluster would take too long."
    else:
        yield from _describe_from_trials({node.nodeid: node.name for node in conf.nodes}, trials)


def _describe_from_votes(conf: CorosyncConf) -> Iterator[str]:
    votes = calculate_votes(conf)
    if votes.total < votes.quorum:
        yield f"The cluster is never quorate, because it needs {votes.quorum} votes and has only {votes.total}."
    elif len(conf.nodes) > 1 and not votes.may_fail:
        yield "The cluster can lose quorum if a single node fails."
    elif len(conf.nodes) > 1:
        yield f"The cluster stays quorate if {_describe_failure(votes.may_fail, len(conf.nodes))}."


def _describe_failure(failed: int, total: int) -> str:
    return f"any one of its {total} nodes fails" if failed == 1 else f"any {failed} of its {total} nodes fail"


def _describe_from_trials(names: dict[int, str], trials: Sequence[TrialResult]) -> Iterator[str]:
    baseline = trials[0]
    if not baseline.others_quorate:
        yield "The cluster is never quorate, because the nodes don't have enough votes even if all are online."
        return
    split_brains = [trial for trial in trials if trial.is_split_brain]
    if split_brains and len(names) > 2:
        yield _describe_split_brain(names, split_brains)
    elif len(names) > 1:
        yield from _describe_tolerated_failures(names, trials)
        if split_brains:
            yield "However, if the network between the nodes fails, both nodes stay quorate (split brain)."
    yield from _describe_qdevice_failure(trials)


def _describe_split_brain(names: dict[int, str], trials: Sequence[TrialResult]) -> str:
    single_nodes = [_name_first_isolated(names, trial) for trial in trials if trial.is_single_failure]
    isolated = format_alternatives(single_nodes) or "half of the cluster"
    return f"If {isolated} is isolated, both partitions are quorate and continue independently (split brain)."


def _describe_qdevice_failure(trials: Sequence[TrialResult]) -> Iterator[str]:
    if any(trial.loses_quorum_without_qdevice and not trial.isolated for trial in trials):
        yield "If the QDevice is offline, the cluster loses quorum even though all nodes are online."


def _describe_tolerated_failures(names: dict[int, str], trials: Sequence[TrialResult]) -> Iterator[str]:
    single_failures = [trial for trial in trials if trial.is_single_failure]
    fatal = [_name_first_isolated(names, trial) for trial in single_failures if not trial.others_quorate]
    harmless = [_name_first_isolated(names, trial) for trial in single_failures if trial.others_quorate]
    if not harmless:
        yield "The cluster loses quorum if any node fails."
        return
    if fatal:
        yield (
            f"The cluster stays quorate if {format_alternatives(harmless)} fails, "
            f"but it loses quorum if {format_alternatives(fatal)} fails."
        )
        return
    yield _describe_max_failures(len(names), trials)
    yield from _describe_even_split(names, trials)


def _describe_max_failures(node_count: int, trials: Sequence[TrialResult]) -> str:
    survived = [trial for trial in trials if trial.others_quorate and not trial.is_qdevice_offline]
    max_failures = max(len(trial.isolated) for trial in survived)
    needs_qdevice = any(trial.loses_quorum_without_qdevice and trial.isolated for trial in trials)
    condition = ", as long as the QDevice is online" if needs_qdevice else ""
    return f"The cluster stays quorate if {_describe_failure(max_failures, node_count)}{condition}."


def _describe_even_split(names: dict[int, str], trials: Sequence[TrialResult]) -> Iterator[str]:
    if len(names) <= 2:
        return
    even_split = next((trial for trial in trials if 2 * len(trial.isolated) == len(names)), None)
    if even_split is None or even_split.others_quorate:
        return
    if even_split.isolated_quorate:
        winner = _name_first_isolated(names, even_split)
        yield f"If the cluster splits in half, the partition with {winner} stays quorate."
    else:
        yield "If the cluster splits in half, neither partition is quorate."


def _name_first_isolated(names: dict[int, str], trial: TrialResult) -> str:
    return names[trial.isolated[0]]


def simulate_failures(conf: CorosyncConf) -> tuple[TrialResult, ...]:
    """Simulate the loss of each node, of growing groups of nodes, and of the QDevice.

    Each trial says which side had quorum. The first trial is a baseline with all nodes online. The result is
    empty if the file has no quorum provider or the simulation would take too long.
    """
    fast_quorum = msgspec.structs.replace(conf.quorum, device_timeout_ms=_FAST_QDEVICE_TIMEOUT_MS)
    conf = msgspec.structs.replace(conf, quorum=fast_quorum)
    cost = len(conf.nodes) ** 3 * _estimate_settle_time_ns(conf) / SECOND
    if not conf.has_quorum or cost > MAX_SIMULATION_COST or calculate_votes(conf).total >= _MAX_VOTES:
        return ()
    scenario = Scenario(start=StartSpec(pmxcfs_delay=_NEVER))  # Quorum doesn't depend on pmxcfs.
    try:
        return tuple(_FailureSimulator(World(scenario, conf)).run_trials())
    except _BudgetExceededError:
        return ()


def _estimate_settle_time_ns(conf: CorosyncConf) -> int:
    """Return how long the remaining nodes need to form a new ring, allowing for one failed attempt.

    A QDevice and its nodes notice a lost connection within two heartbeats.
    """
    device_ns = 0 if conf.quorum.device is None else 2 * get_heartbeat_interval_ns(conf)
    return (conf.totem.failure_detection_ms + conf.totem.token_ms) * MS + device_ns + 2 * SECOND


class _FailureSimulator:
    """Runs the trials in a simulated cluster. `settle_ns` is how long it waits after each change."""

    def __init__(self, world: World) -> None:
        self.world = world
        self.conf = world.conf
        self.settle_ns = _estimate_settle_time_ns(self.conf)

    def run_trials(self) -> Iterator[TrialResult]:
        """Yield the result of each trial. All trials run one after another in the same simulation."""
        all_nodes = tuple(self.world.hosts)
        self._wait()
        yield self._check_whole_cluster()
        ranked_nodes = self._sort_by_importance()
        has_qdevice = bool(self.conf.quorum.device)
        # Only a cluster with a QDevice can survive the loss of more than half of its nodes.
        max_group_size = len(ranked_nodes) - 1 if has_qdevice else len(ranked_nodes) // 2
        groups: list[tuple[int, ...]] = [(node,) for node in all_nodes] if len(all_nodes) > 1 else []
        groups += [ranked_nodes[:size] for size in range(2, max_group_size + 1)]
        trials = [self._isolate(group) for group in groups]
        yield from trials
        if has_qdevice:
            self.world.intervene(SetQdevicePower())  # Turn off the QDevice.
            self._wait()
            yield msgspec.structs.replace(self._check_whole_cluster(), is_qdevice_offline=True)
            max_failures = max((len(trial.isolated) for trial in trials if trial.others_quorate), default=1)
            yield msgspec.structs.replace(self._isolate(ranked_nodes[:max_failures]), is_qdevice_offline=True)

    def _check_whole_cluster(self) -> TrialResult:
        return TrialResult(isolated=(), isolated_quorate=False, others_quorate=self._has_quorum(self.world.hosts))

    def _sort_by_importance(self) -> tuple[int, ...]:
        """Return the node IDs, sorted by votes (highest first) and then by tie-breaker priority."""
        tie_breaker = self.conf.quorum.auto_tie_breaker_node  # This is `lowest`, `highest`, or a list of node IDs.
        ranks = {int(nodeid): rank for rank, nodeid in enumerate(tie_breaker.split()) if nodeid.isdecimal()}
        # Sorting is stable, so the last criterion has the highest priority.
        nodes = sorted(self.conf.nodes, key=lambda node: node.nodeid, reverse=tie_breaker == "highest")
        nodes.sort(key=lambda node: ranks.get(node.nodeid, len(ranks)))
        nodes.sort(key=lambda node: node.votes, reverse=True)
        return tuple(node.nodeid for node in nodes)

    def _isolate(self, isolated: tuple[int, ...]) -> TrialResult:
        world = self.world
        others = [node for node in self.world.hosts if node not in isolated]
        world.intervene(CutLinks(nodes=isolated))  # The QDevice stays connected to the remaining nodes.
        self._wait()
        trial = TrialResult(isolated, self._has_quorum(isolated), self._has_quorum(others))
        world.intervene(RestoreLinks())
        self._wait()
        return trial

    def _wait(self) -> None:
        """Run the simulation until the cluster has settled, or raise `_BudgetExceededError`."""
        world = self.world
        until_ns = self.world.now_ns + self.settle_ns
        budget = BASE_EVENT_BUDGET + EVENT_BUDGET_FACTOR * len(self.conf.nodes) ** 3
        while (next_ns := world.next_ns) is not None and next_ns <= until_ns:
            has_stopped_early = world.run_until(min(until_ns, next_ns + _TIME_SLICE_NS))
            if has_stopped_early or world.event_count > budget:
                raise _BudgetExceededError
        world.run_until(until_ns)

    def _has_quorum(self, nodes: Iterable[int]) -> bool:
        daemons = [self.world.hosts[node].daemon for node in nodes]
        return any(daemon is not None and daemon.votequorum.quorate for daemon in daemons)
