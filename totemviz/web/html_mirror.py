"""Renders the lesson panel, dialogs, and status line of the terminal UI as HTML.

The conversion works widget by widget, so it needs no knowledge of specific lessons or dialogs. Each action becomes a
button with a `data-key` attribute (the Textual name of a key) or a `data-option` attribute (an index into a list).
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
    from totemviz.lessons.runner import LessonRun
    from totemviz.tui.app import TotemvizApp

KEYS_SHOWN_ELSEWHERE = ("stage.back", "stage.next", "play", "write", "fault", "course", "lesson.next")
"""The IDs of the keys that need no button below the lesson, because the toolbar or the lesson text has one."""

KEY_NAMES_BY_LABEL = {"←": "left", "→": "right", "enter": "enter", "esc": "escape"}
"""The Textual name of each special key that the border of a dialog can mention."""

MIN_TERMINAL_COLUMNS = 80
"""On a narrower screen, an SVG of the ring replaces the terminal, unless a tab or a full-screen view is open."""


def render_page_state(app: TotemvizApp) -> dict[str, Any]:
    """Return everything that the page shows around the terminal, or {} while the widgets are still being composed.

    Each key is the name of a handler in `site/app.js`. An empty value hides that part of the page.
    """
    headline = _find_child(app.screen_stack[0], lambda widget: widget.id == "headline") if app.screen_stack else None
    if not isinstance(headline, Headline):
        return {}
    run, context = app.lesson.run, headline.context
    key_names = {
        label: key.keys.partition(",")[0] for key in app.keys.values() for label in (key.label, key.prose_label)
    }
    lesson_html = _render_lesson(app, run, key_names) if run is not None else ""
    if lesson_html is None:
        return {}
    dialog = _find_child(app.screen, lambda widget: widget.has_class("box"))
    needs_terminal = app.main_screen.has_class(PAGED) or (app.screen is not app.main_screen and dialog is None)
    ring_svg = ""
    if context is not None and not context.hides_cause and app.size.width < MIN_TERMINAL_COLUMNS and not needs_terminal:
        ring_svg = render_ring(context.state, context.now_ns)
    return {
        "colorScheme": "dark" if app.current_theme.dark else "light",
        "headline": headline.accessible_text,
        "lessonInfo": {"name": run.lesson.name, "summary": run.lesson.summary} if run is not None else {},
        "lesson": lesson_html,
        "ring": ring_svg,
        "dialog": "".join(_render_box(dialog, key_names)) if dialog is not None else "",
    }


def _find_child(parent: Widget, predicate: Callable[[Widget], bool]) -> Widget | None:
    """Return the first matching direct child. A query would visit every widget, which is too slow for polling."""
    return next(filter(predicate, parent.children), None)


def _render_lesson(app: TotemvizApp, run: LessonRun, key_names: dict[str, str]) -> str | None:
    """Return the lesson panel and its buttons, or None while the panel is being composed.

    In free play, only the button that returns to the lesson is rendered.
    """
    panel = app.main_screen.query_one("#lesson", LessonPanel)
    if not (panel.children and all(child.is_mounted for child in panel.children)):
        return None
    footer = app.main_screen.query_one("#footer", KeyFooter)
    key_ids = (footer.custom_keys or ())[: 1 if run.in_free_play else None]
    buttons = "".join(
        _render_button(key_names[app.keys[key_id].label], footer.describe_entry(key_id))
        for key_id in key_ids
        if key_id not in KEYS_SHOWN_ELSEWHERE
    )
    return f"{'' if run.in_free_play else ''.join(_render_box(panel, key_names))}<p>{buttons}</p>"


def _render_box(box: Widget, key_names: dict[str, str]) -> Iterator[str]:
    """Yield the HTML of a bordered container: its title, its children, and a button for each key in its subtitle.

    `key_names` maps the label of each key to its Textual name.
    """
    title, subtitle = (
        Content.from_text(text or "", markup=False).plain for text in (box.border_title, box.border_subtitle)
    )
    name = title.lstrip("✓▸· ")
    yield f"<h2><small>{title.removesuffix(name)}</small> {escape(name)}</h2>"
    for widget in box.children:
        yield from _render_widget(widget, key_names)
    for hint in subtitle.split(" · "):
        keys = [word for word in hint.split() if word in KEY_NAMES_BY_LABEL or (len(word) == 1 and word.isalpha())]
        action = " ".join(word for word in hint.split() if word not in keys)
        for key in keys:
            label = (action or key) if len(keys) == 1 else f"{key} {action}"
            yield _render_button(KEY_NAMES_BY_LABEL.get(key, key), label)


def _render_widget(widget: Widget, key_names: dict[str, str]) -> Iterator[str]:
    """Yield the HTML of a visible widget and its descendants."""
    if widget.styles.display != "block":
        return
    if isinstance(widget, Input):
        yield f'<input id="field-{widget.id}" value="{escape(widget.value)}" autocapitalize="off" spellcheck="false">'
    elif isinstance(widget, OptionList):
        for index, option in enumerate(widget.options):
            columns = re.split(r"\s{2,}", str(option.prompt).strip())
            html = " ".join(f"<span>{escape(column)}</span>" for column in columns)
            selected = ' class="selected"' if index == widget.highlighted else ""
            yield f"<h3>{html}</h3>" if option.disabled else f'<button data-option="{index}"{selected}>{html}</button>'
    elif isinstance(widget, Static):
        html = "".join(_render_text(widget.visual, key_names))
        if widget.id == "who":  # The node selector of the fault menu, which shows the selected nodes in brackets.
            html = re.sub(
                r"\[?\b([A-Z])\b\]?", lambda match: _render_button(match[1], match[1], selected="[" in match[0]), html
            )
        if html:
            yield f"<span{_class_attribute(widget)}>{html}</span>"
    else:
        html = "".join(fragment for child in widget.children for fragment in _render_widget(child, key_names))
        if widget.has_class("choice"):  # The first child of a quiz answer is the letter that selects it.
            yield f'<button data-key="{widget.query(Static).first().visual}"{_class_attribute(widget)}>{html}</button>'
        else:
            yield f"<div{_class_attribute(widget)}>{html}</div>"


def _class_attribute(widget: Widget) -> str:
    return f' class="{" ".join(widget.classes)}"' if widget.classes else ""


def _render_text(content: object, key_names: dict[str, str]) -> Iterator[str]:
    """Yield the HTML of styled text. Key labels become buttons, and all other styled spans become bold."""
    assert isinstance(content, Content)
    position = 0
    for start, end, style in content.spans:
        text = content.plain[start:end]
        yield escape(content.plain[position:start])
        key = key_names.get(text) or (text[0] if text[:1].isdecimal() else "")  # Tab labels start with their key.
        yield _render_button(key, text) if style == "$secondary" and key else f"<b>{escape(text)}</b>"
        position = end
    yield escape(content.plain[position:])


def _render_button(key: str, label: str, *, selected: bool = False) -> str:
    class_attribute = ' class="selected"' if selected else ""
    return f'<button data-key="{escape(key)}"{class_attribute}>{escape(label)}</button>'
