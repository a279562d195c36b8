"""What all interventions have in common: the moment they take effect, and what each says of itself."""

from __future__ import annotations

import tomllib
from pathlib import Path
from typing import TYPE_CHECKING, ClassVar, Self, TypeAlias

import msgspec

from totemviz.corosync.conf import CorosyncConf
from totemviz.narration.templates import render_template
from totemviz.sim.limits import beyond
from totemviz.state.cluster import ClusterView
from totemviz.units import Duration

if TYPE_CHECKING:
    from totemviz.sim.world import World

_TEXTS = tomllib.loads(Path(__file__).with_name("texts.toml").read_text(encoding="utf-8"))

Problem: TypeAlias = tuple[str, str] | None
"""The field at fault, what is wrong with it and how to mend it; None if nothing is."""


def unknown_node(nodeid: int | str, conf: CorosyncConf) -> str:
    """Why there is no node of this id; empty if there is one."""
    known = [str(node.nodeid) for node in conf.nodes]
    return "" if str(nodeid) in known else f"there is no node {nodeid}; the cluster has {', '.join(known)}"


class Intervention(
    msgspec.Struct, frozen=True, kw_only=True, forbid_unknown_fields=True, omit_defaults=True, tag_field="action"
):
    """Base of all interventions.

    One that was carried out has its exact place: after the event ``after_event`` and after ``after_step`` steps of the
    scheduler (many write no event). With -1 only the time counts. No undo takes back what is part of a ``story``;
    one takes back all that was done ``together`` with the one before.
    """

    zero_is_every: ClassVar[bool] = False
    """Whether node 0 stands for every node."""

    zero_is_device: ClassVar[bool] = False
    """Whether node 0 stands for the quorum device, if there is one."""

    processes: ClassVar[tuple[str, ...]] = ()
    """What the field ``process`` can name."""

    at: Duration = Duration(0)
    after_event: int = -1
    after_step: int = -1
    story: bool = False
    together: bool = False

    def loosened(self) -> Self:
        """The same at the same time, wherever that is in another run."""
        return msgspec.structs.replace(self, after_event=-1, after_step=-1)

    @property
    def text(self) -> str:
        """What it does."""
        return render_template(_TEXTS[str(self.__struct_config__.tag)], self, ClusterView())

    def do(self, world: World, event: int) -> None:
        """Carry it out; ``event`` is the id of its ``Intervened``, the cause of all that follows."""
        raise NotImplementedError

    def problem(self, conf: CorosyncConf) -> Problem:
        """What makes it impossible in this cluster, besides what ``check`` asks of every intervention."""
        return None

    def needless(self, world: World) -> str:
        """Why it would change nothing at this moment, one line with the mend; empty if it would."""
        return ""

    def conf_after(self, conf: CorosyncConf) -> CorosyncConf:
        """The cluster that a later intervention finds, as far as this one changes it at once."""
        return conf

    def check(self, conf: CorosyncConf) -> Problem:
        """What makes it impossible in this cluster; None if it can be done."""
        if found := beyond(self):
            return found[0][0], found[1]
        for field in ("node", "nodes", "source", "target"):
            value = getattr(self, field, ())
            zero_means = self.zero_is_every or (self.zero_is_device and conf.quorum.device is not None)
            for nodeid in value if isinstance(value, tuple) else (value,):
                if not (zero_means and nodeid == 0) and (unknown := unknown_node(nodeid, conf)):
                    return field, unknown
        process = getattr(self, "process", "")
        if process and process not in self.processes:
            return "process", f"unknown process {process!r}; use {' or '.join(self.processes)}"
        return self.problem(conf)
