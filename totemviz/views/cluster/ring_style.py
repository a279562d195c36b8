"""Draws the elements that all cluster pictures share: ring lines, token labels, and timer bars."""

from collections.abc import Sequence

from totemviz.views.cluster.label_row import PADDING, measure_label
from totemviz.views.cluster.queries.rings import RingStatus
from totemviz.views.cluster.scene import Label, RingScene, TokenMotion, TokenScene
from totemviz.views.drawing.canvas import Canvas
from totemviz.views.drawing.geometry import Region
from totemviz.views.drawing.palette import Blend, Paint, Tone
from totemviz.views.drawing.sprite import Sprite
from totemviz.views.drawing.text import choose_label

RING_COLOR = Blend(Tone.PAGE, Tone.TOKEN, 0.6)


def choose_ring_color(ring: RingScene) -> Paint:
    """Return the color of a ring's line: violet while it forms, gray if the token is overdue, and otherwise amber."""
    if ring.status is RingStatus.FORMING:
        return Blend(Tone.PAGE, Tone.MEMBERSHIP, 0.7)
    return Tone.FAINT if ring.is_stalled else RING_COLOR


def declare_token(canvas: Canvas, token: TokenScene, sprite: Sprite) -> None:
    """Register a token's sprite, which describes how the token slides to its position when the picture changes."""
    if token.is_commit_token:  # A commit token slides from the first member, at the start of the path.
        sprite = sprite._replace(origin=0)
    is_lost = token.motion is TokenMotion.LOST
    canvas.sprites[token.identity] = sprite._replace(tone=token.tone, departure=token.departure, is_lost=is_lost)


def draw_token_labels(canvas: Canvas, tags: Sequence[Label], area: Region) -> None:
    """Draw a token's labels on the first line of `area`. Each label leaves room for any problem labels after it."""
    x = area.x
    for index, label in enumerate(tags):
        later_problems = (later for later in tags[index + 1 :] if later.tone is Tone.PROBLEM)
        reserved = sum(map(measure_label, later_problems))
        room = area.right - x - reserved - PADDING
        if text := choose_label(label.wordings, room):
            canvas.explain(x, area.y, len(text) + PADDING, label.term or "token")
            x = canvas.put_chip(x, area.y, text, label.tone)


def draw_timeout_bar(canvas: Canvas, timeout: Label, line: Region) -> None:
    """Draw a bar in `line` that shrinks as a node's timeout approaches. If `timeout` is `NO_LABEL`, draw nothing."""
    if timeout.share is None:
        return
    length = round(line.width * (1 - timeout.share))
    is_routine = timeout.tone is Tone.FAINT
    stroke = "─" if is_routine else "━"
    tone = Tone.LINE if is_routine else timeout.tone
    end = canvas.put(line.x, line.y, stroke * length, tone)
    canvas.put(end, line.y, "┄" * (line.width - length), Tone.LINE)
    canvas.hotspots.append(timeout.create_hotspot(line))
