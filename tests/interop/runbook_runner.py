"""Runs a runbook on real daemons and checks the outcome.

Run this module in private namespaces, with the name of a situation and a directory as its arguments. Commands and logs
go to standard output, and the result goes to `result.json` in the directory.
"""

from __future__ import annotations

import shlex
import sys
import time
from collections.abc import Callable
from pathlib import Path

import msgspec

from tests.interop.health_check import HealthChecker
from tests.interop.machines import PveCluster, read_versions
from tests.interop.script import ExternalStep, parse_script
from tests.interop.situations import ANY_NODE, RunbookResult, Situation, determine_verdict, load_situations
from totemviz.diagnosis.runbooks import fill_placeholders


class RunbookRunner:
    """A run of one situation, starting from a healthy cluster.

    `problems` lists what went wrong. Each entry starts with `harms` or `fails`.
    """

    def __init__(self, situation: Situation, directory: Path) -> None:
        self.situation, self.problems = situation, list[str]()
        members = list(range(1, (situation.members or situation.machines) + 1))
        self.cluster = PveCluster(directory, situation.machines, members, situation.conf)
        self.checker = HealthChecker(situation, self.cluster)

    def run(self) -> None:
        """Set up the situation, follow the runbook, and wait for the expected outcome."""
        situation, checker = self.situation, self.checker
        try:
            self._set_up()
            self._run_script(situation.before, is_advice=False)
            baseline = checker.take_baseline()
            self.cluster.log("play", "now as advised")
            self._run_script(situation.do, is_advice=True)
            end = time.time() + (situation.wait_s or 90)
            time.sleep(10 if situation.ha else 3)
            while (
                problems := list(checker.find_problems(baseline))
            ) + checker.list_pending_ha_work() and time.time() < end:
                time.sleep(5)
            self.cluster.log("play", "\n    ".join(("what came of it", *problems)))
            self.problems += problems
            self._run_script(situation.then, is_advice=True)
        finally:
            self.cluster.close()

    def _set_up(self) -> None:
        """Bring the cluster into service, with its files, guests, and HA."""
        situation, query, members = self.situation, self.cluster.query, self.cluster.members
        self._wait_for("healthy cluster", self.checker.is_healthy)
        directories = " ".join(f"/etc/pve/nodes/pve{number}/qemu-server" for number in members)
        query(1, f"mkdir -p /etc/pve/ha /etc/pve/priv/lock {directories}")
        query(1, "printf 'dir: local\\n\\tpath /var/lib/vz\\n' > /etc/pve/storage.cfg")
        resources = "".join(f"vm: {vmid}\\n\\tstate started\\n\\n" for vmid in situation.ha)
        query(1, f"printf '{resources}' > /etc/pve/ha/resources.cfg")
        for vmid, number in (situation.guests | situation.ha).items():
            query(1, f"printf 'cores: 1\\nmemory: 512\\n' > /etc/pve/nodes/pve{number}/qemu-server/{vmid}.conf")
        for vmid, number in situation.guests.items():
            query(number, f"qm start {vmid}")
        self._run_script(situation.setup, is_advice=False)
        for number in members if situation.ha or situation.with_ha else ():
            query(number, "systemctl enable pve-ha-crm pve-ha-lrm; setsid -f systemctl start pve-ha-lrm")
            time.sleep(3 if number == 1 else 0)  # Make pve1 the HA master.
        self._wait_for("cluster in service", self.checker.is_in_service)

    @staticmethod
    def _wait_for(description: str, condition: Callable[[], bool]) -> None:
        end = time.time() + 300
        while not condition():
            if time.time() > end:
                raise RuntimeError(f"no {description}")
            time.sleep(1)

    def _run_script(self, script: str, *, is_advice: bool) -> None:
        """Run a script. If `is_advice` is true, a failed command is a problem instead of a setup error."""
        for step in parse_script(script, self.situation.list_commands()):
            if isinstance(step, ExternalStep):
                self._apply_external_action(step.verb, *step.arguments)
                continue
            values = {**self.situation.values, **step.values}
            command = fill_placeholders(step.command, values) if step.advised else step.command
            if step.until:
                command = f"{command} | grep -E {shlex.quote(step.until)}"
            for number in self._resolve_nodes(values.get(step.where, step.where)):
                self._run_command(number, command, "?" if step.until else step.mode, is_advice=is_advice)

    def _resolve_nodes(self, where: str) -> list[int]:
        if where == "all":
            return self.cluster.members
        return [1] if where == "one" else [int(number) for number in where[3:].split(",")]

    def _run_command(self, number: int, command: str, mode: str, *, is_advice: bool) -> None:
        machine, timeout_s = self.cluster.machines[number], self.situation.command_timeout_s
        time.sleep(0.5)  # Type no faster than a person would.
        end = time.time() + timeout_s
        code, output = machine.run_command(command, timeout_s)
        while mode == "?" and code and time.time() < end:
            time.sleep(2)
            code, output = machine.run_command(command, timeout_s)
        lines = [command, *output.splitlines()[-20:], *([f"exit code {code}"] if code else [])]
        self.cluster.log(f"{machine.name}#", "\n    | ".join(lines))
        if code and mode != "!":
            reason = "it hangs" if code == 124 else "never" if mode == "?" else (output.splitlines() or ["refused"])[-1]
            if not is_advice:
                raise RuntimeError(f"{machine.name}# {command}: {reason}")
            self.problems.append(f"fails: {machine.name}# {command}: {reason}")

    def _apply_external_action(self, verb: str, *arguments: str) -> None:
        """Apply an action from outside the machines, such as a power cut or an unplugged cable."""
        self.cluster.log("play", " ".join((verb, *arguments)))
        if verb == "wait":
            time.sleep(float(arguments[0]))
        elif verb == "clock":  # Arguments: NODE SECONDS_AHEAD
            (self.cluster.machines[int(arguments[0])].disk / "etc/clock").write_text(arguments[1])
        elif verb == "disk":  # Arguments: VMID NODE. Only NODE has the guest's disk (0: no node, 9: all nodes).
            for number in self.cluster.machines:
                missing = self.cluster.shared / "missing" / f"{arguments[0]}-pve{number}"
                missing.touch()
                if int(arguments[1]) in (number, ANY_NODE):
                    missing.unlink()
        elif verb == "off":  # Argument: NODE. Wait until it has shut down.
            self._wait_for("node that goes down", lambda: not self.cluster.machines[int(arguments[0])].is_on)
        elif verb == "allow":
            self.cluster.unblock()
        else:
            handlers: dict[str, Callable[[int], None]] = {
                "cut": lambda number: self.cluster.machines[number].power_off(),
                "boot": lambda number: self.cluster.machines[number].boot(),
                "boot-without-corosync": lambda number: self.cluster.machines[number].boot("corosync"),
                "plug": lambda number: self.cluster.machines[number].set_plugged(True),
                "unplug": lambda number: self.cluster.machines[number].set_plugged(False),
                "install": lambda number: self.cluster.machines[number].install(),
                "block": self.cluster.block,
            }
            for number in map(int, arguments):
                handlers[verb](number)


def main(name: str, directory: Path) -> None:
    play = RunbookRunner(load_situations()[name], directory)
    play.run()
    result = RunbookResult(determine_verdict(play.problems), play.situation.checksum(), read_versions(), play.problems)
    (directory / "result.json").write_bytes(msgspec.json.encode(result))


if __name__ == "__main__":
    main(sys.argv[1], Path(sys.argv[2]))
