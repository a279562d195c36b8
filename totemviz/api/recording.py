"""The part of the API that reads events, which is the same for simulations and for recordings of real clusters."""

import os
import warnings
from collections.abc import Iterator
from typing import Any

import msgspec

from totemviz.api.arguments import check_event_kind
from totemviz.api.picture import Picture, draw_picture
from totemviz.errors import UserError
from totemviz.events import events as ev
from totemviz.filetypes.detection import FileType
from totemviz.model.analysis.why import explain_event
from totemviz.model.debugger.cursor import Cursor
from totemviz.model.debugger.event_search import find_last_event
from totemviz.model.narration.event_text import describe_event, is_milestone
from totemviz.model.outcomes.outcome import ChainStep, Outcome
from totemviz.model.outcomes.outcome_builder import build_outcome, list_chain, list_guarantees
from totemviz.sanitize import escape_controls
from totemviz.session.session import Session
from totemviz.sim.fault_syntax import find_nodeid
from totemviz.units import SECOND


class Event(msgspec.Struct, frozen=True):
    """Something that happened in a run or a recording. `str(event)` is its time and its text.

    Attributes:
        id: The position among all events, counted from 0.
        time_s: The time since the start.
        node: The host name of the node on which it happened, or None if it belongs to no node.
        kind: The kind of event, such as `node_fenced`.
        text: A description, as the simulator shows it.
        fields: The details, which depend on the kind.
        inferred: Whether a recording only implies the event.
    """

    id: int
    time_s: float
    node: str | None
    kind: str
    text: str
    fields: dict[str, Any]
    inferred: bool

    def __str__(self) -> str:
        return f"{self.time_s:10.3f} s  {self.text}"


class Recording:
    """The events of a cluster, with methods to list, explain, and draw them. Get one from `load`.

    A `Run` has all of these methods too. In a notebook, both display the Timeline view if something went wrong, and
    otherwise the Cluster view.
    """

    def __init__(self, session: Session) -> None:
        self._session = session

    @property
    def time_s(self) -> float:
        """The time from the start to the end of the recording, or to the point that the run has reached."""
        return self._session.now_ns / SECOND

    @property
    def nodes(self) -> tuple[str, ...]:
        """The host names of the nodes, in the order of their IDs."""
        return tuple(info.name for info in self._session.cursor.state.node_infos)

    def events(self, *kinds: str, node: int | str | None = None) -> list[Event]:
        """Return the events so far, oldest first.

        Args:
            *kinds: The kinds of events to list, such as `"node_fenced"`. By default, all notable events are listed, but
                not routine ones such as token hops.
            node: The only node whose events to list.

        Raises:
            UserError: A kind or the node doesn't exist.
        """
        for kind in kinds:
            check_event_kind(kind)
        nodeid = None if node is None else self._find_nodeid(node)
        return list(self._iter_events(kinds, nodeid))

    def why(self, event: Event | str, *, node: int | str | None = None) -> str:
        """Return the chain of causes that led to an event, as lines of text that start with the root cause.

        Args:
            event: One of the results of `events`, or a kind such as `"node_fenced"` for the latest event of that kind.
            node: The node whose latest event to explain, if `event` is a kind.

        Raises:
            UserError: There is no such event, or the kind or the node doesn't exist.
        """
        timeline = self._session.timeline
        if isinstance(event, Event):
            is_own_event = event.id < len(timeline) and timeline[event.id].time_ns / SECOND == event.time_s
            if not is_own_event:
                raise UserError("This event belongs to another run. Use an event from this run's events().")
            return "\n".join(explain_event(timeline, event.id))
        check_event_kind(event)
        if node is None:
            event_id = find_last_event(timeline, event)
        else:
            event_id = find_last_event(timeline, event, self._find_nodeid(node))
        if event_id is None:
            on_node = "" if node is None else f" on node {node}"
            raise UserError(f"This run has no {event} event{on_node}.")
        return "\n".join(explain_event(timeline, event_id))

    def chain(self) -> tuple[ChainStep, ...]:
        """Return the steps that the Timeline view shows as tiles, oldest first. A healthy cluster has none."""
        return list_chain(self._session.cursor.state, self._session.cursor_time_ns)

    def outcome(self) -> Outcome:
        """Return the worst things that the recording shows, with their likely cause."""
        return build_outcome(self._session.cursor.state, self._session.cursor_time_ns)

    def guarantees(self) -> dict[str, str]:
        """Return the status of each guarantee of the cluster at the current time.

        Returns:
            A dictionary with the keys `same_order`, `same_files`, `nothing_lost`, and `one_owner`. Each value is
            `holding`, `broken`, `pending` (a delivery or a repair can still restore it), or `unknown` (the recording
            doesn't show enough).
        """
        return list_guarantees(self._session.cursor.state)

    def picture(self, view: str = "timeline", *, columns: int = 120) -> Picture:
        """Draw a view of the simulator.

        Args:
            view: `"timeline"` for the latest incident, or `"cluster"` for the latest state of the nodes.
            columns: The width in terminal columns, from 45 to 300.

        Raises:
            UserError: The view doesn't exist, or the width is out of range.
        """
        return draw_picture(self._session, view, columns)

    def __repr__(self) -> str:
        return f"<totemviz.{type(self).__name__} of {', '.join(self.nodes)} at {self.time_s:g} s>"

    def _repr_svg_(self) -> str:
        has_incident = bool(self.chain())
        return self.picture("timeline" if has_incident else "cluster").svg

    def _find_nodeid(self, node: object) -> int:
        return find_nodeid(node, self._session.cursor.state.node_infos)

    def _iter_events(self, kinds: tuple[str, ...], nodeid: int | None) -> Iterator[Event]:
        timeline = self._session.timeline
        types = {ev.BODY_BY_KIND[kind] for kind in kinds}
        cursor = Cursor(timeline)
        for event in timeline:
            if nodeid is not None and event.node != nodeid:
                continue
            is_listed = type(event.body) in types if types else is_milestone(event)
            if is_listed:
                cursor.move_to(event.id)
                yield self._build_event_at(cursor)

    def _build_event_at(self, cursor: Cursor) -> Event:
        event = cursor.timeline[cursor.position]
        state = cursor.state
        fields = msgspec.to_builtins(event.body, builtin_types=(bytes,))
        kind = fields.pop("type")
        return Event(
            id=event.id,
            time_s=event.time_ns / SECOND,
            node=state.nodes[event.node].info.name if event.node in state.nodes else None,
            kind=kind,
            text=describe_event(event, state),
            fields=fields,
            inferred=event.inferred,
        )


def load(*paths: str | os.PathLike[str]) -> Recording:
    """Load a recording of a real cluster, as `totemviz replay` does.

    Args:
        *paths: Packet captures and logs of one cluster, or directories and archives that contain them. Add the
            cluster's corosync.conf for its names and timeouts, and its authkey to decrypt captures. The event file that
            `totemviz export --out` writes also works.

    Raises:
        UserError: The files contain no recording, or can't be understood.
        OSError: A file can't be read.
    """
    from totemviz.recording.input_files import InputOpener  # noqa: PLC0415 - simulations don't need the log parsers

    if not paths:
        raise UserError("No file was given. Pass the path of a packet capture or a log.")
    with InputOpener() as opener:
        inputs = opener.open_inputs(os.fspath(path) for path in paths)
        if inputs.primary_type in (FileType.SCENARIO, FileType.CONF):
            raise UserError(f"{paths[0]} isn't a recording. To simulate it, use totemviz.simulate.")
        session = Session(inputs.timeline)
        for warning in inputs.warnings:
            warnings.warn(escape_controls(str(warning)), stacklevel=2)
    session.cursor.move_to(len(session.timeline) - 1)
    return Recording(session)
