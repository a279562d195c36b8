"""Tests that run the cases in `data/votes.toml` on votequorum and, if installed, corosync-vqsim.

`corosync-vqsim` is corosync's own votequorum simulator. It reads only /etc/corosync/corosync.conf, so it runs in a
mount namespace with its own /etc and /var/lib/corosync. It doesn't support clean shutdowns or administrator commands.

It also activates a new view before that view's messages have arrived. As a result, a node that lost quorum with
`wait_for_all` stops waiting when it receives its own earlier message. No case continues from that state with only some
of the nodes.
"""

from __future__ import annotations

import os
import re
import select
import signal
import subprocess
import time
import tomllib
from pathlib import Path
from typing import Any

import pytest

from tests.protocols.corosync.bus import CorosyncBus
from totemviz.protocols.corosync.conf import CorosyncConf, parse
from totemviz.protocols.corosync.votequorum import LAST_MAN_STANDING_TIMER
from totemviz.protocols.corosync.votequorum_qdevice import QDEVICE_TIMER as QDEVICE
from totemviz.protocols.totem.effects import CancelTimer, SetTimer

STATUS_LINE = re.compile(r"[0-9]+:([0-9]+): q=([01]) ring=\[\S+\] nodes=\[([0-9 ]+)\]")
END_OF_REPORT = "#autofence:"
THREAD_STATE = re.compile(r"(?:State|ctxt_switches):\s+(\w+)")
UNSHARE_COMMAND = ["unshare", "--mount", "--map-root-user"]
HANG_TIMEOUT_S = 120.0
"""The time after which a wait fails. It only ends a test that would otherwise hang."""

POLL_INTERVAL_S = 0.02


def conf_text(votes: list[int], options: list[str]) -> str:
    listed = "".join(
        f"node {{\nnodeid: {n}\nring0_addr: 192.0.2.{n}\nquorum_votes: {count}\n}}\n"
        for n, count in enumerate(votes, 1)
    )
    quorum = "\n".join(["provider: corosync_votequorum", *options])
    return f"totem {{\nversion: 2\n}}\nnodelist {{\n{listed}}}\nquorum {{\n{quorum}\n}}\n"


QuorumByNode = dict[int, tuple[tuple[int, ...], bool]]
"""The (members of its partition, quorate) tuple of each running node, by node ID."""


class Vqsim:
    """A corosync-vqsim process, which starts with all configured nodes in partition 0."""

    def __init__(self, conf: str, directory: Path) -> None:
        for name in ("etc/corosync", "lib"):
            (directory / name).mkdir(parents=True)
        (directory / "etc" / "corosync" / "corosync.conf").write_text(conf)
        binds = f"mount --bind '{directory}/lib' /var/lib/corosync; mount --bind '{directory}/etc' /etc"
        self.process = subprocess.Popen(
            [*UNSHARE_COMMAND, "sh", "-c", f"{binds} && exec corosync-vqsim"],
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            start_new_session=True,
        )

    def send_command(self, command: str) -> None:
        assert self.process.stdin is not None
        self.process.stdin.write(f"{command}\n".encode())
        self.process.stdin.flush()

    def wait_for(self, expected: QuorumByNode) -> QuorumByNode:
        """Poll until the nodes report `expected` or the timeout expires, and return the last report."""
        deadline_s = time.monotonic() + HANG_TIMEOUT_S
        while True:
            self.wait_until_idle()
            self.send_command("show")
            self.wait_until_idle()
            report = self._read_report()
            if report == expected or time.monotonic() > deadline_s:
                return report

    def wait_until_idle(self) -> None:
        """Wait until all vqsim processes are asleep, so that no message between the nodes is still pending."""
        deadline_s = time.monotonic() + HANG_TIMEOUT_S
        previous = None
        current = self._read_thread_states()
        while current != previous or any(not state.startswith("S") for state in current):
            assert time.monotonic() < deadline_s, current
            time.sleep(POLL_INTERVAL_S)
            previous = current
            current = self._read_thread_states()

    def _read_thread_states(self) -> list[str]:
        """Return the scheduler state and the context switch counts of each thread of vqsim and its nodes."""
        states = []
        pids = [str(self.process.pid)]
        while pids:
            try:
                for thread in Path(f"/proc/{pids.pop()}/task").iterdir():
                    pids += (thread / "children").read_text().split()
                    states.append(" ".join(THREAD_STATE.findall((thread / "status").read_text())))
            except OSError:
                states.append("exiting")
        return states

    def _read_report(self) -> QuorumByNode:
        """Read all pending output, and return the last complete status report in it, or {} if there is none."""
        assert self.process.stdout is not None
        output = b""
        while select.select([self.process.stdout], [], [], 0)[0]:
            chunk = os.read(self.process.stdout.fileno(), 65536)
            assert chunk, f"vqsim exited: {output!r}"
            output += chunk
        reports = output.decode(errors="replace").split(END_OF_REPORT)[:-1]
        lines = STATUS_LINE.findall(reports[-1] if reports else "")
        return {int(node): (tuple(sorted(map(int, members.split()))), flag == "1") for node, flag, members in lines}

    def close(self) -> None:
        os.killpg(self.process.pid, signal.SIGKILL)  # vqsim starts a process for each node.
        self.process.wait()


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
            self.bus.boot(int(arguments[0]))
            self._form_and_sync(int(arguments[0]))
            self.partition_by_node[int(arguments[0])] = 0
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
            self.bus.expire(QDEVICE, *nodes)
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
