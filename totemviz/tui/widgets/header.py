"""The top line (what run this is, where in it we are) and the explaining line under it."""

from __future__ import annotations

from totemviz.narration.event_text import sentence
from totemviz.narration.formatting import grouped, span, wall_time
from totemviz.narration.headline import claims, in_words, news
from totemviz.narration.statements import Claim, Happened
from totemviz.narration.statements.ring import Place
from totemviz.tui.render.context import Moment
from totemviz.tui.render.spans import (
    DIM,
    FAINT,
    GOOD,
    HEAD,
    PLAIN,
    TOKEN,
    YOU,
    Drawing,
    Line,
    clip,
    clock,
    line_width,
    shortened,
)
from totemviz.tui.widgets.base import Panel

MODEL_WORDS = {"article": "as articles tell it"}
"""The model that is a story is called one wherever it runs."""

ALL_WELL = "All is well. Pull a plug: x has what can happen. Then space lets time run."
NOTHING_HERE = "All is well at this moment. T goes to the next trouble, R to the one before."

SECRET = "Nobody tells you what happened: read what the nodes wrote."


def _ago(moment: Moment) -> str:
    """Of what goes on: ``now``, or how long ago that was which somebody looks at."""
    session = moment.session
    if not session.goes_on or (moment.playing and not session.follows):
        return ""
    return "now" if session.follows else f"{span(max(0, session.now_ns - moment.now_ns))} ago"


class HeaderLine(Panel):
    """Name and run on the left; clock, position and speed on the right."""

    def draw(self, moment: Moment, width: int, height: int) -> Drawing:
        run = moment.view.run
        left: Line = [(" totemviz ", TOKEN), ("▏", FAINT)]
        if run is not None:
            parts = [f"{len(run.nodes)} nodes"]
            if run.world == "recorded":
                parts.append("live" if moment.session.goes_on else "recording")
            elif moment.taught:  # only that a story is one
                parts += [MODEL_WORDS[run.host_model]] if run.host_model in MODEL_WORDS else []
            else:
                parts += [MODEL_WORDS.get(run.host_model, f"{run.host_model} model")] if run.host_model else []
                parts.append(f"seed {run.seed}")
            left.append((" · ".join(parts), PLAIN))
            if (branch := moment.branch) and not moment.taught:
                left.append((f" ▸ “{branch}”", YOU))
            elif run.title:
                left.append((f"  “{run.title}”", DIM))
        speed = f"{'under ' if moment.is_late else ''}{moment.speed:g}×"
        place = f"event {grouped(moment.position + 1)} of {grouped(len(moment.timeline))}"
        shown = f"{wall_time(moment.view, moment.now_ns)}  " if run is not None and run.epoch_ns else ""
        right: Line = [
            (shown, HEAD),
            (f"{clock(moment.now_ns)} s", DIM if shown else HEAD),
            (f"   {place}   " if width >= 100 else "  ", DIM),
            ("▶ " if moment.playing else "❚❚ ", GOOD if moment.playing else DIM),
            (f"{_ago(moment) or speed} ", PLAIN if moment.playing else DIM),
        ]
        room = width - line_width(right)
        left = clip(left, room - 1)
        return Drawing([[*left, (" " * (room - line_width(left)), PLAIN), *right]])


def _claims(moment: Moment) -> list[Claim]:
    """Those of the headline; without the way of the token where that is seen, or no matter."""
    found = claims(moment.view, moment.now_ns, ring_only=moment.lecture and moment.taught)
    if moment.lecture:
        return [claim for claim in found if not isinstance(claim, Place)] or found
    return news(found) if "states" in moment.few else found


class Headline(Panel):
    """What is going on and why; under it what just happened, or an answer to the user."""

    @property
    def told(self) -> str:
        """The same for somebody who does not see the screen; nothing while time runs."""
        moment = self.moment
        if moment is None or moment.playing:
            return ""
        return moment.notice or ("" if moment.secret else in_words(_claims(moment), moment.view))

    def draw(self, moment: Moment, width: int, height: int) -> Drawing:
        view = moment.view
        said = moment.notice or moment.session.warning
        found = [] if moment.secret else _claims(moment)
        text = SECRET if moment.secret else "" if moment.plain else in_words(found, view)
        if not (found or moment.taught or moment.secret or view.struck_ns == view.time_ns):
            text = ALL_WELL if moment.session.can_intervene else NOTHING_HERE
        if said and view.run is None:
            text, said = said, ""
        told = shortened(text, width - 2, max(1, height - 1 if said else height))
        lines: list[Line] = [[(f" {text}", HEAD)] for text in told if text]
        room = height - len(lines)
        if said:
            lines += [[(f" {text}", YOU)] for text in shortened(said, width - 2, max(1, room))]
        is_told = any(isinstance(claim, Happened) for claim in found)
        if not said and room and view.last is not None and not (is_told or moment.taught or moment.few):
            lines.append([(f" just now: {shortened(sentence(view.last, view), width - 12)[0]}", DIM)])
        return Drawing([clip(line, width) for line in lines[:height]])
