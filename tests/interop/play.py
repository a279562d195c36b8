"""Does as a recipe says, on real daemons, and judges what came of it: ``python -m tests.interop.play NAME FOLDER``.

To be run in namespaces of its own. What was typed and logged goes to standard output, the result into the folder.
"""

from __future__ import annotations

import shlex
import sys
import time
from collections.abc import Callable
from pathlib import Path

import msgspec

from tests.interop.judge import Judge
from tests.interop.machines import Cluster, versions
from tests.interop.script import Happens, steps
from tests.interop.situations import ANYWHERE, Result, Situation, situations, verdict
from totemviz.diagnosis.runbooks import with_own


class Play:
    """One situation, from a healthy cluster on. ``faults``: what went wrong, each behind ``harms`` or ``fails``."""

    def __init__(self, situation: Situation, folder: Path) -> None:
        self.wants, self.faults = situation, list[str]()
        members = list(range(1, (situation.members or situation.machines) + 1))
        self.cluster = Cluster(folder, situation.machines, members, situation.conf)
        self.judge = Judge(situation, self.cluster)

    def run(self) -> None:
        """Stage the situation, do as advised, and wait until all is as it should be."""
        wants, judge = self.wants, self.judge
        try:
            self._stage()
            self._do(wants.before, is_advice=False)
            before = judge.seen()
            self.cluster.say("play", "now as advised")
            self._do(wants.do, is_advice=True)
            end = time.time() + (wants.wait_s or 90)
            time.sleep(10 if wants.ha else 3)
            while (faults := list(judge.faults(before))) + judge.restless() and time.time() < end:
                time.sleep(5)
            self.cluster.say("play", "\n    ".join(("what came of it", *faults)))
            self.faults += faults
            self._do(wants.then, is_advice=True)
        finally:
            self.cluster.close()

    def _stage(self) -> None:
        """A cluster in service: files, guests, HA."""
        wants, ask, members = self.wants, self.cluster.ask, self.cluster.members
        self._until("healthy cluster", self.judge.is_healthy)
        folders = " ".join(f"/etc/pve/nodes/pve{number}/qemu-server" for number in members)
        ask(1, f"mkdir -p /etc/pve/ha /etc/pve/priv/lock {folders}")
        ask(1, "printf 'dir: local\\n\\tpath /var/lib/vz\\n' > /etc/pve/storage.cfg")
        resources = "".join(f"vm: {vmid}\\n\\tstate started\\n\\n" for vmid in wants.ha)
        ask(1, f"printf '{resources}' > /etc/pve/ha/resources.cfg")
        for vmid, number in (wants.guests | wants.ha).items():
            ask(1, f"printf 'cores: 1\\nmemory: 512\\n' > /etc/pve/nodes/pve{number}/qemu-server/{vmid}.conf")
        for vmid, number in wants.guests.items():
            ask(number, f"qm start {vmid}")
        self._do(wants.first, is_advice=False)
        for number in members if wants.ha or wants.with_ha else ():
            ask(number, "systemctl enable pve-ha-crm pve-ha-lrm; setsid -f systemctl start pve-ha-lrm")
            time.sleep(3 if number == 1 else 0)  # so that pve1 becomes the master
        self._until("cluster in service", self.judge.is_in_service)

    @staticmethod
    def _until(what: str, happens: Callable[[], bool]) -> None:
        end = time.time() + 300
        while not happens():
            if time.time() > end:
                raise RuntimeError(f"no {what}")
            time.sleep(1)

    def _do(self, script: str, *, is_advice: bool) -> None:
        """``is_advice``: a command that is refused, or hangs, is a fault."""
        for step in steps(script, self.wants.commands()):
            if isinstance(step, Happens):
                self._outside(step.verb, *step.about)
                continue
            own = {**self.wants.own, **step.own}
            command = with_own(step.command, own) if step.advised else step.command
            if step.until:
                command = f"{command} | grep -E {shlex.quote(step.until)}"
            for number in self._numbers(own.get(step.where, step.where)):
                self._type(number, command, "?" if step.until else step.how, is_advice=is_advice)

    def _numbers(self, where: str) -> list[int]:
        if where == "all":
            return self.cluster.members
        return [1] if where == "one" else [int(number) for number in where[3:].split(",")]

    def _type(self, number: int, command: str, how: str, *, is_advice: bool) -> None:
        machine, patience_s = self.cluster.machines[number], self.wants.patience_s
        time.sleep(0.5)  # nobody types faster
        end = time.time() + patience_s
        code, said = machine.typed(command, patience_s)
        while how == "?" and code and time.time() < end:
            time.sleep(2)
            code, said = machine.typed(command, patience_s)
        told = [command, *said.splitlines()[-20:], *([f"exit code {code}"] if code else [])]
        self.cluster.say(f"{machine.name}#", "\n    | ".join(told))
        if code and how != "!":
            why = "it hangs" if code == 124 else "never" if how == "?" else (said.splitlines() or ["refused"])[-1]
            if not is_advice:
                raise RuntimeError(f"{machine.name}# {command}: {why}")
            self.faults.append(f"fails: {machine.name}# {command}: {why}")

    def _outside(self, verb: str, *about: str) -> None:
        """What happens to the machines, not on them."""
        self.cluster.say("play", " ".join((verb, *about)))
        if verb == "wait":
            time.sleep(float(about[0]))
        elif verb == "clock":  # NODE SECONDS: so many it is ahead
            (self.cluster.machines[int(about[0])].disk / "etc/clock").write_text(about[1])
        elif verb == "disk":  # VMID NODE: the guest's disk is there alone; 0: nowhere, 9: on all nodes
            for number in self.cluster.machines:
                missing = self.cluster.shared / "missing" / f"{about[0]}-pve{number}"
                missing.touch()
                if int(about[1]) in (number, ANYWHERE):
                    missing.unlink()
        elif verb == "off":  # NODE: until it went down
            self._until("node that goes down", lambda: not self.cluster.machines[int(about[0])].is_on)
        elif verb == "allow":
            self.cluster.unblock()
        else:
            happens: dict[str, Callable[[int], None]] = {
                "cut": lambda number: self.cluster.machines[number].cut(),
                "boot": lambda number: self.cluster.machines[number].boot(),
                "boot-without-corosync": lambda number: self.cluster.machines[number].boot("corosync"),
                "plug": lambda number: self.cluster.machines[number].plug(True),
                "unplug": lambda number: self.cluster.machines[number].plug(False),
                "install": lambda number: self.cluster.machines[number].install(),
                "block": self.cluster.block,
            }
            for number in map(int, about):
                happens[verb](number)


def main(name: str, folder: Path) -> None:
    play = Play(situations()[name], folder)
    play.run()
    result = Result(verdict(play.faults), play.wants.checksum(), versions(), play.faults)
    (folder / "result.json").write_bytes(msgspec.json.encode(result))


if __name__ == "__main__":
    main(sys.argv[1], Path(sys.argv[2]))
