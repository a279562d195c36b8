"""The six programming exercises and the finale, whose text is in `lessons/exercises/exercises.toml`."""

import msgspec

from totemviz.activities.exercises.attacks import Attack
from totemviz.fileio.lessons_directory import find_lessons_dir

PASS, NUMBER, ORDER, RESEND, ARU, DISCARD, FINALE = range(1, 8)
"""The numbers of the exercises. The rules of each exercise include those of the earlier ones."""

STAGES = ("receive", "retransmit", "multicast", "update_and_pass")
"""The learner's functions for a token visit, in the order in which they are called."""


class Exercise(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """The definition of one exercise.

    Attributes:
        function: The function that the learner writes.
        lesson: The name of the lesson that explains the topic.
        success: The headline at the end of a test that has passed.
        example: The test that demonstrates the goal.
        solution: The functions that this exercise adds to the sample solution, or replaces in it.
        reference: A short description of each name that the learner needs.
        attribute: The name of an attribute whose use shows that the learner has started this exercise. It is needed
            only if an earlier exercise uses the same function.
    """

    title: str
    function: str
    lesson: str
    task: str
    hints: tuple[str, str]
    success: str
    example: Attack
    solution: str
    reference: dict[str, str]
    attribute: str = ""


class Caption(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """The headline and the text of one step of the finale.

    If `headline` is "", the step gets a headline that describes what the learner's code did.
    """

    text: str
    headline: str = ""


class FinaleTexts(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """The text of the finale. `captions` contains one entry per step.

    `additions` maps each of the `STAGES` to the text that is shown when the learner's function is compared with the
    built-in function.
    """

    title: str
    lesson: str
    captions: dict[str, Caption]
    additions: dict[str, str]
    ending: Caption
    next_lesson: str


class _Texts(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    sentence: str
    exercises: list[Exercise]
    finale: FinaleTexts


_DIRECTORY = find_lessons_dir() / "exercises"
_TEXTS = msgspec.toml.decode((_DIRECTORY / "exercises.toml").read_bytes(), type=_Texts)

STARTER = (_DIRECTORY / "starter.py").read_text(encoding="utf-8")
EXERCISES = dict(enumerate(_TEXTS.exercises, PASS))
FINALE_TEXTS = _TEXTS.finale
WORDS = _TEXTS.sentence.split()
"""The contents of the messages in a test. They form a sentence, so that a wrong order is easy to see."""


def list_called_functions(exercise: int) -> list[str]:
    """Return the names of the learner's functions that an exercise calls.

    The functions of later exercises aren't called, so their bugs can't affect this exercise's tests.
    """
    return [definition.function for number, definition in EXERCISES.items() if number <= exercise]


def assemble_solution(exercise: int = DISCARD) -> str:
    """Return the sample solution up to and including `exercise`. Later definitions override earlier ones."""
    return "\n\n".join(definition.solution for number, definition in EXERCISES.items() if number <= exercise)
