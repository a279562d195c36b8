"""Generation of a lesson draft from a saved run.

Interventions become tasks, and their results become checks. The author writes the text.
"""

from __future__ import annotations

from collections.abc import Iterator
from itertools import pairwise
from typing import Any

import msgspec

from totemviz.corosync.conf import CorosyncConf
from totemviz.debugger.cursor import Cursor
from totemviz.lessons.schema import Lesson, LessonStep
from totemviz.narration.event_text import describe_intervention
from totemviz.narration.formatting import format_sentence
from totemviz.session.serialize import extract_current_branch
from totemviz.sim.interventions import AnyIntervention, Intervention, PacketIntervention, WriteFile
from totemviz.sim.scenario import Scenario, convert_to_toml_table
from totemviz.sim.world import World
from totemviz.trace.events import DatagramSent, Event, Intervened, get_event_kind
from totemviz.trace.timeline import Timeline
from totemviz.units import SECOND, Duration

OUTCOME_EVENT_KINDS = (
    "node_fenced",
    "daemon_exited",
    "membership_installed",
    "quorum_changed",
    "write_finished",
    "process_blocked",
    "process_killed",
)
"""The kinds of events that can complete a generated task, in order of preference."""

DEFAULT_HINTS = {
    WriteFile: "Press {key:write} to write a file.",
    PacketIntervention: "Press {key:event.next} until the packet is sent, and then press {key:packets}.",
    Intervention: "Press {key:fault} to open the list of faults.",
}

TODO_MARKER = "…"


def generate_lesson_draft(saved: Scenario, conf: CorosyncConf, title: str) -> str:
    """Return the TOML of a lesson with one step for each user intervention in a saved run.

    The first breakpoint of the saved session becomes the goal of the last step. Scripted interventions stay in the
    lesson's scenario. Text that the author must write begins with `TODO_MARKER`.

    Args:
        saved: A saved session. Only its current branch is used.
        conf: The corosync configuration of `saved`.
        title: The title of the new lesson.

    Raises:
        ValueError: The run has no user interventions.
    """
    import tomlkit  # noqa: PLC0415

    run = extract_current_branch(saved)
    scripted = tuple(action.without_position() for action in run.interventions if action.scripted)
    actions = [action for action in run.interventions if not action.scripted]
    if not actions:
        raise ValueError("This session has no writes or faults, so there is nothing to turn into tasks.")
    timeline = _replay(saved, run, conf)
    intervention_events = (event for event in timeline if isinstance(event.body, Intervened))
    user_events = [
        event for action, event in zip(run.interventions, intervention_events, strict=False) if not action.scripted
    ]
    begin_ns = max(0, user_events[0].time_ns - SECOND // 2)
    ends = [*(event.id for event in user_events[1:]), len(timeline)]
    cursor = Cursor(timeline)
    cursor.move_to(0)
    steps = []
    for action, event, end in zip(actions, user_events, ends, strict=False):
        replayable, waits = _make_replayable(action, timeline)
        text = replayable.text
        if isinstance(action, PacketIntervention):  # The lesson waits for the packet, so it is certainly in flight.
            text = msgspec.structs.replace(replayable, sent_event=action.sent_event).text
        description = describe_intervention(msgspec.structs.replace(event, body=Intervened("", text)), cursor.state)
        steps.append(_build_step(replayable, event, description, _find_outcome(timeline, event, end)))
        steps[-1]["solution"][:0] = waits
    for step, (first, second) in zip(steps[1:], pairwise(user_events), strict=False):
        if second.time_ns - first.time_ns > SECOND // 10:
            wait = Duration((second.time_ns - first.time_ns) // 1_000_000 * 1_000_000)
            step["solution"].insert(0, {"action": "wait", "duration": str(wait)})
    if saved.session is not None and saved.session.breakpoints:
        steps[-1]["goal"] = saved.session.breakpoints[0]
    scenario = msgspec.structs.replace(run, title=title, interventions=scripted)
    document = {
        "title": title,
        "summary": f"{TODO_MARKER} the question that this lesson answers",
        "start": str(Duration(begin_ns // 1_000_000 * 1_000_000)),
        "scenario": convert_to_toml_table(scenario),
        "steps": steps,
    }
    return tomlkit.dumps(document)


def _replay(saved: Scenario, run: Scenario, conf: CorosyncConf) -> Timeline:
    """Replay a run up to the time at which it was saved, and return its timeline."""
    session = saved.session
    branch = next((branch for branch in session.branches if branch.name == session.current), None) if session else None
    world = World(run, conf)
    world.run_until(int(branch.until) if branch is not None else int(run.stop_after))
    return world.timeline


def _make_replayable(action: AnyIntervention, timeline: Timeline) -> tuple[AnyIntervention, list[dict[str, str]]]:
    """Return an intervention that works in any run, and the wait actions that must precede it.

    Event IDs differ between runs, so a packet is identified by its kind and sender instead.
    """
    if not isinstance(action, PacketIntervention) or not action.sent_event:
        return action, []
    sent = timeline[action.sent_event] if action.sent_event < len(timeline) else None
    # The run was saved by another version, in which this event was a packet.
    if sent is None or not isinstance(sent.body, DatagramSent):
        kind, goal = action.kind or "mcast", f"happened({action.kind or 'mcast'})"
    else:
        kind, goal = sent.body.kind, f"happened({sent.body.kind}, {sent.node})"
    return msgspec.structs.replace(action, sent_event=0, kind=kind), [
        {"action": "wait", "duration": "10s", "goal": goal}
    ]


def _find_outcome(timeline: Timeline, intervention: Event, end: int) -> Event | None:
    """Return the most significant event between an intervention and the event ID `end`, or None."""
    # Skip writes by services, which have negative IDs.
    after = [event for event in timeline[intervention.id + 1 : end] if getattr(event.body, "write", 1) > 0]
    is_write = isinstance(intervention.body, Intervened) and intervention.body.action == "write"
    kinds = ("write_finished",) if is_write else OUTCOME_EVENT_KINDS
    return next((event for kind in kinds for event in after if get_event_kind(event.body) == kind), None)


def _build_step(action: AnyIntervention, event: Event, description: str, outcome: Event | None) -> dict[str, Any]:
    solution = {
        key: value for key, value in convert_to_toml_table(action).items() if key not in Intervention.__struct_fields__
    }
    hint = next(hint for kind, hint in DEFAULT_HINTS.items() if isinstance(action, kind))
    # The text identifies the affected nodes.
    where = {"action": solution["action"]} if event.node else {"text": action.text}
    checks: list[dict[str, Any]] = [
        {"event": "intervened", **_make_node_filter(event), "where": where, "name": "intervention"}
    ]
    if outcome is not None:
        checks.append({"event": get_event_kind(outcome.body), **_make_node_filter(outcome), "after": "intervention"})
        if hasattr(outcome.body, "write"):
            checks[-1]["where"] = {"write": {"at_least": 1}}
    return {
        "title": TODO_MARKER,
        "text": f"{TODO_MARKER} the background for this task",
        "task": format_sentence(description),
        "hints": [hint],
        "solution": [solution],
        "why": f"{TODO_MARKER} what happened, and why",
        "check": checks,
    }


def _make_node_filter(event: Event) -> dict[str, int]:
    return {"node": event.node} if event.node else {}


def find_todo_placeholders(lesson: Lesson) -> Iterator[str]:
    """Yield an error message for each title, summary, or step text that still starts with `TODO_MARKER`.

    `generate_lesson_draft` puts that marker where the author must write text. The `title`, `text`, `task`, and `why` of
    each step are checked.
    """
    sections: list[tuple[str, Lesson | LessonStep, tuple[str, ...]]] = [("", lesson, ("title", "summary"))]
    sections += [
        (f"step {number}: ", step, ("title", "text", "task", "why")) for number, step in enumerate(lesson.steps, 1)
    ]
    for prefix, section, names in sections:
        for name in names:
            if (text := getattr(section, name)).startswith(TODO_MARKER):
                yield f"{prefix}The field {name} is not written yet ({text})."
