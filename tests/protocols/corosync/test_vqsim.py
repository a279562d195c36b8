"""Tests that compare votequorum with corosync-vqsim, on the cases in `data/votes.toml` and on seeded sequences.

vqsim doesn't support clean shutdowns, reloads, or administrator commands.

The cases run on whole simulated daemons, which activate a new view after its messages have arrived. vqsim activates it
before. As a result, a node of vqsim that lost quorum with `wait_for_all` stops waiting when it receives its own earlier
message. No case continues from that state with only some of the nodes. The sequences use vqsim's order on both sides.
"""

import time
import tomllib
from pathlib import Path
from random import Random
from typing import Any

import pytest

from tests.protocols.corosync.bus import CorosyncBus
from tests.protocols.corosync.vqsim import QuorumByNode, Vqsim, conf_text
from tests.protocols.corosync.vqsim_lockstep import find_difference
from tests.protocols.corosync.vqsim_sequences import (
    LAST_MAN,
    QDEVICE,
    QDEVICE_WITH_DEFAULT_VOTES,
    SLOW_LAST_MAN,
    TIE_BREAKER,
    SequenceBuilder,
    draw_cluster,
)
from totemviz.protocols.corosync.conf import CorosyncConf, parse
from totemviz.protocols.corosync.votequorum import LAST_MAN_STANDING_TIMER
from totemviz.protocols.corosync.votequorum_qdevice import QDEVICE_TIMER
from totemviz.protocols.totem.effects import CancelTimer, SetTimer


class SimulatedVqsim:
    """An interpreter of vqsim commands that runs them on simulated corosync daemons."""

    def __init__(self, conf: CorosyncConf) -> None:
        self.bus = CorosyncBus(conf)
        self.partition_by_node = dict.fromkeys(self.bus.daemons, 0)
        self.polling: set[int] = set()
        for node in self.partition_by_node:
            self._form_and_sync(node)
        self._form_and_sync(*self.partition_by_node)

    def execute(self, command: str) -> None:
        """Execute one vqsim command, or `wait SECONDS`."""
        verb, *arguments = command.split()
        before = self._partitions()
        if verb == "split":
            partition, _, nodes = arguments[0].partition(":")
            self.partition_by_node.update(dict.fromkeys(map(int, nodes.split(",")), int(partition)))
        elif verb == "join":
            self.partition_by_node = {
                node: int(arguments[0]) if str(partition) in arguments else partition
                for node, partition in self.partition_by_node.items()
            }
        elif verb == "down":
            self.bus.kill(int(arguments[0]))
            del self.partition_by_node[int(arguments[0])]
        elif verb == "up":
            partition, _, node = arguments[0].rpartition(":")
            self.bus.boot(int(node))
            self._form_and_sync(int(node))
            self.partition_by_node[int(node)] = int(partition or 0)
        elif verb == "qdevice":
            self._switch_qdevice(arguments[0] == "on", [int(node) for node in arguments[1].split(",")])
        else:
            self._expire_last_man_standing_timers()
        for members in self._partitions():
            if members not in before:
                self._form_and_sync(*members)

    def quorum_by_node(self) -> QuorumByNode:
        """Return each node's partition members and whether it is quorate."""
        return {
            node: (members, self.bus.daemons[node].votequorum.quorate)
            for members in self._partitions()
            for node in members
        }

    def _partitions(self) -> list[tuple[int, ...]]:
        return [
            tuple(sorted(node for node, other in self.partition_by_node.items() if other == partition))
            for partition in sorted(set(self.partition_by_node.values()))
        ]

    def _form_and_sync(self, *members: int) -> None:
        self.bus.form(*members)
        for _ in range(12):  # Run the sync as far as it gets without a QDevice poll.
            for node in members:
                self.bus.visit(node)
        for node in self.polling.intersection(members):
            self._poll(node, True)
        self.bus.rotate(*members)

    def _poll(self, node: int, cast_vote: bool) -> None:
        _, outputs = self.bus.daemons[node].call_votequorum(0, lambda votequorum: votequorum.device.poll(cast_vote))
        self.bus.outputs[node].extend(outputs)

    def _switch_qdevice(self, on: bool, nodes: list[int]) -> None:
        for node in nodes:
            if on and not self.bus.daemons[node].votequorum.device.registered:
                _, outputs = self.bus.daemons[node].call_votequorum(
                    0, lambda votequorum: votequorum.device.register("VQsim_qdevice")
                )
                self.bus.outputs[node].extend(outputs)
        self._rotate()
        for node in nodes:
            self._poll(node, on)
            (self.polling.add if on else self.polling.discard)(node)
        self._rotate()
        if not on:  # The QDevice stops polling and times out.
            self.bus.expire(QDEVICE_TIMER, *nodes)
            self._rotate()

    def _expire_last_man_standing_timers(self) -> None:
        """Make all running last man standing timers expire."""
        for node in self.partition_by_node:
            timers = [output for output in self.bus.outputs[node] if isinstance(output, SetTimer | CancelTimer)]
            last = [output for output in timers if output.timer == LAST_MAN_STANDING_TIMER]
            if last and isinstance(last[-1], SetTimer):
                self.bus.expire(LAST_MAN_STANDING_TIMER, node)
                self.bus.outputs[node] = [output for output in self.bus.outputs[node] if output is not last[-1]]
        self._rotate()

    def _rotate(self) -> None:
        for members in self._partitions():
            self.bus.rotate(*members)


CASES = tomllib.loads((Path(__file__).parent / "data" / "votes.toml").read_text(encoding="utf-8"))["cases"]
each_case = pytest.mark.parametrize(
    "case", CASES, ids=lambda case: "; ".join([*case["options"][:2], case["steps"][1][0]])
)


def format_quorum(verdicts: QuorumByNode) -> str:
    """Format the quorum of each partition, such as `1,2 quorate; 3 not`."""
    partitions = sorted(set(verdicts.values()))
    return "; ".join(
        f"{','.join(map(str, members))} {'quorate' if quorate else 'not'}" for members, quorate in partitions
    )


@each_case
def test_quorum_matches_expected_results(case: dict[str, Any]) -> None:
    simulated = SimulatedVqsim(parse(conf_text(case["votes"], case["options"]), "case"))
    for command, verdict in case["steps"]:
        if command != "start":
            simulated.execute(command)
        assert format_quorum(simulated.quorum_by_node()) == verdict, command


@pytest.mark.needs("vqsim")
@each_case
@pytest.mark.slow
def test_quorum_matches_corosync_vqsim(case: dict[str, Any], tmp_path: Path) -> None:
    text = conf_text(case["votes"], case["options"])
    vqsim = Vqsim(text, tmp_path)
    simulated = SimulatedVqsim(parse(text, "case"))
    try:
        for command, _ in case["steps"]:
            if command.startswith("wait"):
                # vqsim is idle, so its real timers are already running. A longer sleep wouldn't change the result.
                time.sleep(float(command.split()[1]))
            elif command != "start":
                vqsim.send_command(command)
            if command != "start":
                simulated.execute(command)
            assert vqsim.wait_for(simulated.quorum_by_node()) == simulated.quorum_by_node(), command
    finally:
        vqsim.close()


CLUSTERS = [
    ([1, 1, 1], ""),
    ([1, 1], "two_node: 1"),
    ([1, 1, 1], "two_node: 1;wait_for_all: 0"),
    ([1, 1, 1], "wait_for_all: 1"),
    ([2, 1, 1, 0], "expected_votes: 2"),
    ([1, 1, 1], "expected_votes: 5;allow_downscale: 1"),
    ([1, 1], TIE_BREAKER),
    ([1, 1], f"{TIE_BREAKER};two_node: 1"),
    ([2, 1, 1], f"{TIE_BREAKER};auto_tie_breaker_node: highest"),
    ([1, 1, 1], f"{TIE_BREAKER};wait_for_all: 1"),
    ([1, 1, 1, 1], f"{TIE_BREAKER};auto_tie_breaker_node: 3 1"),
    ([1, 1, 1, 1], f"{TIE_BREAKER};{LAST_MAN}"),
    ([1, 1, 1, 1], f"{LAST_MAN};wait_for_all: 1;expected_votes_tracking: 1"),
    ([1, 1, 1, 1, 1], LAST_MAN),
    ([1, 1, 2], f"{LAST_MAN};wait_for_all: 1"),
    ([1, 1, 1, 1], SLOW_LAST_MAN),
    ([1, 1], QDEVICE),
    ([1, 1, 1], f"wait_for_all: 1;{QDEVICE_WITH_DEFAULT_VOTES}"),
]
"""The votes and options of clusters that together use every quorum option."""


def assert_sequence_matches(votes: list[int], options: str, rng: Random, event_count: int, directory: Path) -> None:
    """Assert that all nodes agree with vqsim after each command of a random sequence.

    A real difference appears at any speed. One that a busy computer caused disappears if vqsim gets more time.
    """
    commands = list(SequenceBuilder(rng, len(votes), has_qdevice="device" in options).build(event_count))
    for slowdown in (1, 3, 9):
        difference = find_difference(votes, options, commands, directory / str(slowdown), slowdown)
        if not difference:
            return
    pytest.fail(f"{votes} {options}: {difference}")


@pytest.mark.needs("vqsim")
@pytest.mark.slow
@pytest.mark.parametrize(("votes", "options"), CLUSTERS, ids=str)
def test_every_option_matches_corosync_vqsim(votes: list[int], options: str, tmp_path: Path) -> None:
    assert_sequence_matches(votes, options, Random(f"{votes} {options}"), 6, tmp_path)


@pytest.mark.needs("vqsim")
@pytest.mark.nightly
@pytest.mark.parametrize("seed", range(150))
def test_any_combination_of_options_matches_corosync_vqsim(seed: int, tmp_path: Path) -> None:
    rng = Random(seed)
    assert_sequence_matches(*draw_cluster(rng), rng, 12, tmp_path)
