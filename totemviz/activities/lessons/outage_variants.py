"""Lesson variants, each of which hides a different incident for the learner to diagnose.

All variants of a lesson share its steps. In the questions about the cause and the fix, the correct choice comes from
the selected variant, and the wrong choices come from the variants in its `beside` list. The affected node also
varies (see `LessonVariant.remap_nodes`).
"""

import re
from collections.abc import Sequence
from typing import Any, Literal

import msgspec

from totemviz.activities.event_patterns import EventMatcher, EventPattern
from totemviz.activities.lessons.repairs import Repair
from totemviz.events.actions import describe_past_action
from totemviz.events.events import Event, Intervened
from totemviz.events.status import State
from totemviz.events.timeline import Timeline
from totemviz.model.analysis.history import History
from totemviz.model.analysis.why import Topic, explain, find_topic
from totemviz.model.debugger.cursor import Cursor
from totemviz.model.narration.clauses import Phraser
from totemviz.model.narration.formatting import format_sentence, format_wall_time
from totemviz.sim.interventions import AnyIntervention
from totemviz.units import SECOND, Duration

type AnswerTopic = Literal["", "cause", "fix"]
"""The topic of a question about a variant, or "" if the question's choices don't depend on the variant."""

STARTUP_NS = 10 * SECOND
"""The time that the nodes take to start. Earlier log lines are irrelevant to the incident."""

_NODE_FIELDS = ("node", "nodes", "source", "target", "local_disks")
_NODE_ID_IN_NAME = re.compile(r"(?<=\bpve)[1-9]\b|(?<=\b1)[1-9](?=0\b)")
"""Matches the node ID in a node name or guest ID, such as the 3 in `pve3` and `vm:130`."""


class VariantAnswer(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """A quiz answer that is correct for one variant (one of the outages that a lesson can present).

    Attributes:
        text: The label of the choice.
        unless: The feedback for a learner who picks this answer in another variant, where it is wrong.
    """

    text: str
    unless: str


class LessonVariant(msgspec.Struct, frozen=True, forbid_unknown_fields=True, omit_defaults=True, kw_only=True):
    """An incident that the learner must diagnose, with its cause and its fix.

    Attributes:
        name: The identifier by which other variants refer to this one.
        beside: The names of the other variants whose answers are offered as wrong choices.
        call: The problem report that the learner receives.
        cause: The answer to the question about the cause.
        clue: The deciding evidence, which follows the feedback for each wrong cause, or "".
        fix: The answer to the question about the fix.
        asks_fix: Whether the learner has to choose the fix. If false, the lesson simply states the fix.
        because: The reason why the fix works.
        why: The explanation of the outage.
        interventions: The faults that cause the outage.
        node_count: The number of nodes in the cluster.
        end: The events that are the outcomes of the incident, in order, each given as an `EventPattern` (an event kind
            and the values of its fields). Their causal chains explain the incident.
        start: The virtual time of the problem report, or 0 for the lesson's start time.
        local_disks: The IDs of the nodes whose guests have their disks on local storage.
        prevented_by: The repairs that reduce the damage. If there are any, the learner can try every repair.
        as_hardware_faults: The same faults as failures of a switch or a port, which affect a second link and a QDevice
            correctly. They replace `interventions` when a repair is tried. If this is empty, nothing is replaced.
    """

    name: str
    beside: tuple[str, ...]
    call: str
    cause: VariantAnswer
    clue: str = ""
    fix: VariantAnswer
    asks_fix: bool = True
    because: str
    why: str
    end: tuple[EventPattern, ...]
    interventions: tuple[AnyIntervention, ...]
    start: Duration = Duration(0)
    node_count: int = 3
    local_disks: tuple[int, ...] = ()
    prevented_by: tuple[Repair, ...] = ()
    as_hardware_faults: tuple[AnyIntervention, ...] = ()

    def get_answer(self, topic: AnswerTopic) -> VariantAnswer:
        """Return this variant's correct quiz answer: `fix` if the topic is "fix", and `cause` otherwise."""
        return self.fix if topic == "fix" else self.cause

    def find_intervention_events(self, timeline: Timeline) -> list[Event]:
        """Return the intervention events in a timeline."""
        return [event for event in timeline if isinstance(event.body, Intervened)]

    def render_text(self, text: str, timeline: Timeline) -> str:
        """Replace the `{variant:NAME}` placeholders in lesson text with the text of this variant.

        NAME is `call`, `why`, `fix`, `because`, or `chain`. The chain is built from the events in `timeline`.
        """
        texts = {"call": self.call, "why": self.why, "fix": self.fix.text, "because": self.because}
        if "{variant:chain}" in text:
            texts["chain"] = self.format_causal_chain(timeline)
        for name, replacement in texts.items():
            text = text.replace(f"{{variant:{name}}}", replacement)
        return text

    def format_causal_chain(self, timeline: Timeline) -> str:
        """Return a bullet list of the faults and major events that led to this variant's outage, one per line.

        `timeline` is a run of this variant. Each line has the form `- HH:MM:SS sentence`. The list covers only the
        outcomes in `end` that have already occurred, and is "" if none has.
        """
        history = History(timeline)
        history.update()
        cursor = Cursor(timeline)
        cursor.move_to(0)
        name_nodes = Phraser(history.names, history.end_ns).name_nodes
        lines_by_event_id = {}
        for topic in self._list_topics(history):
            for reason in explain(history, cursor, topic):
                is_major = reason.tile is not None or reason.event is topic  # The Timeline view shows tiles.
                # This countdown begins before it is reported, so its duration wouldn't match the times in the list.
                is_countdown = reason.tile is not None and reason.tile.span.state is State.WATCHDOG_OVERDUE
                if reason.event is not None and is_major and not is_countdown:
                    time = format_wall_time(cursor.state, reason.event.time_ns)[: len("HH:MM:SS")]
                    body = reason.event.body
                    text = describe_past_action(body, name_nodes) if isinstance(body, Intervened) else reason.text
                    sentence = format_sentence(text, history.names.values())
                    lines_by_event_id[reason.event.id] = f"- {time} {sentence}"
        return "\n".join(lines_by_event_id[event_id] for event_id in sorted(lines_by_event_id))

    def _list_topics(self, history: History) -> list[Topic]:
        """Return the outcomes that have occurred, and the interventions before them."""
        interventions = self.find_intervention_events(history.timeline)
        if not interventions:
            return []
        remaining = history.timeline.iter_range(interventions[0].id, len(history.timeline))
        outcomes: list[Event] = []
        for pattern in self.end:
            # Each search continues after the previous match, because `remaining` is an iterator.
            event = next(filter(EventMatcher(pattern).matches, remaining), None)
            if event is not None:
                outcomes.append(event)
        if not outcomes:
            return []
        causes = [event for event in interventions if event.id < outcomes[-1].id]
        return [find_topic(history, event) for event in (*causes, *outcomes)]

    def remap_nodes(self, order: Sequence[int]) -> LessonVariant:
        """Return a copy in which the nodes have other IDs, including in node names and guest IDs in the text.

        Args:
            order: A permutation of the node IDs, in which item N - 1 is the new ID of node N. For example, (1, 3, 2)
                swaps pve2 and pve3, and VM 120 and VM 130.
        """

        def remap_nodeid(nodeid: int) -> int:
            is_cluster_node = 1 <= nodeid <= len(order)
            return order[nodeid - 1] if is_cluster_node else nodeid

        def remap_text(text: str) -> str:
            return _NODE_ID_IN_NAME.sub(lambda match: str(remap_nodeid(int(match[0]))), text)

        def remap(value: Any, field_name: str = "") -> Any:
            if isinstance(value, msgspec.Struct):
                fields = {name: remap(getattr(value, name), name) for name in value.__struct_fields__}
                return msgspec.structs.replace(value, **fields)
            if type(value) is tuple:
                return tuple(remap(item, field_name) for item in value)
            if type(value) is str:  # `isinstance` would also match string enums.
                return remap_text(value)
            if field_name == "vmid":
                return int(remap_text(str(value)))
            if field_name in _NODE_FIELDS and isinstance(value, int):
                return remap_nodeid(value)
            return value

        remapped: LessonVariant = remap(self)
        return remapped
