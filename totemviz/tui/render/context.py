"""What every panel is given to draw: one moment of a session."""

from __future__ import annotations

from collections.abc import Callable

import msgspec

from totemviz.session.session import Session
from totemviz.state.cluster import ClusterView
from totemviz.state.node import NodeView
from totemviz.trace.events import Event
from totemviz.trace.timeline import Timeline
from totemviz.tui.render.glyphs import with_letters


class Moment(msgspec.Struct, frozen=True):
    """The cursor's view, and what the person in front of it has chosen.

    ``now_ns`` is the clock on screen: the time of the last event, or later while the run plays through a pause.
    ``marked``: the nodes that the key for a partition would split off.
    ``speed``: virtual seconds a second; ``is_late``: this machine cannot keep it up.
    ``plain``: a first lesson, in which only words stand that it has explained.
    ``few``: of ``states`` and ``visit`` those of which a lesson shows the nodes, or the stages, with few figures.
    ``lecture``: nothing but the ring and its messages, large: no guests, no disks.
    ``secret``: a lesson asks what has happened, so nothing but the logs may tell.
    ``taught``: a lesson leads: enter goes on with it, and it has no branches.
    ``keep``: what somebody has filtered for. ``picked``: the event that somebody went to, -1 if none.
    ``quiet``: the cursor got here by a jump or by playing, so nothing is to be lit as changed.
    """

    session: Session
    now_ns: int
    chosen: int = 0
    marked: frozenset[int] = frozenset()
    playing: bool = False
    speed: float = 1.0
    is_late: bool = False
    quiet: bool = False
    notice: str = ""
    plain: bool = False
    few: frozenset[str] = frozenset()
    lecture: bool = False
    secret: bool = False
    taught: bool = False
    keep: Callable[[Event], bool] | None = None
    picked: int = -1

    @property
    def view(self) -> ClusterView:
        """The cluster at the cursor."""
        return self.session.cursor.view

    @property
    def timeline(self) -> Timeline:
        return self.session.timeline

    @property
    def position(self) -> int:
        """Id of the event at the cursor, -1 before the first."""
        return self.session.cursor.position

    @property
    def nodes(self) -> list[NodeView]:
        """All nodes by ascending node id."""
        return [node for _, node in sorted(self.view.nodes.items())]

    @property
    def branch(self) -> str:
        """Name of the branch on screen with the letters of nodes; empty where there is only one."""
        branch = self.session.branch
        return with_letters(branch.name, self.nodes) if branch is not None and len(self.session.branches) > 1 else ""

    @property
    def recorded(self) -> bool:
        """Whether this is a recording, so that some things are unknown."""
        return self.view.run is not None and self.view.run.world == "recorded"


def shown_node(chosen: int, view: ClusterView) -> int:
    """The node that the page is about; 0 if none is known."""
    return chosen or view.token.node or min(view.nodes, default=0)
