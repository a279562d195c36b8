"""Steps through a run as a user does, and checks what the steps promise."""

import re
from collections.abc import Iterator, Sequence
from itertools import islice, pairwise
from typing import NamedTuple

from tests.stories.statements import PLACEHOLDER
from totemviz.api.scenario_builder import ClusterOptions, build_scenario
from totemviz.events.status import Part, State
from totemviz.jobs import run_job
from totemviz.model.narration.clauses import Phraser
from totemviz.model.narration.formatting import format_clock
from totemviz.model.spans.periods import is_part_of, list_periods
from totemviz.model.spans.spans import Span
from totemviz.model.state.handlers.experiment_event_handlers import list_ended_experiments
from totemviz.model.state.queries.settling import find_next_check_ns
from totemviz.model.steps.cascade import Cascade
from totemviz.model.steps.layers import PICTURE_LAYERS, Picture
from totemviz.model.steps.step import Moment, Step, StepKind
from totemviz.sentinels import FOREVER_NS
from totemviz.session.actions import apply_actions_job, show_actions
from totemviz.session.simulation import Simulation
from totemviz.session.stepper import MoveResult, Stepper
from totemviz.sim.interventions import Intervention
from totemviz.units import MS
from totemviz.views.cluster.highlight import MARKER
from totemviz.views.cluster.queries.trail import Crumb
from totemviz.views.cluster.scene import ClusterScene
from totemviz.views.cluster.scene_builder import build_scene
from totemviz.views.cluster.scene_renderer import draw_scene
from totemviz.views.drawing.context import RenderContext

VIEW_SIZES = ((80, 19), (120, 33))
LESSON_VIEW_SIZE = (80, 13)
MAX_UNDATED_NS = 500 * MS

MAX_STEPS = 60


class ShownWrite(NamedTuple):
    """The write that a step is about."""

    id: int
    node: int
    path: str

    def is_repeated_by(self, other: ShownWrite | None) -> bool:
        return other is not None and other.id != self.id and (other.node, other.path) == (self.node, self.path)


class Frame(NamedTuple):
    """What the user sees. The pictures are plain text, so a difference in color doesn't count."""

    moment: Moment
    step: Step | None
    headline: list[str]
    highlighted: list[int]
    pictures: list[str]
    trail: Sequence[Crumb]
    write: ShownWrite | None


def shows_direct_cause(trail: Sequence[Crumb], picture: str) -> bool:
    if len(trail) < 2:
        return True
    wordings = filter(None, (trail[-2].text, trail[-2].short_text))
    return any(re.search(f"{re.escape(wording)} [→+]", picture) for wording in wordings)


def _draw(scene: ClusterScene, size: tuple[int, int]) -> str:
    return "\n".join(map("".join, draw_scene(scene, *size)._characters))


def _find_write(stepper: Stepper) -> ShownWrite | None:
    if stepper.step is None or stepper.step.kind is not StepKind.WRITE:
        return None
    state = stepper.session.cursor.state
    write = state.writes[state.write_step.write]
    return ShownWrite(state.write_step.write, write.node, write.path)


def look(stepper: Stepper) -> Frame:
    """Return what the user sees at the cursor, and check it against the state of the cluster."""
    session = stepper.session
    step = stepper.step
    scene = build_scene(RenderContext(session, session.cursor_time_ns, latest_step=step), stepper.layers)
    pictures = [_draw(scene, size) for size in VIEW_SIZES]
    highlighted = sorted(nodeid for nodeid, node in scene.nodes.items() if node.highlight)
    frame = Frame(session.moment, step, stepper.headline, highlighted, pictures, scene.trail, _find_write(stepper))
    assert frame.headline and not any(map(PLACEHOLDER.search, frame.headline)), frame.headline
    main = frame.headline[0].replace("(inferred), and", "and")  # A recording's outcome can have two inferred facts.
    assert main.count("(") <= 1 and not re.search(r"\([^)]*;", main), frame.headline
    assert all((MARKER.strip() in picture) == bool(step and step.spans) for picture in pictures), frame.headline
    if step is not None and step.spans and step.kind is not StepKind.ACTION:
        _check_change(stepper, frame, step)
        for picture in *pictures, _draw(scene, LESSON_VIEW_SIZE):
            assert shows_direct_cause(scene.trail, picture), picture
    return frame


def _check_change(stepper: Stepper, frame: Frame, step: Step) -> None:
    """Check that a step states a true fact with its true time, for exactly the highlighted nodes."""
    state = stepper.session.cursor.state
    sentence = frame.headline[0]
    is_end = step.kind is StepKind.ENDS
    for span in step.spans:
        if is_end or span.end_ns is None:
            assert (state.spans.get_state(*span.key) is span.state) != is_end, sentence
    if nodeids := sorted({span.node for span in step.spans} - {0}):
        masters = [nodeid for nodeid, node in state.nodes.items() if node.crm_state == "master"]
        if step.spans[0].state is State.AWAITING_LOCK and masters and not is_end:
            assert frame.highlighted == [max(masters, key=lambda nodeid: state.nodes[nodeid].crm_since_ns)], sentence
        else:
            assert frame.highlighted == nodeids, sentence
        row = step.spans[0].row
        if row.text_for_all and row.text_for_all.lower() in sentence.lower():
            assert nodeids == sorted(state.nodes), sentence
        elif "{who}" in (row.end_text if is_end else row.text):
            who = Phraser.with_labels(state, step.moment.time_ns).name_nodes(nodeids)
            assert re.search(rf"\b{re.escape(who)}\b", sentence, re.IGNORECASE), sentence
    if counts := re.search(r"(\d+) of (\d+) votes\D+(\d+)", " ".join(frame.headline)):
        nodes = (state.nodes[nodeid] for nodeid in nodeids)
        assert tuple(map(int, counts.groups())) in {(node.votes, node.expected_votes, node.quorum) for node in nodes}
    first_ns = min(span.end_ns if is_end else span.start_ns for span in step.spans)
    if step.moment.time_ns - first_ns > MAX_UNDATED_NS and state.has_times:
        assert format_clock(state, first_ns) in sentence


def check_order(frames: Sequence[Frame]) -> None:
    """Check that no step repeats the previous headline, and that no step shows an action's effect before the action.

    If the user has saved the same file twice on one node, each of the two writes has its own steps.
    """
    for before, after in pairwise(frames):
        if before.step is None or after.step is None or before.step.kind in (StepKind.ACTION, StepKind.QUEUED):
            continue  # The user can repeat an action.
        # If the user sends a message from the token's holder, the cursor stays at the same stage.
        is_held = after.step.kind is StepKind.VISIT and before.moment.time_ns == after.moment.time_ns
        is_saved_again = before.write is not None and before.write.is_repeated_by(after.write)
        assert is_held or is_saved_again or before.headline[0] != after.headline[0], after.headline
        if after.step.kind is StepKind.ACTION:
            assert before.moment.event_id < after.step.spans[0].id, before.headline


class Tour:
    """The frames that a user has seen in one picture, beginning with the current one."""

    def __init__(self, stepper: Stepper) -> None:
        self.stepper = stepper
        self.session = stepper.session
        self.frames = [look(stepper)]

    @property
    def steps(self) -> list[Step]:
        return [frame.step for frame in self.frames[1:] if frame.step is not None]

    def act(self, intervention: Intervention) -> None:
        assert isinstance(self.session, Simulation)
        show_actions(self.stepper, run_job(apply_actions_job(self.session, [intervention])))
        self.frames.append(look(self.stepper))

    def forward(self) -> MoveResult:
        result = self.stepper.forward()
        if self.session.moment != self.frames[-1].moment:
            self.frames.append(look(self.stepper))
        return result

    def back(self) -> None:
        assert self.stepper.back()
        self.frames = [frame for frame in self.frames if frame.moment < self.session.moment]
        self.frames.append(look(self.stepper))

    def finish(self, max_presses: int) -> None:
        """Step to the outcome."""
        for _ in range(max_presses):
            if self.forward() is not MoveResult.STEP:
                break
        assert self.stepper.is_at_outcome, "\n".join(frame.headline[0] for frame in self.frames)
        check_order(self.frames)

    def skip_to_outcome(self) -> None:
        """Simulate until the next experiment has ended, and show its outcome. This is much faster than stepping."""
        session = self.session
        count = len(session.cursor.state.ended_experiments)
        while len(ended := list_ended_experiments(session.cursor.state, session.cursor_time_ns)) == count:
            session.world.run_until(find_next_check_ns(session.world.now_ns))
            session.seek_to_simulated_end()
        session.seek(ended[count].end_id, ended[count].end_ns)
        assert self.stepper.is_at_outcome
        self.frames.append(look(self.stepper))

    def check_way_back(self) -> None:
        """Check that each step has changed the picture, and that the other arrow key retraces all steps."""
        frames = [frame for frame in self.frames if frame.step is not None]
        for before, after in pairwise(frames):
            if after.step.kind is not StepKind.OUTCOME:
                assert set(before.pictures).isdisjoint(after.pictures), after.headline
        self.session.show(frames[-1].step)
        for frame in frames[-2::-1]:
            assert self.stepper.back()
            assert look(self.stepper) == frame

    def check_cascade(self) -> None:
        """Check the cascade steps up to the cursor against everything that the parts have reported."""
        session = self.session
        steps = [step for step in session.cascade.steps if step.moment <= session.moment]
        problems = [*_find_late_causes(steps), *_find_omissions(session, steps), *_find_stale_alarms(session, steps)]
        assert not problems, "\n".join([*problems, *(frame.headline[0] for frame in self.frames)])


def _name(span: Span) -> str:
    return f"{span.state} on {span.node or span.status.name} at {span.start_ns / 1e9:.3f} s"


def _find_late_causes(steps: Sequence[Step]) -> Iterator[str]:
    causes = set()
    for step in steps:
        if step.kind is not StepKind.ENDS:
            yield from (f"{_name(span)} follows its effect" for span in step.spans if span.id in causes)
            causes.update(cause for span in step.spans for cause in span.causes)


def _find_omissions(session: Simulation, steps: Sequence[Step]) -> Iterator[str]:
    """Find the lasting problems without a step. Only a repeat can lack one, after a step has said that they recur."""
    shown = [span for step in steps for span in (*step.spans, *step.effects)]
    has_recurred = any(step.kind is StepKind.RECURS for step in steps)
    periods = list_periods(session.cursor.state.spans, session.cursor_time_ns)
    for period in periods:
        is_due = period.start_ns + period.row.after + period.row.spread < session.cursor_time_ns
        if not period.row.tile or period.row.is_moment or period.end_ns == period.start_ns or not is_due:
            continue
        earlier = [span for span in shown if (span.state, span.key) == (period.state, period.key)]
        ends_ns = (each.end_ns for each in periods if (each.state, each.key) == (period.state, period.key))
        is_relapse = any(end_ns and 0 <= period.start_ns - end_ns <= period.row.spread for end_ns in ends_ns)
        if not any(is_part_of(span, period) for span in earlier) and not (earlier and (has_recurred or is_relapse)):
            yield f"{_name(period)} has no step"


def _find_stale_alarms(session: Simulation, steps: Sequence[Step]) -> Iterator[str]:
    """Find the problems that were announced and have ended well, but that the user must believe to be open."""
    alarms = {}
    for step in steps:
        for span in (*step.spans, *step.effects):
            if step.kind is StepKind.RECURS or span.end_ns is not None:
                alarms.pop(span.key, None)
            elif span.row.tile or span.row.end_text:
                alarms[span.key] = span
    log = session.cursor.state.spans
    for key, alarm in alarms.items():
        span = log[alarm.id]
        while span.next_state is span.state:
            span = log[span.end_id]
        is_settled = span.has_recovered and span.end_ns + span.row.spread < session.cursor_time_ns
        is_over = is_settled and log.get_state(*key) is State.OK and span.status.part is not Part.CLIENT
        if is_over and span.row.end_text:
            yield f"{_name(span)} is never withdrawn"


def start(picture: Picture = Picture.RING, **options) -> Tour:
    session = Simulation(*build_scenario(ClusterOptions(**options)))
    session.warm_up()
    return Tour(Stepper(session, PICTURE_LAYERS[picture]))


def read_scene(tour: Tour) -> ClusterScene:
    context = RenderContext(tour.session, tour.session.cursor_time_ns, latest_step=tour.stepper.step)
    return build_scene(context, tour.stepper.layers)


def check_steps(stepper: Stepper, limit_ns: int = FOREVER_NS, count: int = MAX_STEPS) -> list[Step]:
    """Step forward and back again, check what every step promises, and return the steps."""
    session = stepper.session
    tour = Tour(stepper)
    tour.frames = [tour.frames[0]._replace(step=None)]
    for step in islice(stepper.iter_steps(limit_ns), count):
        tour.frames.append(look(stepper))
        assert not isinstance(session, Simulation) or session.world.now_ns == step.moment.time_ns
    tour.check_way_back()

    in_one_pass = Cascade(session.timeline)
    in_one_pass.read_until(tour.frames[-1].moment.time_ns)
    assert in_one_pass.steps == session.cascade.steps[: len(in_one_pass.steps)]
    return tour.steps
