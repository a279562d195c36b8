"""The verdict, which is the answer to a what-if question over a run and its repeats. `close_calls` determines it."""

from collections.abc import Sequence
from typing import NamedTuple

import msgspec


class Verdict(msgspec.Struct, frozen=True, kw_only=True):
    """What can happen, according to a run and to the repeats with other timing that a close call gets.

    To see `Outcome.second_run` again, pass `seed` and `Outcome.second_run_shift` to `simulate`, and append
    `added_faults` to the faults.

    Attributes:
        fenced: The nodes that were fenced in any of these runs.
        is_close_call: Whether the first run might have ended worse with other timing. If so, timing that wasn't tried
            might also fence a node that isn't in `fenced`.
        runs: The number of runs, which is 1 to 8.
        is_complete: Whether all repeats were completed. They can be interrupted, be too long to simulate, or reach
            their stop time while a watchdog is counting down.
        watchdog_margin_s: The least time that a surviving watchdog had left in any run, or None if there was none.
        observed_s: For how long an intermittent fault that still continues was observed, or None if there is none.
        seed: The seed of the second run, or None if it is that of the first run.
        added_faults: The `fill_wal` actions that set the level of the write-ahead log in the second run.
    """

    fenced: tuple[str, ...]
    is_close_call: bool
    runs: int = 1
    is_complete: bool
    watchdog_margin_s: float | None
    observed_s: float | None = None
    seed: int | None = None
    added_faults: tuple[str, ...] = ()


class VerdictText(NamedTuple):
    """What the repeats of a close call add to the description of the first run. Both are "" for any other run.

    Attributes:
        worse_result: A sentence about the second run, such as "pve3 can be fenced.", or "" if there is none.
        remark: What else the user should know about the repeats, or "".
    """

    worse_result: str = ""
    remark: str = ""

    def surround(self, observation: str, sentences: Sequence[str]) -> list[str]:
        """Return the whole answer, given the result of `describe_observation` and the sentences about the first run."""
        if self.worse_result:
            source = "That happened in a second run with different timing. The following describes the first run."
            parts = [self.worse_result, observation, source, *sentences, self.remark]
        else:
            parts = [*sentences[:1], observation, *sentences[1:], self.remark]
        return list(filter(None, parts))

    def surround_text(self, observation: str, text: str) -> str:
        """Return the whole answer as a paragraph. It doesn't split `text`, whose sentences refer to each other."""
        if self.worse_result:
            return " ".join(self.surround(observation, [text]))
        return " ".join(filter(None, [observation, text, self.remark]))


NO_VERDICT_TEXT = VerdictText()
