"""Runs `corosync-vqsim`, corosync's own simulator, which has one process with the real votequorum for each node.

It reads only /etc/corosync/corosync.conf, so it runs in a mount namespace with its own /etc and /var/lib/corosync.
"""

import os
import re
import select
import signal
import subprocess
import time
from pathlib import Path

STATUS_LINE = re.compile(r"[0-9]+:([0-9]+): q=([01]) ring=\[\S+\] nodes=\[([0-9 ]+)\]")
END_OF_REPORT = "#autofence:"
THREAD_STATE = re.compile(r"(?:State|ctxt_switches):\s+(\w+)")
UNSHARE_COMMAND = ["unshare", "--mount", "--map-root-user"]
HANG_TIMEOUT_S = 120.0
"""The time after which a wait fails. It only ends a test that would otherwise hang."""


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

    poll_interval_s = 0.02
    """Longer than the 10 ms after which a node completes a sync, so that a node that waits for this isn't idle."""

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
            report = self.quorum_by_node()
            if report == expected or time.monotonic() > deadline_s:
                return report

    def quorum_by_node(self) -> QuorumByNode:
        """Return what the nodes report now."""
        self.send_command("show")
        self.wait_until_idle()
        return self._read_report()

    def wait_until_idle(self) -> None:
        """Wait until all vqsim processes are asleep or paused, so that no message can be delivered anymore."""
        deadline_s = time.monotonic() + HANG_TIMEOUT_S
        previous = None
        current = self._read_thread_states()
        while current != previous or any(not state.startswith(("S", "t")) for state in current):
            assert time.monotonic() < deadline_s, current
            time.sleep(self.poll_interval_s)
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
