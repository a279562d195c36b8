"""The situations in which the runbooks are tested, and their expected outcomes.

Each TOML table in this package is one situation:

    [second-link]                          The name of the runbook.
    title = "Corosync gets a second link"
    ha = { 100 = 1, 102 = 3 }              The node of each HA-managed guest.
    values = { NODE = "pve3" }             Values for the runbook's placeholders.
    do = '''
    type                                   Run the next command. "type 2" runs the next two.
    edit 's/secauth: off/secauth: on/'     Edit the copy of corosync.conf with sed.
    until connected                        Repeat the next command until it prints this text.
    pve3# ip addr add ...                  Do a step that the runbook describes in prose.
    unplug 1                               Act from outside. Other actions: cut, boot, plug,
    '''                                    install, clock, disk, block, allow, and wait.

By default, all commands of the runbook are run. `Situation` describes the other keys. The verdict is **holds** if no
command failed or hung, and all of these are true afterward:

- All nodes are in one quorate ring and can write to /etc/pve.
- All nodes have the same files, and no file was lost or changed, although it can have moved.
- `pvecm` would let another node join.
- No watchdog reset a node.
- Every guest runs on its original node, was down for at most 4 s, and never ran twice.

The verdict is **harms** if one of these was true before and is now false. Otherwise, it is **fails**.
"""

from __future__ import annotations

import hashlib
import json
import tomllib
from collections.abc import Iterable
from functools import cache
from pathlib import Path

import msgspec

from totemviz.diagnosis.runbooks import load_runbook

SITUATIONS_DIR = Path(__file__).parent
ANY_NODE = 9
"""In `Situation.final_guest_nodes`, this means that the guest can run on any one node."""


class Situation(msgspec.Struct, forbid_unknown_fields=True, omit_defaults=True):
    """A test case for a runbook. Nodes are identified by number, and guests by VMID."""

    title: str
    runbook: str = ""
    """The names of the runbooks to follow, separated by spaces. The default is the table's name."""
    values: dict[str, str] = {}
    machines: int = 3
    members: int = 0
    """The number of machines that are initially in the cluster, or 0 for all."""
    conf: dict[str, str] = {}
    """Text replacements for corosync.conf."""
    guests: dict[str, int] = {}
    ha: dict[str, int] = {}
    with_ha: bool = False
    """Whether to run the HA services even though there are no HA-managed guests."""
    setup: str = ""
    """A script to run before HA starts."""
    before: str = ""
    """The script that causes the problem."""
    do: str = "type 99"
    then: str = ""
    """A script that must succeed at the end."""
    wait_s: int = 0
    """The maximum time to wait for the expected outcome. 0 means 90 seconds."""
    command_timeout_s: int = 90
    """The timeout for each command."""
    final_members: list[int] = []
    """The nodes that must be in the final ring, if they differ from the initial members."""
    final_guest_nodes: dict[str, int] = {}
    """The final node of each guest that is expected to move. 0 means that the guest is stopped."""
    allowed_downtime: list[str] = []
    """The guests that can have downtime."""
    allowed_changes: list[str] = []
    """Regular expressions for the files that can change."""
    allowed_resets: list[int] = []
    """The nodes that the watchdog can reset."""
    allow_duplicate_guests: bool = False
    """Whether guests are already running twice, which is allowed until the runbook has fixed it."""

    def list_commands(self) -> list[tuple[str, str]]:
        return [command for name in self.runbook.split() for command in load_runbook(name).list_commands()]

    def checksum(self) -> str:
        """Return a digest of the runbook's commands and the situation, to detect outdated results."""
        fields = {key: value for key, value in msgspec.to_builtins(self).items() if key != "title"}
        text = json.dumps([self.list_commands(), fields], sort_keys=True)
        return hashlib.sha256(text.encode()).hexdigest()[:12]


@cache
def load_situations() -> dict[str, Situation]:
    """Return all situations, by name."""
    by_name = {}
    for file in sorted(SITUATIONS_DIR.glob("*.toml")):
        for name, fields in tomllib.loads(file.read_text(encoding="utf-8")).items():
            by_name[name] = msgspec.convert({"runbook": name} | fields, Situation)
    return by_name


class RunbookResult(msgspec.Struct):
    """The outcome of a runbook test.

    Attributes:
        verdict: "holds", "fails", or "harms".
        checksum: The checksum of the situation at the time of the test.
        versions: The versions of the programs that were used.
        problems: The problems that were found.
    """

    verdict: str
    checksum: str
    versions: str
    problems: list[str] = []


def determine_verdict(problems: Iterable[str]) -> str:
    """Return the worst prefix among the problems ("harms", then "fails"), or "holds" if there are none."""
    return min((problem.partition(":")[0] for problem in problems), key=["harms", "fails"].index, default="holds")
