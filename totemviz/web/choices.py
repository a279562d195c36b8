"""What a visitor lets happen on a question's page: a film for each of his choices, and what its log would show.

It needs no script: CSS shows the film that belongs to the buttons that are pressed. Films go by keys: ``c0`` is the
first choice, ``n0`` the same without VMs under HA.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping, Sequence
from html import escape

import msgspec

from totemviz.lessons.schema import Lesson, Sign
from totemviz.web.film import Say, Scene, film, svg, without_ha
from totemviz.web.report import as_html

Films = dict[str, list[Scene]]

PRESSED = {"c": "main:not(:has(#ha:not(:checked)))", "n": "main:has(#ha:not(:checked))"}
SHOWN = "{when} .{key}{{display:revert}}{when} tr.{key}{{background:var(--raised);box-shadow:-4px 0 var(--token)}}"
"""The film that was chosen, and the lines of a log that belong to it."""


def films(lesson: Lesson, lessons: Mapping[str, Lesson]) -> Films:
    """All of a lesson's page, the one that begins first. Those without HA are there if it resets a node in another."""
    ways = [
        lessons[way] if isinstance(way, str) else msgspec.structs.replace(lesson, film=way)
        for way in lesson.page.choices.values()
    ] or [lesson]
    found = {f"c{number}": [*film(way)] for number, way in enumerate(ways)}
    if any(node.fenced_ns >= 0 for scenes in found.values() for node in scenes[-1].view.nodes.values()):
        found |= {f"n{number}": without_ha(way) for number, way in enumerate(ways)}
    return found


def buttons(choices: Iterable[str], found: Films, say: Say) -> str:
    """What there is to choose, as a row above the film."""
    label = '<label{}><input type="{}" name="what" value="{}"{}>{}</label>'
    rows = [
        label.format(
            "" if name else " hidden", "radio", number, "" if number else " checked", name and escape(say(name))
        )
        for number, name in enumerate([*choices] or [""])
    ]
    if "n0" in found:
        rows.append(label.format("", "checkbox", "ha", ' id="ha" checked', say("VMs under HA")))
    return f"<fieldset{'' if found.keys() - {'c0'} else ' hidden'}>{''.join(rows)}</fieldset>"


def pictures(found: Films, say: Say) -> str:
    """All films, each seen when it is chosen; the first one brings the style of all."""
    when = {key: f'{PRESSED[key[0]]}:has([value="{key[1:]}"]:checked)' for key in found}
    rules = "".join(SHOWN.format(when=when[key], key=key) for key in found)
    drawn = (f'<div class="{key}">{svg(found[key], "" if key == "c0" else key, say)}</div>' for key in found)
    return f"<style>{rules}</style>{''.join(drawn)}"


def signs(wanted: Sequence[Sign], found: Films, say: Say) -> Iterator[str]:
    """The rows of what to look for in one's own log, each with the films in whose logs it stands."""
    seen = {key: _seen_in(scenes, wanted) for key, scenes in found.items()}
    for sign in wanted:
        look_for = f"<code>{escape(sign.line)}</code>" if sign.line else escape(say(sign.words))
        keys = " ".join(key for key in found if sign in seen[key])
        yield f'<tr class="{keys}"><td>{look_for}<td>{as_html(say(sign.means))}</tr>'


def _seen_in(scenes: Sequence[Scene], wanted: Sequence[Sign]) -> list[Sign]:
    """The lines that a film's log has; if a node is off and has none of them, that its log just breaks off."""
    logged = "\n".join(line for scene in scenes for line in scene.logged)
    off = any(node.state == "DOWN" for scene in scenes for node in scene.view.nodes.values())
    found = [sign for sign in wanted if sign.line and sign.line in logged]
    return found or [sign for sign in wanted if off and not sign.line]
