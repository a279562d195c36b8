"""The schema of lesson files.

A lesson is a series of steps. The task of a step is complete when all of its checks are met. A near miss is a mistake
for which the step provides feedback. A lesson can have variants, which are alternative outages for the same steps.

The lesson authoring guide describes every field.
"""

from collections.abc import Sequence
from itertools import batched
from pathlib import Path
from random import Random
from typing import Annotated

import msgspec

from totemviz.activities.event_patterns import EventPattern
from totemviz.activities.lessons.learner_actions import LessonAction
from totemviz.activities.lessons.live_tasks import LiveSetup
from totemviz.activities.lessons.outage_variants import LessonVariant
from totemviz.activities.lessons.placeholders import format_key_placeholder
from totemviz.activities.lessons.quiz import CHOICE_KEYS, Question, spread_correct_choices
from totemviz.errors import UserError
from totemviz.protocols.corosync.conf import CorosyncConf
from totemviz.session.speeds import SPEEDS
from totemviz.sim.host.threads import HostModel
from totemviz.sim.interventions import AnyIntervention
from totemviz.sim.scenario import Scenario, resolve_scenario
from totemviz.units import SECOND, Duration

NEAR_MISS_EVENT_NAME = "it"
"""The name by which the text of a near miss refers to the event that revealed it."""

DEFAULT_SHOWN_NAMES = ("fault",)
"""The parts of the UI that are visible until a step sets `show`. The TUI validates these names."""


class LessonError(UserError):
    """A missing or invalid lesson. The message gives the file, the line, and the fix."""


class TaskCheck(EventPattern, frozen=True):
    """One requirement of a task: matching events, a cluster state, or a period without an event.

    The fields `event`, `node`, and `where` select events, as in `EventPattern`. A check needs `event`, `goal`, or both
    `no_event` and `during`.

    Attributes:
        task: The text of the subtask that this check completes, if any.
        goal: A breakpoint condition that the cluster state must satisfy, such as `node(2).state == GATHER`, or "".
        after: The name of a check that must be completed before events count for this check.
        count: The number of matching events that are required.
        no_event: A pattern that no event may match for the time `during`.
        name: The name by which placeholders and other checks refer to the matching event.
    """

    event: str = ""
    task: str = ""
    goal: str = ""
    after: str = ""
    count: int = 1
    no_event: EventPattern | None = None
    during: Duration = Duration(0)
    name: str = ""


class AnticipatedMistake(EventPattern, frozen=True, kw_only=True):
    """A likely mistake in a task, recognized by an event pattern. An occurrence of it is called a near miss.

    Attributes:
        say: The feedback for the learner.
        example: Actions that make this mistake, which are used to validate the lesson.
        before: The name of a check. Once that check is met, the event is no longer a mistake.
        goal: A breakpoint condition that must hold for the event to count as a mistake, or "".
        spoils: Whether the mistake makes the task impossible on the current branch.
    """

    say: str
    example: tuple[LessonAction, ...]
    before: str = ""
    goal: str = ""
    spoils: bool = False


class LessonStep(msgspec.Struct, frozen=True, forbid_unknown_fields=True, omit_defaults=True):
    """One step of a lesson: a prediction, a task, a question about what happened, and an explanation.

    Attributes:
        title: The heading of the step.
        text: The introduction, which is shown until the task is complete.
        show: The names of the UI parts to show, such as "write" or "disk". If empty, those of the previous step are
            used.
        host_model: The model in which to restart the simulation, or None to keep the current simulation.
        recording: The name of the example recording on which this step and the following steps run.
        live: The screen and the goal of a live step, or None if the step runs in the simulator.
        rewind: Whether the step begins by going back to the start of the previous step.
        compare: Whether the Timeline view also shows the other host model, or a simulation of the recording.
        predict: The question that precedes the task.
        task: The instruction for the learner, or "" if the step has only questions.
        speed: The playback speed between steps, in virtual seconds per real second, or None to fast-forward.
        meanwhile: Interventions that are applied automatically when the task begins.
        check: The requirements of the task, all of which must be met.
        goal: A breakpoint condition that must also be true to complete the task, or "".
        at_once: Whether the task is meant to end before the cluster has settled, while a membership is forming or the
            nodes have different values.
        waits_for_fault: Whether the simulation pauses until the learner injects the fault that the first subtask names.
        near: The likely mistakes, with feedback.
        hints: The hints, in the order in which they are revealed.
        solution: The actions that complete the task.
        headline: The sentence that the narration begins with at the end of the task, or "" for the usual narration.
            In a step without a task, the headline is shown from the start.
        saw: The question about what happened, which follows the task if there is one.
        why: The explanation that ends the step.
    """

    title: str
    text: str
    show: tuple[str, ...] = ()
    host_model: HostModel | None = None
    recording: str = ""
    live: LiveSetup | None = None
    rewind: bool = False
    compare: bool = False
    predict: Question | None = None
    task: str = ""
    speed: Annotated[float, msgspec.Meta(ge=SPEEDS[0], le=SPEEDS[-1])] | None = None
    meanwhile: tuple[AnyIntervention, ...] = ()
    check: tuple[TaskCheck, ...] = ()
    goal: str = ""
    at_once: bool = False
    waits_for_fault: bool = False
    near: tuple[AnticipatedMistake, ...] = ()
    hints: tuple[str, ...] = ()
    solution: tuple[LessonAction, ...] = ()
    headline: str = ""
    saw: Question | None = None
    why: str = ""

    @property
    def instructions(self) -> list[str]:
        """The instructions for the subtasks and the task, in order."""
        subtasks = [self.live.subtask] if self.live else [check.task for check in self.check]
        return [text for text in (*subtasks, self.task) if text]

    def names_key(self, command_id: str) -> bool:
        """Return whether the task or one of its subtasks mentions a command's key."""
        return any(format_key_placeholder(command_id) in text for text in self.instructions)


class LessonFile(msgspec.Struct, frozen=True, forbid_unknown_fields=True, omit_defaults=True):
    """The top-level keys of a lesson file. `Lesson` describes them."""

    title: str
    summary: str
    steps: tuple[LessonStep, ...]
    answer: str = ""
    home: str = ""
    levels: tuple[str, ...] = ()
    scenario: Scenario = Scenario()
    variants_file: str = msgspec.field(default="", name="variants")
    minutes: int = 10
    revision: int = 1
    start: Duration = Duration(3 * SECOND)


class Lesson(LessonFile, frozen=True, kw_only=True):
    """A validated lesson with its cluster configuration. Get one from `find_lesson` or `load_lesson`.

    Attributes:
        summary: The question that the lesson answers.
        answer: The answer to that question, which is shown at the end.
        home: A suggestion of what to try on a real cluster, or "".
        levels: The names of the levels of "Break the protocol" that remove the rules that the lesson teaches.
        minutes: The estimated time that a learner needs.
        revision: A number that the author increments when saved runs no longer match the lesson's text.
        start: The virtual time at which the lesson begins.
        path: The lesson file. For a challenge, this is only its name.
        conf: The corosync configuration of the scenario.
        variants: The alternative outages that the lesson can present, or () if it has none.
        variant: The selected variant, or None if the lesson has no variants.
        steps: The steps, in order.
        scenario: The cluster to simulate, with any scripted faults.
    """

    path: Path
    conf: CorosyncConf
    # The encoded name "variants" is taken by `variants_file`.
    variants: tuple[LessonVariant, ...] = msgspec.field(default=(), name="drawn_from")
    variant: LessonVariant | None = None

    def for_attempt(self, attempt: int) -> Lesson:
        """Return a copy of the lesson for one attempt, with its own variant (outage) and order of quiz choices.

        `attempt` is the number of times that the learner has already finished the lesson.
        """
        lesson = self.for_variant(self.variants[attempt % len(self.variants)]) if self.variants else self
        return lesson.with_shuffled_choices(attempt)

    def with_shuffled_choices(self, seed: int, *, is_spread: bool = True) -> Lesson:
        """Return a copy in which the choices of every question are shuffled. The same seed gives the same order.

        If `is_spread` is false, one letter can be correct for all questions. Older progress refers to that order.
        """
        rng = Random(f"{self.name}/{seed}")
        correct_index = rng.randrange(len(CHOICE_KEYS))

        def shuffle_question(question: Question | None) -> Question | None:
            nonlocal correct_index
            correct_index += rng.choice((1, 2))
            return question.with_shuffled_choices(rng, correct_index) if question else None

        questions = [shuffle_question(question) for step in self.steps for question in (step.predict, step.saw)]
        pairs = batched(spread_correct_choices(questions) if is_spread else questions, 2, strict=True)
        steps = tuple(
            msgspec.structs.replace(step, predict=predict, saw=saw)
            for step, (predict, saw) in zip(self.steps, pairs, strict=True)
        )
        return msgspec.structs.replace(self, steps=steps)

    def build_repair_scenario(self) -> Scenario:
        """Return the scenario to which `Repair.apply` makes its change."""
        if self.variant is None or not self.variant.as_hardware_faults:
            return self.scenario
        return msgspec.structs.replace(self.scenario, interventions=mark_scripted(self.variant.as_hardware_faults))

    def for_variant(self, variant: LessonVariant, order: Sequence[int] = (1, 2, 3)) -> Lesson:
        """Return a copy of the lesson whose scenario and quiz choices are those of one variant (one possible outage).

        Args:
            variant: One of `variants`.
            order: A permutation of the node IDs, in which item N - 1 is the ID that node N of the variant gets.

        Raises:
            ScenarioError: An intervention of the variant doesn't fit the cluster.
        """
        by_name = {other.name: other for other in self.variants}
        remapped = variant.remap_nodes(order)
        distractors = [by_name[name].remap_nodes(order) for name in variant.beside]
        steps = tuple(
            msgspec.structs.replace(
                step,
                predict=step.predict.for_variant(remapped, distractors) if step.predict else None,
                saw=step.saw.for_variant(remapped, distractors) if step.saw else None,
            )
            for step in self.steps
        )
        cluster = msgspec.structs.replace(self.scenario.cluster, nodes=remapped.node_count)
        nodeids = tuple(range(1, remapped.node_count + 1))
        ha = msgspec.structs.replace(self.scenario.ha, nodes=nodeids, local_disks=remapped.local_disks)
        interventions = mark_scripted(remapped.interventions)
        scenario = msgspec.structs.replace(self.scenario, cluster=cluster, ha=ha, interventions=interventions)
        scenario, conf = resolve_scenario(scenario, str(self.path))
        return msgspec.structs.replace(
            self, steps=steps, scenario=scenario, conf=conf, variant=remapped, start=remapped.start or self.start
        )

    @property
    def name(self) -> str:
        """The lesson's file name without the extension, as used on the command line."""
        return self.path.stem

    def find_cause_question(self) -> int | None:
        """Return the index of the first step that asks for the cause of the variant's outage, or None."""
        return next((index for index, step in enumerate(self.steps) if step.saw and step.saw.of == "cause"), None)

    def get_shown_names(self, index: int) -> tuple[str, ...]:
        """Return the names of the UI parts, such as "write" or "disk", that are visible in the step at `index`.

        The index starts at 0. A step without a `show` list inherits that of the previous step.
        """
        return next((step.show for step in self._get_steps_back_from(index) if step.show), DEFAULT_SHOWN_NAMES)

    def get_host_model(self, index: int) -> HostModel:
        """Return the host model (how disk stalls affect corosync) for the step at `index`, which starts at 0.

        A step that doesn't set a model inherits that of an earlier step, or that of the scenario.
        """
        models = (step.host_model for step in self._get_steps_back_from(index) if step.host_model)
        return next(models, self.scenario.host_model)

    def get_recording_name(self, index: int) -> str:
        """Return the name of the example recording on which a step runs, or "" if the step runs on a simulation.

        `index` starts at 0. A step that doesn't name a recording inherits that of an earlier step.
        """
        return next((step.recording for step in self._get_steps_back_from(index) if step.recording), "")

    def _get_steps_back_from(self, index: int) -> tuple[LessonStep, ...]:
        return self.steps[index::-1]


def mark_scripted(interventions: tuple[AnyIntervention, ...]) -> tuple[AnyIntervention, ...]:
    """Return copies of the interventions that are marked as scripted, so that they can't be undone."""
    return tuple(msgspec.structs.replace(intervention, scripted=True) for intervention in interventions)
