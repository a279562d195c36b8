"""The dialogs that keep a chapter, list the chapters, and show the title slide."""

from collections.abc import Sequence
from dataclasses import replace
from typing import ClassVar

from textual import on
from textual.app import ComposeResult
from textual.binding import Binding, BindingType
from textual.content import Content
from textual.widgets import Input, Label

from totemviz.formatting import format_count
from totemviz.model.narration.formatting import format_node
from totemviz.sanitize import escape_controls
from totemviz.session.simulation import Simulation
from totemviz.session.talk import Chapter, Talk
from totemviz.session.talks.chapter_drafts import Draft
from totemviz.session.talks.chapter_viewer import create_viewer, show_step
from totemviz.sim.scenario_limits import MAX_CHAPTER_STEPS, MAX_NOTE_CHARS, MAX_TITLE_CHARS
from totemviz.tui.commands.table import Keymap
from totemviz.tui.widgets.choice_field import ChoiceField
from totemviz.tui.widgets.dialogs import MenuDialog, MenuItem, PromptDialog, PromptField, TextDialog
from totemviz.views.drawing.text import truncate
from totemviz.views.names import DETAILS_PAGES

NOTE_LABEL = "Note that the audience sees on the first slide (optional)"
UNDO_CAPTION = "undo"

_HEADLINE_WIDTH = 60


def explain_talks(keymap: Keymap) -> str:
    """Return the lines that say how to prepare a talk."""
    command_ids = ("step.next", "chapter.keep", "restart", "page.down", "save", "export.slides")
    step, keep, restart, page, save, export = map(keymap.describe, command_ids)
    return (
        f"1. Send a message or inject a fault, and press {step} to step.\n"
        f"2. Press {keep} to keep those steps as a chapter.\n"
        f"3. Play the next part. For a clean cluster, press {restart} first.\n"
        f"4. Press {page} to present, and {save} to save.\n"
        f"5. For a handout, press {export}."
    )


def check_title(text: str) -> str:
    """Return `text`, or raise `ValueError` if it is empty or too long."""
    if not 0 < len(text) <= MAX_TITLE_CHARS:
        raise ValueError(f"Enter a title with 1 to {MAX_TITLE_CHARS} characters.")
    return text


def check_note(text: str) -> str:
    """Return `text`, or raise `ValueError` if it is too long."""
    if len(text) > MAX_NOTE_CHARS:
        raise ValueError(f"The note has {len(text)} characters. Shorten it to {MAX_NOTE_CHARS}.")
    return text


def describe_extent(chapter: Chapter) -> str:
    """Return a phrase such as "9 steps in the ring, 2 hidden"."""
    look = chapter.look
    view = f"{look.view.title()} {'page' if look.view in DETAILS_PAGES else 'view'}"
    shown_count = len(chapter.slide_indexes)
    text = f"{format_count(shown_count, 'step')} in the {look.picture if look.view == 'cluster' else view}"
    if look.has_inspector:
        text += " with the inspector"
    hidden_count = len(chapter.steps) - shown_count
    return f"{text}, {hidden_count} hidden" if hidden_count else text


class KeepDialog(PromptDialog[Chapter]):
    """A dialog that shows what a new chapter would contain, and asks for its title and note.

    Args:
        session: The simulation that the chapter belongs to.
        drafts: The chapters to choose from. The first one is selected.
        remark: A sentence to add to the summary, or "".
        keymap: The keys that the summary mentions.
    """

    BINDINGS: ClassVar[list[BindingType]] = [Binding("enter", "keep", show=False)]

    def __init__(self, session: Simulation, drafts: Sequence[Draft], remark: str, keymap: Keymap) -> None:
        self._session = session
        self._drafts = drafts
        self._draft = drafts[0]
        self._remark = remark
        self._keymap = keymap
        fields = [PromptField("Title", self._suggest_title()), PromptField(NOTE_LABEL)]
        super().__init__(f"Keep chapter {len(session.talk.chapters) + 1}", fields, self._create_chapter, "keep")

    def compose_content(self) -> ComposeResult:
        yield Label(self._summarize(), id="summary")
        *fields, error = super().compose_content()
        yield from fields
        if len(self._drafts) > 1:
            yield Label("Steps to keep")
            yield ChoiceField(dict(map(self._describe_choice, range(len(self._drafts)))), "0", id="extent")
        yield error

    def _describe_choice(self, index: int) -> tuple[str, str]:
        draft = self._drafts[index]
        count = len(draft.chapter.steps)
        if count == 1:
            return str(index), "only this moment"
        if draft.repeats_steps:
            return str(index), f"{count} steps, including some that are already kept"
        if index > 0:
            return str(index), f"{count} steps, from a later action"
        return str(index), f"the first {count} steps" if draft.is_cut_short else f"all {count} steps"

    @on(ChoiceField.Changed)
    def choose_draft(self, message: ChoiceField.Changed) -> None:
        title = self.query_one("#input-0", Input)
        has_own_title = title.value != self._suggest_title()
        self._draft = self._drafts[int(message.field.value)]
        self.query_one("#summary", Label).update(self._summarize())
        if not has_own_title:
            title.value = self._suggest_title()

    def _suggest_title(self) -> str:
        first_headline, _ = self._read_headlines()
        return truncate(first_headline.removesuffix("."), MAX_TITLE_CHARS)

    def _read_headlines(self) -> tuple[str, str]:
        """Return the first sentences of the first and the last step of the selected draft."""
        chapter = self._draft.chapter
        viewer = create_viewer(self._session, chapter)
        first, last = ("".join(show_step(viewer, chapter, index).headline[:1]) for index in (0, len(chapter.steps) - 1))
        return escape_controls(first), escape_controls(last)

    def _summarize(self) -> Content:
        draft = self._draft
        first, last = (truncate(headline, _HEADLINE_WIDTH) for headline in self._read_headlines())
        extent = describe_extent(draft.chapter)
        if nodeid := draft.chapter.look.node:  # All steps take its point of view, even those before it was selected.
            extent += f", with {format_node(self._session.cursor.state, nodeid)} selected"
        lines = [Content.styled(escape_controls(extent), "$foreground")]
        if len(draft.chapter.steps) > 1:
            lines += [Content(f"From  {first}"), Content(f"To    {last}")]
            if draft.inherited_faults:
                lines.append(Content(escape_controls(f"Before this chapter, {draft.inherited_faults}.")))
        elif len(self._drafts) == 1:
            lines.append(Content("To keep more, cancel and go through some steps first."))
        if draft.is_cut_short:
            keep = self._keymap.describe("chapter.keep")
            warning = (
                f"A chapter has at most {MAX_CHAPTER_STEPS} steps. To keep the rest, press {keep} again afterward."
            )
            lines.append(Content.styled(warning, "$warning"))
        if self._remark:
            lines.append(Content(self._remark))
        return Content("\n").join(lines)

    def action_keep(self) -> None:
        self.submit_fields()

    def _create_chapter(self, title: str, note: str) -> Chapter:
        return replace(self._draft.chapter, title=check_title(title), note=check_note(note))


class ChapterList(MenuDialog[object]):
    """The list of the talk's title and its chapters. Each change takes effect immediately, so Escape only closes it."""

    MIN_WIDTH = 78
    ESCAPE_CAPTION = "close"

    def __init__(self, items: Sequence[MenuItem[object]], initial: object, *, can_undo: bool) -> None:
        keys = {"enter": "go", "e": "edit", "minus": "up", "plus": "down", "d": "delete"}
        super().__init__("Talk", items, keys | ({"u": UNDO_CAPTION} if can_undo else {}), initial)


class TitleSlide(TextDialog):
    """The title, the author, and the chapters of a talk, on an otherwise empty screen. A remote's keys close it."""

    BINDINGS: ClassVar[list[BindingType]] = [Binding("pagedown,right", "cancel", show=False, priority=True)]

    def __init__(self, talk: Talk) -> None:
        contents = [f"{number}. {chapter.title}" for number, chapter in enumerate(talk.chapters, start=1)]
        lines = [talk.author, "", *contents] if talk.author else contents
        super().__init__(escape_controls(talk.display_title), map(escape_controls, lines), "begin")
