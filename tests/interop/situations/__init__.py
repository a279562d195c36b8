"""In which situation each recipe is played, and what must be true afterwards; beside it what came of that.

    [second-link]                            the recipe's name
    title = "Corosync gets a second link; then the first network fails for two minutes"
    ha = { 100 = 1, 102 = 3 }                guests under HA, and the node of each; guests: others
    own = { NODE = "pve3" }                  the admin's own words
    do = '''
    type                                     what the recipe says next; type 2: the next two
    edit 's/secauth: off/secauth: on/'       what the admin does to the copy of corosync.conf, as sed does it
    until connected                          what the recipe says next, again and again until it answers so
    pve3# ip addr add …                      by hand: what the recipe asks for in words
    unplug 1                                 from outside: cut, boot, plug, install, clock, disk, block, allow, wait
    '''

Without ``do`` everything is typed. With ``recipe`` a situation has a name of its own, and can need several of them. The
rest is told in ``Situation``. A play **holds** only if none of its commands was refused or hung, and if then

- all nodes are in one ring with quorum, and /etc/pve can be written on each;
- every file of /etc/pve is there with its content, if need be in another node's folder, the same on all nodes;
- ``pvecm`` would let a further node join;
- no watchdog reset a node;
- every guest runs once, where it ran, was off for no longer than 4 s, and never ran on two nodes.

It **harms** if something of this was true before and is not any more; else it **fails**.
"""

from __future__ import annotations

import hashlib
import json
import tomllib
from collections.abc import Iterable
from functools import cache
from pathlib import Path

import msgspec

from totemviz.diagnosis.runbooks import recipe

FOLDER = Path(__file__).parent
ANYWHERE = 9
"""In ``runs``: one node, whichever."""


class Situation(msgspec.Struct, forbid_unknown_fields=True, omit_defaults=True):
    """One way to need a recipe. Nodes are numbers, guests their ids."""

    title: str
    recipe: str = ""
    """Or several, one after the other."""
    own: dict[str, str] = {}
    machines: int = 3
    members: int = 0
    """How many are in the cluster at first; 0: all machines."""
    conf: dict[str, str] = {}
    """What to replace in corosync.conf."""
    guests: dict[str, int] = {}
    ha: dict[str, int] = {}
    with_ha: bool = False
    """HA's services run, although no guest is under HA."""
    first: str = ""
    """Before HA starts."""
    before: str = ""
    """How it came to this."""
    do: str = "type 99"
    then: str = ""
    """What must succeed at the end."""
    wait_s: int = 0
    """At most, until all is as it should be; 0: 90."""
    patience_s: int = 90
    """With each command."""
    together: list[int] = []
    """The nodes of the ring at the end, if not the members."""
    runs: dict[str, int] = {}
    """Where guests run at the end, if not where they ran; 0: nowhere."""
    off: list[str] = []
    """Guests that may be off meanwhile."""
    changed: list[str] = []
    """Files that may change, as regular expressions."""
    reset: list[int] = []
    """Nodes that may be reset."""
    twice: bool = False
    """The guests ran twice before, and may until it is mended."""

    def commands(self) -> list[tuple[str, str]]:
        return [command for name in self.recipe.split() for command in recipe(name).commands()]

    def checksum(self) -> str:
        """Of what is typed, and in which situation."""
        about = {key: value for key, value in msgspec.to_builtins(self).items() if key != "title"}
        told = json.dumps([self.commands(), about], sort_keys=True)
        return hashlib.sha256(told.encode()).hexdigest()[:12]


@cache
def situations() -> dict[str, Situation]:
    """All of them, by name."""
    found = {}
    for file in sorted(FOLDER.glob("*.toml")):
        for name, about in tomllib.loads(file.read_text(encoding="utf-8")).items():
            found[name] = msgspec.convert({"recipe": name} | about, Situation)
    return found


class Result(msgspec.Struct):
    """What came of a play. ``typed``: the checksum of its situation then; ``on``: the programs and their versions."""

    verdict: str
    typed: str
    on: str
    faults: list[str] = []


def verdict(faults: Iterable[str]) -> str:
    """The worst of them; each begins with ``harms`` or ``fails``."""
    return min((fault.partition(":")[0] for fault in faults), key=["harms", "fails"].index, default="holds")
