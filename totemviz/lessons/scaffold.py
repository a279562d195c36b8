"""A lesson drafted from a run: what was done becomes tasks, what came of it checks; the words are left to write."""

from __future__ import annotations

from collections.abc import Iterator
from itertools import pairwise
from typing import Any

import msgspec

from totemviz.corosync.conf import CorosyncConf
from totemviz.debugger.cursor import Cursor
from totemviz.lessons.schema import Lesson, Step
from totemviz.narration.event_text import deed_words
from totemviz.narration.formatting import as_sentence
from totemviz.session.serialize import current_run
from totemviz.sim.interventions import AnyIntervention, Intervention, Tamper, Write
from totemviz.sim.scenario import Scenario, as_toml
from totemviz.sim.world import World
from totemviz.trace.events import DatagramSent, Event, Intervened, kind_of
from totemviz.trace.timeline import Timeline
from totemviz.units import SECOND, Duration

DECISIVE = (
    "node_fenced",
    "daemon_exited",
    "membership_installed",
    "quorum_changed",
    "write_finished",
    "process_blocked",
    "process_killed",
)
"""What a task may end in, the most telling first."""

HINTS = {
    Write: "{key:write} writes a file.",
    Tamper: "{key:event.next} steps on until it is sent; {key:flights} has what can be done to it then.",
    Intervention: "{key:fault} has everything that can be done to a node.",
}

WRITE_ME = "…"


def draft(saved: Scenario, conf: CorosyncConf, title: str) -> str:
    """The TOML of a lesson that leads through a saved run: a step for each thing that was done there.

    A stop of the session becomes the goal of the last one. What belonged to a story stays in the scenario. Raises
    ValueError if nothing was done.
    """
    import tomlkit  # noqa: PLC0415

    run = current_run(saved)
    given = tuple(action.loosened() for action in run.interventions if action.story)
    actions = [action for action in run.interventions if not action.story]
    if not actions:
        raise ValueError("nothing was done in it; a lesson needs something to do")
    timeline = _played(saved, run, conf)
    told = (event for event in timeline if isinstance(event.body, Intervened))
    done = [event for action, event in zip(run.interventions, told, strict=False) if not action.story]
    begin_ns = max(0, done[0].time_ns - SECOND // 2)
    ends = [*(event.id for event in done[1:]), len(timeline)]
    cursor = Cursor(timeline)
    cursor.move_to(0)
    steps = []
    for action, event, end in zip(actions, done, ends, strict=False):
        again, waits = _to_do_again(action, timeline)
        words = deed_words(msgspec.structs.replace(event, body=Intervened("", again.text)), cursor.view)
        steps.append(_step(again, event, words, _effect(timeline, event, end)))
        steps[-1]["solution"][:0] = waits
    for before, (first, second) in zip(steps[1:], pairwise(done), strict=False):
        if second.time_ns - first.time_ns > SECOND // 10:
            wait = Duration((second.time_ns - first.time_ns) // 1_000_000 * 1_000_000)
            before["solution"].insert(0, {"action": "wait", "duration": str(wait)})
    if saved.session is not None and saved.session.stops:
        steps[-1]["goal"] = saved.session.stops[0]
    plain = msgspec.structs.replace(run, title=title, interventions=given)
    document = {
        "title": title,
        "summary": f"{WRITE_ME} the question it answers",
        "start": str(Duration(begin_ns // 1_000_000 * 1_000_000)),
        "scenario": as_toml(plain),
        "steps": steps,
    }
    return tomlkit.dumps(document)


def _played(saved: Scenario, run: Scenario, conf: CorosyncConf) -> Timeline:
    """The run again, as far as it had come."""
    kept = saved.session
    branch = next((branch for branch in kept.branches if branch.name == kept.current), None) if kept else None
    world = World(run, conf)
    world.run_until(int(branch.until) if branch is not None else int(run.stop_after))
    return world.timeline


def _to_do_again(action: AnyIntervention, timeline: Timeline) -> tuple[AnyIntervention, list[dict[str, str]]]:
    """The deed as it can be done in any run, and what must be waited for.

    The number of a datagram is another one each time: what kind it is, and who sends it, says enough.
    """
    if not isinstance(action, Tamper) or not action.sent:
        return action, []
    sent = timeline[action.sent] if action.sent < len(timeline) else None
    if sent is None or not isinstance(sent.body, DatagramSent):  # saved by another version, in whose run it was one
        kind, goal = action.kind or "mcast", f"happened({action.kind or 'mcast'})"
    else:
        kind, goal = sent.body.kind, f"happened({sent.body.kind}, {sent.node})"
    return msgspec.structs.replace(action, sent=0, kind=kind), [{"action": "wait", "duration": "10s", "goal": goal}]


def _effect(timeline: Timeline, deed: Event, end: int) -> Event | None:
    """What came of a deed before the next one: a save is done; else the most telling event."""
    after = [event for event in timeline[deed.id + 1 : end] if getattr(event.body, "write", 1) > 0]  # not of services
    saves = isinstance(deed.body, Intervened) and deed.body.action == "write"
    kinds = ("write_finished",) if saves else DECISIVE
    return next((event for kind in kinds for event in after if kind_of(event.body) == kind), None)


def _step(action: AnyIntervention, deed: Event, told: str, effect: Event | None) -> dict[str, Any]:
    act = {key: value for key, value in as_toml(action).items() if key not in Intervention.__struct_fields__}
    hint = next(hint for kind, hint in HINTS.items() if isinstance(action, kind))
    where = {"action": act["action"]} if deed.node else {"text": action.text}  # which says whom it was done to
    checks: list[dict[str, Any]] = [{"event": "intervened", **_of(deed), "where": where, "name": "deed"}]
    if effect is not None:
        checks.append({"event": kind_of(effect.body), **_of(effect), "after": "deed"})
        if hasattr(effect.body, "write"):
            checks[-1]["where"] = {"write": {"at_least": 1}}
    return {
        "title": WRITE_ME,
        "text": f"{WRITE_ME} why somebody would do this",
        "task": as_sentence(told),
        "hints": [hint],
        "solution": [act],
        "why": f"{WRITE_ME} what was to be seen, and why",
        "check": checks,
    }


def _of(event: Event) -> dict[str, int]:
    return {"node": event.node} if event.node else {}


def unwritten(lesson: Lesson) -> Iterator[str]:
    """A line for each text that still begins as it was drafted."""
    places: list[tuple[str, Lesson | Step, tuple[str, ...]]] = [("", lesson, ("title", "summary"))]
    places += [
        (f"step {number}: ", step, ("title", "text", "task", "why")) for number, step in enumerate(lesson.steps, 1)
    ]
    for at, part, names in places:
        for name in names:
            if (text := getattr(part, name)).startswith(WRITE_ME):
                yield f"{at}its {name} is not written yet ({text})"
