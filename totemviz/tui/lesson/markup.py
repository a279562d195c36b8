"""The inline markup of lessons and levels: bold, italic, code, and terms that are colored to match the picture."""

import re
from typing import NamedTuple

from textual.content import Content
from textual.style import Style

from totemviz.model.narration.glossary import GLOSSARY
from totemviz.views.drawing.palette import SENDER_TONES, Tone

CODE_STYLE = "bold $secondary"

OBJECT_TONES = {
    "token": Tone.TOKEN,
    "data": Tone.DATA,
    "problem": Tone.PROBLEM,
    "membership": Tone.MEMBERSHIP,
    **dict(zip("ABCD", SENDER_TONES, strict=False)),
}
"""The color of each object that `[words](object)` can name. A letter stands for the messages of that node."""

COLORED_TERM = re.compile(r"\[(?P<words>[^\[\]]+)\]\((?P<object>\w+)\)")

_MARKUP = re.compile(rf"\*\*(?P<bold>.+?)\*\*|\*(?P<italic>.+?)\*|`(?P<code>.+?)`|{COLORED_TERM.pattern}")
_GLOSSARY_TERMS = {term.lower(): term for term in GLOSSARY}


class ColoredSpan(NamedTuple):
    """The character offsets of a colored term, and its `tone`, which is the name of a color in the palette."""

    start: int
    end: int
    tone: Tone


def render_inline_markup(text: str) -> Content:
    """Convert the markup in a line to styled content.

    For a bold glossary term, the span's `term` metadata holds the name of the glossary entry. For a colored term, the
    `tone` metadata holds the `Tone` value.
    """
    parts: list[str | Content] = []
    end = 0
    for match in _MARKUP.finditer(text):
        parts += [text[end : match.start()], _render_span(match)]
        end = match.end()
    return Content.assemble(*parts, text[end:])


def _render_span(match: re.Match[str]) -> Content:
    if match["code"]:
        return Content.styled(match["code"], CODE_STYLE)
    if match["italic"]:
        return Content.styled(match["italic"], "italic")
    if match["words"]:
        tone = OBJECT_TONES.get(match["object"], Tone.TEXT)
        return render_inline_markup(match["words"]).stylize(Style.from_meta({"tone": tone.value}))
    span = render_inline_markup(match["bold"]).stylize_before("bold")
    if term := _GLOSSARY_TERMS.get(span.plain.lower()):
        return span.stylize(Style(underline=True) + Style.from_meta({"term": term}))
    return span


def list_colored_spans(content: Content) -> list[ColoredSpan]:
    """Return the colored terms in the output of `render_inline_markup`."""
    return [
        ColoredSpan(start, end, Tone(style.meta["tone"]))
        for start, end, style in content.spans
        if isinstance(style, Style) and "tone" in style.meta
    ]
