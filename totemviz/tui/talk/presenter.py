"""The controller that moves through a talk.

The *place* is the step of the talk that was shown last. If the screen shows anything else, the user is on a *detour*.
"""

from functools import partial
from typing import NamedTuple, Protocol
from weakref import WeakKeyDictionary

from totemviz.session.session import Session
from totemviz.session.simulation import Simulation
from totemviz.session.stepper import Stepper
from totemviz.session.talk import Chapter, Identity, Look
from totemviz.session.talks.chapter_viewer import create_viewer, go_to_step, show_step
from totemviz.tui.talk.dialogs import TitleSlide
from totemviz.tui.terminal.delayed_call import call_after_delay
from totemviz.tui.widgets.footer import HIGH_PRIORITY, RAISED_PRIORITY, TOP_PRIORITY, KeyHint
from totemviz.tui.workspace.state import Workspace

_PREPARATION_INTERVAL_S = 0.5
"""While the first slide is shown, one chapter's viewer is created per interval, so that a jump doesn't wait for it."""


class Stage(Protocol):
    """The part of the simulator's screen that a talk controls. `WorkspaceScreen` documents the members."""

    workspace: Workspace

    @property
    def look(self) -> Look: ...

    @property
    def has_overlay(self) -> bool: ...

    def apply_look(self, look: Look) -> None: ...


class Place(NamedTuple):
    """A chapter, and the index of one of its steps."""

    chapter: Chapter
    step_index: int

    @property
    def is_hidden(self) -> bool:
        return self.chapter.steps[self.step_index].is_hidden


class Presenter:
    """Moves through the talk of the open simulation. Except for `leave`, the methods require at least one chapter."""

    def __init__(self, stage: Stage) -> None:
        self._stage = stage
        self._workspace = stage.workspace
        self._place: Place | None = None
        self._shown_look: Look | None = None
        """The look that the screen had after the last move, or None during a move."""
        self._viewers: WeakKeyDictionary[Identity, Session] = WeakKeyDictionary()
        """The viewer of each chapter that has been shown. It is freed together with the chapter."""
        self._has_announced_end = False

    @property
    def _session(self) -> Simulation:
        return self._workspace.simulation

    @property
    def place(self) -> Place | None:
        """The step that was shown last, or None if the user isn't presenting or has deleted its chapter."""
        if self._place is None:
            return None
        chapter = self._session.talk.find(self._place.chapter.identity)
        return None if chapter is None else Place(chapter, self._place.step_index)

    @property
    def shown_place(self) -> Place | None:
        """The step of the talk that is on the screen, or None on a detour or outside the talk."""
        if (place := self.place) is None:
            return None
        chapter, index = place
        is_at_step = self._session.branch is chapter.branch and self._session.moment == chapter.steps[index].moment
        has_look = self._shown_look in (None, self._stage.look) and not self._stage.has_overlay
        return place if is_at_step and has_look and not self._workspace.playback.is_moving else None

    @property
    def takes_page_keys(self) -> bool:
        """Whether the page keys move through the talk. Before it begins, they scroll in a view that no chapter uses."""
        views = {"cluster", *(chapter.look.view for chapter in self._session.talk.chapters)}
        return self.place is not None or self._stage.look.view in views

    @property
    def _page_command_ids(self) -> tuple[str, str]:
        """The IDs of the commands that lead from a slide to the next one and to the previous one."""
        return ("step.next", "step.back") if self._workspace.keymap.is_touch_screen else ("page.down", "page.up")

    def get_slide(self) -> Stepper | None:
        """Return a stepper whose session and step the screen must draw, or None if the screen isn't at a kept step."""
        if (place := self.shown_place) is None:
            return None
        chapter, index = place
        return show_step(self._get_viewer(self._session, chapter), chapter, index)

    def _get_viewer(self, session: Simulation, chapter: Chapter) -> Session:
        if chapter.identity not in self._viewers:
            self._viewers[chapter.identity] = create_viewer(session, chapter)
        return self._viewers[chapter.identity]

    # Moving

    def show(self, chapter: Chapter, index: int | None = None) -> None:
        """Go to a step of a chapter, which by default is its first slide, and restore the chapter's look."""
        workspace = self._workspace
        place = Place(chapter, chapter.slide_indexes[0] if index is None else index)
        if self.shown_place != Place(chapter, place.step_index - 1):
            workspace.playback.seek_count += 1  # Only the move to the next step is animated.
        workspace.playback.pause()
        workspace.conclusion = workspace.notice = ""
        workspace.picked_event_id = -1
        go_to_step(self._session, *place)
        self._place = place
        self._has_announced_end = False
        self._shown_look = None
        self._stage.apply_look(chapter.look)
        self._shown_look = self._stage.look
        workspace.refresh()

    def open(self) -> None:
        """Begin at the first slide. A resumed session stays where it was, which can be a step of the talk."""
        session = self._session
        for number, chapter in enumerate(session.talk.chapters, start=1):
            prepare = partial(self._get_viewer, session, chapter)
            call_after_delay(self._workspace.screen, number * _PREPARATION_INTERVAL_S, prepare)
        if place := self.place:  # The user has returned from another session.
            self.show(*place)
        elif session.resumed_from is None:
            self.show(session.talk.chapters[0])
            self._workspace.show_notice(self._explain_paging(), is_optional=True)
        elif places := self.list_places_at_cursor():
            in_view = (place for place in places if place.chapter.look.view == self._stage.look.view)
            self.show(*next(in_view, places[0]))

    def _explain_paging(self) -> str:
        forward, back = map(self._workspace.keymap.describe, self._page_command_ids)
        return f"Press {forward} for the next slide, or {back} for the title."

    def clear_outdated_notice(self) -> None:
        """Remove the first slide's advice on turning the page, which is wrong on a detour."""
        workspace = self._workspace
        if self.place and not self.shown_place and workspace.notice == self._explain_paging():
            workspace.notice = ""

    def list_places_at_cursor(self) -> list[Place]:
        """Return the kept steps that the cursor is at, whether or not the user is presenting."""
        session = self._session
        chapters = [chapter for chapter in session.talk.chapters if chapter.branch is session.branch]
        return [
            Place(chapter, index)
            for chapter in chapters
            for index, step in enumerate(chapter.steps)
            if step.moment == session.moment
        ]

    def leave(self) -> None:
        """Stop presenting, so that the talk begins at its first slide again."""
        self._place = None

    def turn_page(self, direction: int) -> None:
        """Show the next (1) or previous (-1) slide. This also begins the talk, and ends a detour."""
        if (place := self.place) is None:
            self.show(self._session.talk.chapters[0])
            return
        if self.shown_place is None:
            self.show(*place)
            return
        chapter, index = place
        ahead = [other for other in chapter.slide_indexes[::direction] if (other - index) * direction > 0]
        if ahead:
            self.show(chapter, ahead[0])
        elif neighbor := self._find_neighbor(chapter, direction):
            self.show(neighbor, neighbor.slide_indexes[0 if direction > 0 else -1])
        elif direction < 0:
            self._workspace.show_dialog(TitleSlide(self._session.talk))
        else:
            self._workspace.show_notice("This is the end of the talk.")

    def go_to_chapter(self, direction: int) -> None:
        """Go to the next (1) or previous (-1) chapter. From inside a chapter, going back first restarts it."""
        if (place := self.place) is None:
            self.show(self._session.talk.chapters[0])
            return
        chapter, index = place
        is_inside = self.shown_place is None or index > chapter.slide_indexes[0]
        if target := chapter if direction < 0 and is_inside else self._find_neighbor(chapter, direction):
            self.show(target)
        else:
            self._workspace.show_notice(f"This is the {'last' if direction > 0 else 'first'} chapter.")

    def _find_neighbor(self, chapter: Chapter, direction: int) -> Chapter | None:
        chapters = self._session.talk.chapters
        index = self._session.talk.get_number(chapter) - 1 + direction
        return chapters[index] if 0 <= index < len(chapters) else None

    def step(self, direction: int) -> bool:
        """Handle an arrow key, which also stops at hidden steps. Return False if the key begins a detour instead.

        At the end of a chapter, the first press only warns, because the next step might give away the story.
        """
        if (place := self.shown_place) is None:
            return False
        if self._workspace.keymap.is_touch_screen:  # The buttons for stepping are the only remote there.
            self.turn_page(direction)
            return True
        chapter, index = place
        if 0 <= index + direction < len(chapter.steps):
            self.show(chapter, index + direction)
            return True
        if direction < 0 or self._has_announced_end:
            return False
        self._has_announced_end = True
        page, step = map(self._workspace.keymap.describe, ("page.down", "step.next"))
        self._workspace.show_notice(f"The chapter ends here. Press {page} to continue, or {step} again for a detour.")
        return True

    # The header and the footer

    def describe_place(self) -> tuple[str, ...]:
        """Return a long and a short wording of the user's place in the talk, or () outside the talk."""
        if (place := self.place) is None:
            return ()
        chapter, index = place
        number = self._session.talk.get_number(chapter)
        if self.shown_place is None:
            return f"Detour from chapter {number}", "Detour"
        slides = chapter.slide_indexes
        counter = "hidden" if place.is_hidden else f"{slides.index(index) + 1}/{len(slides)}"
        step = "hidden step" if place.is_hidden else f"step {counter}"
        chapter_count = len(self._session.talk.chapters)
        return f"Chapter {number}/{chapter_count}, {step}: {chapter.title}", f"Ch. {number}, {counter}: {chapter.title}"

    def extend_hints(self, usual_hints: tuple[KeyHint, ...]) -> tuple[KeyHint, ...]:
        """Return the keys for the footer, given those that it would have without a talk."""
        save = (KeyHint("save", priority=RAISED_PRIORITY),) if self._session.has_unsaved_talk else ()
        if place := self.shown_place:
            forward_id, _ = self._page_command_ids
            return (
                KeyHint(forward_id, "slide", TOP_PRIORITY),
                KeyHint("chapter.next", priority=RAISED_PRIORITY),
                KeyHint("chapter.hide", "show" if place.is_hidden else "hide", HIGH_PRIORITY),
                KeyHint("chapter.keep", "note"),
                KeyHint("talk", priority=RAISED_PRIORITY),
                *save,
            )
        hints = (KeyHint("chapter.keep", priority=HIGH_PRIORITY), *usual_hints, KeyHint("talk"), *save)
        if not self.takes_page_keys:
            return hints
        page = KeyHint("page.down", "return" if self.place else "present", TOP_PRIORITY, is_paired=False)
        return page, *(hint for hint in hints if hint.command_id != "page.down")
