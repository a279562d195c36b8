"""Seeded quorum sections and command sequences for the comparison with corosync-vqsim (see `vqsim_lockstep`)."""

from collections.abc import Iterable, Iterator
from random import Random

from tests.protocols.corosync.vqsim import conf_text
from totemviz.protocols.corosync.conf import parse
from totemviz.protocols.corosync.conf_parser import ConfError

TIE_BREAKER = "auto_tie_breaker: 1"
LAST_MAN = "last_man_standing: 1;last_man_standing_window: TIMEOUT"
SLOW_LAST_MAN = "last_man_standing: 1;last_man_standing_window: 3600000"
QDEVICE_WITH_DEFAULT_VOTES = "device {;model: net;timeout: TIMEOUT;sync_timeout: 1;}"
QDEVICE = QDEVICE_WITH_DEFAULT_VOTES.replace("}", "votes: 1;}")


def draw_cluster(rng: Random) -> tuple[list[int], str]:
    """Return the votes of 2 to 6 nodes, and any quorum options with which corosync starts."""
    while True:
        size = rng.randint(2, 6)
        votes = [rng.choice((0, 1, 1, 2, 3)) for _ in range(size)] if rng.random() < 0.25 else [1] * size
        listed = join_nodes(rng.sample(range(1, size + 1), rng.randint(1, size)), " ")
        tie_breakers = [f"{TIE_BREAKER};auto_tie_breaker_node: {node}" for node in ("lowest", "highest", listed)]
        choices = (  # The probability of each setting, and its values
            (0.2, ["two_node: 1"]),
            (0.4, ["wait_for_all: 0", "wait_for_all: 1", "wait_for_all: 1"]),
            (0.4, [LAST_MAN, LAST_MAN, SLOW_LAST_MAN]),
            (0.4, [TIE_BREAKER, *tie_breakers]),
            (0.2, ["allow_downscale: 1"]),
            (0.3, ["expected_votes_tracking: 1"]),
            (0.2, [f"expected_votes: {rng.randint(1, sum(votes) + 2)}"]),
            (0.4, [QDEVICE, QDEVICE_WITH_DEFAULT_VOTES]),
        )
        options = ";".join(rng.choice(values) for probability, values in choices if rng.random() < probability)
        if is_legal(votes, options):
            return votes, options


def is_legal(votes: list[int], options: str) -> bool:
    try:
        parse(conf_text(votes, options.replace("TIMEOUT", "100").split(";")), "case")
    except ConfError:
        return False
    return True


def join_nodes(nodes: Iterable[int], separator: str = ",") -> str:
    return separator.join(map(str, nodes))


class SequenceBuilder:
    """Draws the commands for a cluster of `size` nodes. Sometimes, a node that isn't in the nodelist boots too."""

    def __init__(self, rng: Random, size: int, has_qdevice: bool) -> None:
        self._rng = rng
        self._size = size
        self._has_qdevice = has_qdevice
        self._partition_by_node: dict[int, int] = {}

    def build(self, event_count: int) -> Iterator[str]:
        """Yield the commands that start the cluster, followed by those of `event_count` random events."""
        for node in range(1, self._size + 1):
            yield self._boot_alone(node)
        yield from self._split()  # A part of the cluster meets first.
        yield from self._heal()
        events = [self._split] * 3 + [self._reboot] * 3 + [self._kill, self._boot] * 2 + [self._join, self._heal]
        for _ in range(event_count):
            yield from self._rng.choice(events)()
            if self._has_qdevice and self._rng.random() < 0.4:
                yield from self._vote()

    def _split(self) -> Iterator[str]:
        nodes = list(self._partition_by_node)
        count = self._rng.choice((max(len(nodes) // 2, 1), self._rng.randint(1, len(nodes))))
        yield self._move(self._rng.sample(nodes, count), self._find_empty_partition())

    def _join(self) -> Iterator[str]:
        yield self._move(self._draw_members(), self._draw_partition())

    def _heal(self) -> Iterator[str]:
        yield self._move(list(self._partition_by_node), 0)

    def _kill(self) -> Iterator[str]:
        if len(self._partition_by_node) > 1:
            yield self._power_off(self._rng.choice(list(self._partition_by_node)))

    def _boot(self) -> Iterator[str]:
        offline = [node for node in range(1, self._size + 2) if node not in self._partition_by_node]
        if offline:
            node = self._rng.choice([node for node in offline if node <= self._size] or offline)
            yield self._boot_alone(node)
            yield self._move([node], self._draw_partition())

    def _reboot(self) -> Iterator[str]:
        """Reboot some nodes of one partition, as fencing does, and return them to that partition."""
        members = self._draw_members()
        partition = self._partition_by_node[members[0]]
        nodes = self._rng.sample(members, self._rng.randint(1, min(len(members), 2)))
        for node in nodes:
            yield self._power_off(node)
        for node in nodes:
            yield self._boot_alone(node)
        yield self._move(nodes, partition)

    def _vote(self) -> Iterator[str]:
        members = self._draw_members()
        nodes = join_nodes(members[self._rng.choice((0, 0, len(members) // 2)) :])
        yield f"qdevice on {nodes}"
        yield f"qdevice off {nodes}"

    def _boot_alone(self, node: int) -> str:
        self._partition_by_node[node] = self._find_empty_partition()
        return f"up {self._partition_by_node[node]}:{node}"

    def _power_off(self, node: int) -> str:
        del self._partition_by_node[node]
        return f"down {node}"

    def _move(self, nodes: list[int], partition: int) -> str:
        self._partition_by_node.update(dict.fromkeys(nodes, partition))
        return f"move {partition}:{join_nodes(nodes)}"

    def _draw_partition(self) -> int:
        return self._rng.choice(list(self._partition_by_node.values()))

    def _draw_members(self) -> list[int]:
        partition = self._draw_partition()
        return sorted(node for node, other in self._partition_by_node.items() if other == partition)

    def _find_empty_partition(self) -> int:
        return min(set(range(self._size + 2)) - set(self._partition_by_node.values()))
