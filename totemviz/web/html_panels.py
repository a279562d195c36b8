"""Renders the lesson, the start menu, the dialogs, and the narration of the terminal UI as HTML.

Each action becomes a button with a `data-key` attribute (the Textual name of a key), a `data-command` attribute (the ID
of a command), a `data-option` attribute (an index into the list that `data-list` identifies), or a `data-node`
attribute (a node in the fault menu).

Two kinds of button work without Python: a glossary term (`data-definition`), and Copy (`data-copy`, a field's ID).

In addition to the simulator, three screens can show a lesson: the dial screen, the stall screen, and the puzzle screen.
"""

from collections.abc import Collection, Iterable, Iterator, Mapping
from html import escape
from itertools import pairwise
from typing import TYPE_CHECKING, Any

from textual.command import CommandPalette
from textual.containers import VerticalScroll
from textual.content import Content
from textual.screen import Screen
from textual.style import Style
from textual.widget import Widget
from textual.widgets import Input, Label, OptionList, Static

from totemviz.activities.dials.text import describe_position
from totemviz.activities.stall.text import describe_run
from totemviz.model.narration.glossary import GLOSSARY
from totemviz.tui.checkup_types import is_checkup_screen
from totemviz.tui.commands.table import Keymap
from totemviz.tui.dial.screen import START_BUTTON, DialScreen
from totemviz.tui.faults.menu import NodeButton
from totemviz.tui.lesson.host_screen import LessonHostScreen
from totemviz.tui.lesson.markup import CODE_STYLE, list_colored_spans, render_inline_markup
from totemviz.tui.lesson.text import LessonText, Paragraph
from totemviz.tui.puzzle.screen import PuzzleScreen
from totemviz.tui.stall.screen import BUTTONS, StallScreen
from totemviz.tui.start_screen import StartScreen
from totemviz.tui.widgets.choice_field import ChoiceField
from totemviz.tui.widgets.context_menu import ContextMenu
from totemviz.tui.widgets.dialogs import Dialog, KeyButton
from totemviz.tui.widgets.footer import PAIR_SYMBOLS, KeyFooter
from totemviz.tui.widgets.link_dialog import LinkField

if TYPE_CHECKING:
    from totemviz.tui.app import TotemvizApp
    from totemviz.tui.checkup.screen import CheckupScreen
    from totemviz.tui.simulator.screen import SimulatorScreen


COMMANDS_ON_TOOLBAR = ("step.back", "step.next", "play", "write", "fault", "back")
COMMANDS_SHOWN_ELSEWHERE = (*COMMANDS_ON_TOOLBAR, "lesson.next", "page.down")
"""The commands that need no button below the lesson, because the toolbar or the lesson text has one."""

BUTTON_LABELS = {"left": "◀ Back", "right": "Step ▶", "space": "Play/pause", "x": "Inject fault"}
"""The simulator's labels for the buttons that other screens rename, by key."""

FINISHED_HTML = '<p class="finished">✓ You have already finished this lesson.</p>'


def render_page_state(app: TotemvizApp) -> dict[str, Any]:
    """Return the content that the web page shows around the terminal, or {} until the app is ready for input.

    Returns:
        A dict in which each key is the name of a handler in `site/app.js`. An empty value hides that part of the page.

        - `colorScheme`: "dark" or "light".
        - `headline`: The narration as text, or "" during playback.
        - `lessonInfo`: A dict with the `name` and the `summary` of the lesson.
        - `lesson`: The HTML of the lesson, the level, or the start menu.
        - `dialog`: The HTML of the open dialog.
        - `controls`: The keys and commands to show in the toolbar. If the list is empty, the toolbar shows them all.
        - `buttonLabels`: The labels of the buttons whose meaning depends on the screen, by key.
        - `screenButtons`: The HTML of the toolbar's buttons that only the current screen has.
        - `talk`: The user's place in relation to a talk. See `_find_talk_state`.
    """
    if not (app.screen_stack and app.input_queue.is_open):
        return {}
    state = _render_screen(app)
    state["buttonLabels"] = BUTTON_LABELS | state["buttonLabels"]
    if state["lesson"] and state["lessonInfo"] and _is_repeating(app, state["lessonInfo"]["name"]):
        state["lesson"] = FINISHED_HTML + state["lesson"]
    return state


def _is_repeating(app: TotemvizApp, name: str) -> bool:
    """Return whether the user is at the first step of a lesson that they have already finished."""
    run = app.workspace.guiding_lesson
    return (
        run is not None and run.lesson.name == name and run.index == 0 and name in app.workspace.progress.finished_names
    )


def _render_screen(app: TotemvizApp) -> dict[str, Any]:
    screen = app.screen
    state: dict[str, Any] = {
        "colorScheme": "dark" if app.current_theme.dark else "light",
        "dialog": _render_dialog(screen),
        "controls": [],
        "screenButtons": "",
        "talk": "",
        "buttonLabels": {},
    }
    if checkup := next(filter(is_checkup_screen, app.screen_stack), None):
        return state | _render_checkup(checkup)
    if host := _find_screen(reversed(app.screen_stack), LessonHostScreen):
        return state | _render_dial_or_stall(host)
    if puzzle := _find_screen(app.screen_stack, PuzzleScreen):
        level = puzzle.game.level
        return state | {
            "headline": f"{puzzle.text.headline} {puzzle.text.detail}",
            "lessonInfo": {"name": level.name, "summary": level.task},
            "controls": _list_controls(puzzle, app.workspace.keymap),
            "lesson": _render_puzzle(puzzle, app.workspace.keymap),
        }
    start = _find_screen(app.screen_stack, StartScreen)
    if start is not None and _is_visible(start, app):
        return state | {"headline": "", "lessonInfo": {}, "lesson": _render_start_menu(start)}
    return state | _render_simulator(app)


def _find_screen[ScreenT](screens: Iterable[Screen[Any]], screen_type: type[ScreenT]) -> ScreenT | None:
    return next((screen for screen in screens if isinstance(screen, screen_type)), None)


def _is_visible(screen: Screen[Any], app: TotemvizApp) -> bool:
    """Return whether a screen is on top or is visible behind a dialog."""
    return app.screen is screen or app.screen.is_modal


def _render_dial_or_stall(host: LessonHostScreen[Any]) -> dict[str, Any]:
    state: dict[str, Any] = {"lessonInfo": {}, "lesson": ""}
    if host.lesson_run is not None and host.lesson_text is not None:
        state["lessonInfo"] = {"name": host.lesson_run.lesson.name, "summary": host.lesson_run.lesson.summary}
        state["lesson"] = _render_lesson_text(host.lesson_text, host.keymap, _render_footer(host.footer, host.keymap))
    else:
        state["screenButtons"] = _render_screen_buttons(host.footer, host.keymap)
    if isinstance(host, StallScreen):
        return state | {
            "headline": describe_run(host.run),
            "controls": ["right", "space", "x", "enter", "escape"],
            "buttonLabels": {"right": f"{BUTTONS['step.next']} ▶", "x": BUTTONS["fault"]},
        }
    assert isinstance(host, DialScreen)
    is_racing = host.experiment.race_ns is not None
    controls = ["enter", "escape"] if is_racing else ["left", "right", "enter", "escape"]
    if host.experiment.dial.file.disk_verdicts:
        controls.append("x")
    return state | {
        "headline": "" if is_racing else describe_position(host.experiment),
        "controls": controls,
        "buttonLabels": {"left": "◀ Previous", "right": "Next ▶", "x": START_BUTTON if is_racing else "Add a disk"},
    }


def _render_checkup(screen: CheckupScreen) -> dict[str, Any]:
    from totemviz.session.checkup import text  # noqa: PLC0415 - not needed for the first frame

    result = f"{screen.row.situation.title}: {text.describe_result(screen.row)}."
    status = "" if screen.is_computing else screen.status  # A screen reader would read out every percent.
    buttons = _render_screen_buttons(screen.footer, screen.keymap)
    if not screen.is_computing:  # On a phone, the toolbar's Esc is hidden behind "More."
        buttons += _render_command(screen.keymap, "back", "back")
    return {
        "headline": f"{result} {text.describe_headline(screen.checkup)} {status}".strip(),
        "lessonInfo": {},
        "lesson": "",
        "controls": ["x", "enter", "escape"] if screen.checkup.is_final else ["space", "x", "enter", "escape"],
        "buttonLabels": {"space": "Continue" if screen.checkup.is_stopped else "Stop", "x": "Sandbox"},
        "screenButtons": buttons,
    }


def _render_simulator(app: TotemvizApp) -> dict[str, Any]:
    run = app.workspace.lesson
    is_lesson_visible = run is not None and _is_visible(app.simulator, app)
    return {
        "headline": "" if app.workspace.playback.is_moving else app.simulator.narration.text,
        "lessonInfo": {"name": run.lesson.name, "summary": run.lesson.summary} if run is not None else {},
        "lesson": _render_lesson(app.simulator) if is_lesson_visible else "",
        "talk": _find_talk_state(app.simulator),
    }


def _find_talk_state(simulator: SimulatorScreen) -> str:
    """Return "slide" or "detour" while the user follows a talk, "ready" if one can be begun or resumed, or else ""."""
    if not simulator.has_talk:
        return "ready" if simulator.resumable_talk else ""
    presenter = simulator.presenter
    if presenter.place is None:
        return "ready" if presenter.takes_page_keys else ""
    return "slide" if presenter.shown_place else "detour"


def _render_screen_buttons(footer: KeyFooter, keymap: Keymap) -> str:
    """Return buttons for the footer commands that aren't in the toolbar of a dial, stall, or checkup screen."""
    html = ""
    for hint in footer.hints:
        if hint.command_id in COMMANDS_ON_TOOLBAR:
            continue
        caption = footer.get_caption(hint)
        for command_id in hint.command_ids:
            label = f"{PAIR_SYMBOLS[command_id]} {caption}" if len(hint.command_ids) > 1 else caption
            html += _render_command(keymap, command_id, label)
    return html


def _list_controls(puzzle: PuzzleScreen, keymap: Keymap) -> list[str]:
    command_ids = puzzle.list_useful_commands()
    return [*command_ids, *(key for command_id in command_ids for key in keymap[command_id].key_names)]


def _render_start_menu(start: StartScreen) -> str:
    buttons = "".join(
        _render_option(index, f"<b>{escape(entry.title)}</b><small>{escape(entry.description)}</small>", start.menu)
        for index, entry in enumerate(start.entries)
    )
    return f'<nav id="menu" aria-label="Start menu">{buttons}</nav>'


def _render_lesson(simulator: SimulatorScreen) -> str:
    """Return the lesson and its buttons. In free play, only the button that returns to the lesson is rendered."""
    if simulator.workspace.guiding_lesson is None:
        return f"<p>{_render_button('command', 'lesson.free', 'Back to the lesson')}</p>"
    keymap = simulator.workspace.keymap
    required_ids = [*simulator.lessons.list_key_captions()]
    if simulator.lessons.run.pages.shown is not None:
        required_ids.append("back")
    buttons = _render_footer(simulator.footer, keymap, required_ids)
    heading_class = "challenge" if simulator.hides_cause else ""
    return _render_lesson_text(simulator.lessons.text, keymap, buttons, heading_class)


def _render_lesson_text(text: LessonText, keymap: Keymap, buttons: str, heading_class: str = "") -> str:
    body = "".join(_render_paragraph(paragraph, keymap) for paragraph in text.body)
    prompt = "".join(_render_paragraph(paragraph, keymap) for paragraph in text.prompt)
    if text.asks_for_time:
        prompt += '<input id="field-time" aria-label="Time" placeholder="For example, 5 s" autocapitalize="off">'
    heading = f'<h2 class="{heading_class}"><small>{text.position}</small> {escape(text.title)}</h2>'
    return f"{heading}<div>{body}</div><div>{prompt}</div><p>{buttons}</p>"


def _render_footer(footer: KeyFooter, keymap: Keymap, required_ids: Collection[str] = ()) -> str:
    """Return a button for each footer command that has no button elsewhere or is listed in `required_ids`."""
    omitted = set(COMMANDS_SHOWN_ELSEWHERE).difference(required_ids)
    hints = [hint for hint in footer.hints if hint.command_id not in omitted]
    return "".join(_render_command(keymap, hint.command_id, footer.get_caption(hint)) for hint in hints)


def _render_puzzle(puzzle: PuzzleScreen, keymap: Keymap) -> str:
    """Return the rows and the buttons of a level. The terminal shows its headline."""
    text = puzzle.text
    footer = puzzle.footer
    rows = "".join(
        f'<dt>{escape(label)}</dt><dd class="{mood}">{_render_markdown(words)}</dd>' for label, words, mood in text.rows
    )
    targets = _render_key_buttons(text.targets)
    actions = _render_key_buttons(text.actions)
    prompt = _render_markdown(text.prompt)
    commands = _render_footer(footer, keymap)
    return (
        f"<h2>{escape(puzzle.heading)}</h2><dl>{rows}</dl><p>{prompt}</p>"
        f'<p class="targets">{targets}</p><p class="actions">{actions}</p><p>{commands}</p>'
    )


def _render_key_buttons(buttons: Iterable[tuple[str, str, bool]]) -> str:
    return "".join(_render_button("key", key, caption, selected=is_selected) for key, caption, is_selected in buttons)


def _render_paragraph(paragraph: Paragraph, keymap: Keymap) -> str:
    mark = f'<span class="mark">{paragraph.mark}</span>' if paragraph.mark else ""
    if paragraph.kind == "choice":  # A button can't contain the buttons of keys and terms.
        words = _render_text(render_inline_markup(paragraph.text))
        return f'<button data-key="{paragraph.mark}" class="choice">{mark}<span class="words">{words}</span></button>'
    html = f'{mark}<span class="words">{_render_markdown(paragraph.text, keymap)}</span>'
    css_classes = f"{paragraph.kind} apart" if paragraph.has_gap else paragraph.kind
    return f'<div class="{css_classes}">{html}</div>'


def _render_dialog(screen: Screen[Any]) -> str:
    """Return the HTML of a dialog or the command palette, or "" for any other screen."""
    if isinstance(screen, CommandPalette):
        widgets = (screen.query_one(Input), screen.query_one(OptionList))
        content = "".join(fragment for widget in widgets for fragment in _render_widget(widget))
        return f'<h2>Commands</h2>{content}<div class="buttons">{_render_button("key", "escape", "cancel")}</div>'
    if isinstance(screen, ContextMenu):
        return f'<div class="context-menu">{_render_container(screen)}</div>'
    return "".join(_render_widget(screen)) if isinstance(screen, Dialog) else ""


def _render_widget(widget: Widget) -> Iterator[str]:
    """Yield the HTML of a visible widget of a dialog, and of its descendants."""
    if not widget.display:
        return
    if isinstance(widget, KeyButton):
        yield _render_button("key", widget.key, widget.caption)
    elif isinstance(widget, NodeButton):
        yield _render_button("node", str(widget.nodeid), str(widget.visual), selected=widget.has_class("selected"))
    elif isinstance(widget, Input):
        attributes = f'value="{escape(widget.value)}" placeholder="{escape(widget.placeholder)}"'
        yield f'<input id="field-{widget.id or ""}" {attributes} autocapitalize="off" spellcheck="false">'
    elif isinstance(widget, LinkField):
        yield f'<textarea id="link" aria-label="Link" rows="4" readonly>{escape(widget.link)}</textarea>'
        yield _render_button("copy", "link", "Copy")
    elif isinstance(widget, ChoiceField):
        yield _render_choice_field(widget)
    elif isinstance(widget, OptionList):
        for index, option in enumerate(widget.options):
            html = _render_text(option.prompt)
            yield f"<h3>{html}</h3>" if option.disabled else _render_option(index, html, widget)
    elif isinstance(widget, Label) and (field := _find_labeled_field(widget)) is not None:
        yield f'<label for="field-{field.id}">{_render_text(widget.visual)}</label>'
    elif isinstance(widget, Static):
        tag = "h2" if widget.has_class("heading") else "span"
        yield f"<{tag}>{_render_text(widget.visual)}</{tag}>"
    else:
        yield _render_container(widget)


def _render_container(widget: Widget) -> str:
    html = "".join(fragment for child in widget.children for fragment in _render_widget(child))
    if isinstance(widget, Dialog) or widget.has_class("box"):
        return html
    if isinstance(widget, VerticalScroll):  # Its text is already wrapped to the width of the terminal.
        css_class = "docked" if widget.screen.has_class("docked") else ""
        return f'<pre tabindex="0" class="{css_class}">{html}</pre>'
    css_class = " ".join(sorted(widget.classes & {"buttons", "form"}))
    return f'<div class="{css_class}">{html}</div>'


def _render_choice_field(field: ChoiceField) -> str:
    options = "".join(
        f'<option value="{escape(value)}"{" selected" if value == field.value else ""}>{escape(label)}</option>'
        for value, label in field.choices.items()
    )
    return f'<select id="field-{field.id}">{options}</select>'


def _find_labeled_field(label: Label) -> Widget | None:
    """Return the field that directly follows a label, or None. A dialog's heading isn't a field label."""
    if label.parent is None or label.has_class("heading"):
        return None
    following = dict(pairwise(label.parent.children)).get(label)
    return following if isinstance(following, Input | ChoiceField) else None


def _render_option(index: int, html: str, menu: OptionList) -> str:
    class_attribute = ' class="selected"' if index == menu.highlighted else ""
    return f'<button data-list="{id(menu)}" data-option="{index}"{class_attribute}>{html}</button>'


def _render_markdown(text: str, keymap: Keymap | None = None) -> str:
    """Return the HTML of a line of a lesson. Glossary terms and the keys of `keymap` become buttons."""
    content = render_inline_markup(text)
    buttons = dict[int, str]()
    commands = {keymap.describe(command.id): command for command in keymap.values()} if keymap else {}
    for start, end, style in content.spans:
        words = content.plain[start:end]
        if isinstance(style, Style) and (term := style.meta.get("term")):
            definition = f'data-definition="{escape(GLOSSARY[term])}"'
            buttons[start] = f'<button class="term" popovertarget="definition" {definition}>{escape(words)}</button>'
        elif keymap and style == CODE_STYLE and (command := commands.get(words)):
            _, _, label = words.rpartition(" ▸ ")  # The button runs the command without the command palette.
            buttons[start] = _render_command(keymap, command.id, label)
    return _render_text(content, buttons)


def _render_text(content: object, replacements: Mapping[int, str] | None = None) -> str:
    """Return the HTML of styled text, in which each span is bold or small.

    `replacements` has the HTML to use instead for some spans, by the index of their first character.
    """
    assert isinstance(content, Content)
    html = ""
    position = 0
    tones = {start: tone for start, _, tone in list_colored_spans(content)}
    for start, end, style in content.spans:
        if start < position:  # This span overlaps the previous one.
            continue
        tag = "small" if "dim" in str(style) else "b"
        html += escape(content.plain[position:start])
        span = (replacements or {}).get(start) or f"<{tag}>{escape(content.plain[start:end])}</{tag}>"
        html += f'<span class="tone-{tones[start]}">{span}</span>' if start in tones else span
        position = end
    return html + escape(content.plain[position:])


def _render_command(keymap: Keymap, command_id: str, label: str) -> str:
    keys = keymap[command_id].key_names
    return _render_button("key", keys[0], label) if keys else _render_button("command", command_id, label)


def _render_button(kind: str, value: str, label: str, *, selected: bool = False) -> str:
    class_attribute = ' class="selected"' if selected else ""
    return f'<button data-{kind}="{escape(value)}"{class_attribute}>{escape(label)}</button>'
