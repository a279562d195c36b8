"""What the page shows in its own way: the lesson, dialogs and the sentence of the moment, as text, buttons and fields.

Nothing here knows one lesson or dialog from another: whatever stands in a box of the cockpit becomes HTML, widget by
widget, and what can be pressed there is a button with the key (`data-key`, Textual's name) or the line of the list
(`data-line`) that it stands for.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Iterator
from html import escape
from typing import TYPE_CHECKING, Any

from textual.content import Content
from textual.widget import Widget
from textual.widgets import Input, OptionList, Static

from totemviz.tui.controllers.layout import PAGED
from totemviz.tui.widgets.footer import KeyFooter
from totemviz.tui.widgets.header import Headline
from totemviz.tui.widgets.lesson import LessonPanel
from totemviz.web.ring_svg import render_ring

if TYPE_CHECKING:
    from totemviz.tui.app import TotemvizApp

IN_BAR = ("stage.back", "stage.next", "play", "write", "fault", "course", "lesson.next")
"""Keys that have their buttons below the terminal, or in the text, at any time, or no use here."""

SIGNS = {"←": "left", "→": "right", "enter": "enter", "esc": "escape"}
"""Keys by what stands on the frames of dialogs."""

SMALL_COLUMNS = 80
"""On a screen with fewer the page draws the ring itself, unless a lesson is about a page of text."""


def told(app: TotemvizApp) -> dict[str, Any]:
    """All of it at this moment; nothing before the cockpit has drawn, or while its lesson is put together."""
    headline = _child(app.screen_stack[0], lambda widget: widget.id == "headline") if app.screen_stack else None
    if not isinstance(headline, Headline):
        return {}
    base, run, moment = app.main_screen, app.lesson.run, headline.context
    keys = {name: key.keys.partition(",")[0] for key in app.keys.values() for name in (key.label, key.prose_label)}
    box = _child(app.screen, lambda widget: widget.has_class("box"))
    in_terminal = base.has_class(PAGED) or (app.screen is not base and box is None)
    is_drawn = moment is not None and not moment.hides_cause and app.size.width < SMALL_COLUMNS and not in_terminal
    lesson = ""
    if run is not None:
        panel = base.query_one("#lesson", LessonPanel)  # which there is for lessons alone
        if not (panel.children and all(part.is_mounted for part in panel.children)):
            return {}
        footer = base.query_one("#footer", KeyFooter)
        offers = (footer.custom_keys or ())[: 1 if run.in_free_play else None]  # in free play: the way back
        offered = [(app.keys[name], footer.describe_entry(name)) for name in offers if name not in IN_BAR]
        buttons = "".join(_button(keys[key.label], words) for key, words in offered)
        lesson = f"{''.join(_box(panel, keys)) if not run.in_free_play else ''}<p>{buttons}</p>"
    return {
        "scheme": "dark" if app.current_theme.dark else "light",
        "said": headline.accessible_text,
        "place": [run.lesson.name, run.lesson.summary] if run is not None else [],
        "lesson": lesson,
        "ring": render_ring(moment.state, moment.now_ns) if is_drawn and moment is not None else "",
        "dialog": "".join(_box(box, keys)) if box is not None else "",
    }


def _child(parent: Widget, wanted: Callable[[Widget], bool]) -> Widget | None:
    """The first child of that kind; a query would look at every widget, many times a second."""
    return next(filter(wanted, parent.children), None)


def _box(box: Widget, keys: dict[str, str]) -> Iterator[str]:
    """What stands on a frame, and in it."""
    title, offers = (
        Content.from_text(text or "", markup=False).plain for text in (box.border_title, box.border_subtitle)
    )
    name = title.lstrip("✓▸· ")
    yield f"<h2><small>{title.removesuffix(name)}</small> {escape(name)}</h2>"
    for widget in box.children:
        yield from _html(widget, keys)
    for offer in offers.split(" · "):
        signs = [word for word in offer.split() if word in SIGNS or (len(word) == 1 and word.isalpha())]
        words = " ".join(word for word in offer.split() if word not in signs)
        yield from (
            _button(SIGNS.get(sign, sign), words or sign if len(signs) == 1 else f"{sign} {words}") for sign in signs
        )


def _html(widget: Widget, keys: dict[str, str]) -> Iterator[str]:
    if widget.styles.display != "block":
        return
    if isinstance(widget, Input):
        yield f'<input id="field-{widget.id}" value="{escape(widget.value)}" autocapitalize="off" spellcheck="false">'
    elif isinstance(widget, OptionList):
        for line, option in enumerate(widget.options):
            text = " ".join(f"<span>{escape(part)}</span>" for part in re.split(r"\s{2,}", str(option.prompt).strip()))
            at = ' class="at"' if line == widget.highlighted else ""
            yield f"<h3>{text}</h3>" if option.disabled else f'<button data-line="{line}"{at}>{text}</button>'
    elif isinstance(widget, Static):
        text = "".join(_runs(widget.visual, keys))
        if widget.id == "who":  # the nodes to choose from
            text = re.sub(r"\[?\b([A-Z])\b\]?", lambda node: _button(node[1], node[1], chosen="[" in node[0]), text)
        if text:
            yield f"<span{_class(widget)}>{text}</span>"
    else:
        inner = "".join(part for child in widget.children for part in _html(child, keys))
        is_choice = widget.has_class("choice")  # its letter stands before it
        key = f' data-key="{widget.query(Static).first().visual}"' if is_choice else ""
        tag = "button" if is_choice else "div"
        yield f"<{tag}{key}{_class(widget)}>{inner}</{tag}>"


def _class(widget: Widget) -> str:
    return f' class="{" ".join(widget.classes)}"' if widget.classes else ""


def _runs(text: object, keys: dict[str, str]) -> Iterator[str]:
    """A text with its bold words, and its keys as buttons."""
    assert isinstance(text, Content)
    end = 0
    for start, stop, style in text.spans:
        words = text.plain[start:stop]
        yield escape(text.plain[end:start])
        if style == "$secondary" and (key := keys.get(words) or words[:1] * words[:1].isdecimal()):
            yield _button(key, words)
        else:
            yield f"<b>{escape(words)}</b>"
        end = stop
    yield escape(text.plain[end:])


def _button(key: str, words: str, *, chosen: bool = False) -> str:
    look = ' class="at"' if chosen else ""
    return f'<button data-key="{escape(key)}"{look}>{escape(words)}</button>'
