"""The controller that keeps chapters and edits the talk."""

from dataclasses import replace

from totemviz.formatting import format_count
from totemviz.jobs import Job
from totemviz.model.steps.layers import Picture
from totemviz.sanitize import escape_controls
from totemviz.session.simulation import Simulation
from totemviz.session.talk import Chapter, Look
from totemviz.session.talks.chapter_drafts import Draft, list_drafts_job
from totemviz.sim.scenario_limits import MAX_CHAPTERS
from totemviz.tui.talk.dialogs import (
    NOTE_LABEL,
    UNDO_CAPTION,
    ChapterList,
    KeepDialog,
    check_note,
    check_title,
    describe_extent,
    explain_talks,
)
from totemviz.tui.talk.presenter import Place, Presenter, Stage
from totemviz.tui.widgets.dialogs import MenuChoice, MenuItem, PromptDialog, PromptField

_TITLE_ROW = "title"
_MOVES = {"minus": -1, "plus": 1}


class TalkEditor:
    """Keeps, edits, reorders, and deletes the chapters of the open simulation."""

    def __init__(self, stage: Stage, presenter: Presenter) -> None:
        self._stage = stage
        self._presenter = presenter
        self._workspace = stage.workspace
        self._toggled: list[Place] = []
        """The steps that the user has hidden or shown again, oldest first."""

    @property
    def _session(self) -> Simulation:
        return self._workspace.simulation

    # Keeping

    def keep(self) -> None:
        """Offer to keep the steps that led to the cursor. If the step is part of the talk, edit its notes instead."""
        workspace = self._workspace
        workspace.playback.pause()
        workspace.has_begun_talk = True
        look = self._stage.look
        same_steps = (place for place in self._presenter.list_places_at_cursor() if place.chapter.look == look)
        if place := self._presenter.shown_place or next(same_steps, None):
            self._edit_notes(place)
        elif len(self._session.talk.chapters) >= MAX_CHAPTERS:
            workspace.show_notice(f"A talk can have at most {MAX_CHAPTERS} chapters. Delete one first.")
        else:
            job = self._prepare_dialog_job(look)
            workspace.run_job(job, lambda dialog: workspace.show_dialog(dialog, self._add), "Counting the steps")

    def _prepare_dialog_job(self, look: Look) -> Job[KeepDialog]:
        drafts = yield from list_drafts_job(self._session, look)
        remark = "Comparisons and filters aren't kept." if self._stage.has_overlay else ""
        if look.view == "cluster" and look.picture is Picture.RACK:  # The rack skips Totem's membership protocol.
            on_ring: list[Draft] = yield from list_drafts_job(self._session, look._replace(picture=Picture.RING))
            if (count := len(on_ring[0].chapter.steps)) > len(drafts[0].chapter.steps):
                key = self._workspace.keymap.describe("subject")
                remark += (
                    f" The ring shows {count} steps, but omits files and disks. For the ring, cancel and press {key}."
                )
        return KeepDialog(self._session, drafts, remark.strip(), self._workspace.keymap)

    def _add(self, chapter: Chapter) -> None:
        talk = self._session.talk
        self._session.talk = talk.with_chapters((*talk.chapters, chapter))
        self._presenter.leave()
        restart, present = map(self._workspace.keymap.describe, ("restart", "page.down"))
        number = len(talk.chapters) + 1
        self._workspace.show_notice(
            f"Kept chapter {number}. Continue, or press {restart} for a clean cluster or {present} to present."
        )

    # Editing a step

    def toggle_step(self) -> None:
        """Hide the step on the screen from the talk, or show it again."""
        workspace = self._workspace
        if (place := self._presenter.shown_place) is None:
            page = workspace.keymap.describe("page.down")
            workspace.show_notice(f"You can hide a step while you present. Press {page} to go to the talk.")
        else:
            self._toggled.append(place)
            self._toggle(place)

    def undo_toggle(self) -> None:
        """Go to the step that was last hidden or shown again, and reverse that."""
        while self._toggled:
            earlier_version, index = self._toggled.pop()
            if chapter := self._session.talk.find(earlier_version.identity):
                self._presenter.show(chapter, index)
                self._toggle(Place(chapter, index))
                return
        key = self._workspace.keymap.describe("talk")
        self._workspace.show_notice(f"There is nothing to undo. To edit the chapters, press {key}.")

    def _toggle(self, place: Place) -> None:
        workspace = self._workspace
        back, forward = map(workspace.keymap.describe, ("step.back", "step.next"))
        chapter, index = place
        if chapter.slide_indexes == [index]:
            workspace.show_notice("This is the chapter's only slide. To remove it, delete the chapter.")
            return
        self._replace(chapter.with_step(index, chapter.steps[index]._replace(is_hidden=not place.is_hidden)))
        hidden = f"The talk now skips this step. Only {back} and {forward} stop here."
        workspace.show_notice("The talk includes this step again." if place.is_hidden else hidden)

    def _edit_notes(self, place: Place) -> None:
        chapter, index = place
        step = chapter.steps[index]
        has_chapter_note = index == chapter.slide_indexes[0] and not step.note

        def parse(note: str) -> Chapter:
            if has_chapter_note:
                return replace(chapter, note=check_note(note))
            return chapter.with_step(index, step._replace(note=check_note(note)))

        label = f"This step is in chapter {self._session.talk.get_number(chapter)}. Its note appears below the picture."
        field = PromptField(label, chapter.note if has_chapter_note else step.note)
        self._workspace.show_dialog(PromptDialog("Edit the note", [field], parse), self._replace)

    def _replace(self, chapter: Chapter) -> None:
        self._session.talk = self._session.talk.with_edited(chapter)
        self._workspace.refresh()

    # The list of chapters

    def show_list(self, selected: Chapter | str | None = None) -> None:
        """Open the list of chapters. It begins at `selected`, or else at the chapter that was shown or kept last."""
        talk = self._session.talk
        self._workspace.playback.pause()
        self._workspace.has_begun_talk = True
        self._workspace.refresh()
        details = ", ".join(filter(None, (talk.author, format_count(len(talk.chapters), "chapter"))))
        items: list[MenuItem[object]] = [
            MenuItem(_TITLE_ROW, escape_controls(f"Title: {talk.display_title}"), escape_controls(details))
        ]
        for number, chapter in enumerate(talk.chapters, start=1):
            mark = "(might differ) " if chapter.might_differ else ""  # After a long title, it would be cut off.
            label = escape_controls(f"{number} {mark}{chapter.title}")
            items.append(MenuItem(chapter.identity, label, describe_extent(chapter)))
        # A chapter can't be restored if its branch has been deleted too.
        restorable = [entry for entry in self._session.deleted_chapters if entry[1].branch in self._session.branches]
        self._session.deleted_chapters = restorable
        can_undo = bool(restorable) and len(talk.chapters) < MAX_CHAPTERS
        if can_undo:
            _, deleted = restorable[-1]
            undo = self._workspace.keymap.choose_wording(keys="u", touch=UNDO_CAPTION)
            items.append(MenuItem(None, escape_controls(f"Press {undo} to restore “{deleted.title}”.")))
        elif not talk.chapters:
            items.append(MenuItem(None, explain_talks(self._workspace.keymap)))
        place = self._presenter.place
        selected = selected or (place.chapter if place else next(reversed(talk.chapters), _TITLE_ROW))
        initial = selected.identity if isinstance(selected, Chapter) else selected
        self._workspace.show_dialog(ChapterList(items, initial, can_undo=can_undo), self._handle_choice)

    def _handle_choice(self, choice: MenuChoice[object]) -> None:
        talk = self._session.talk
        chapter = talk.find(choice.value)
        if choice.key == "u":
            self._restore_chapter()
        elif chapter is None and choice.key in ("enter", "e"):
            self._edit_title()
        elif chapter is None:
            self.show_list(_TITLE_ROW)
        elif choice.key == "enter":
            self._presenter.show(chapter)
        elif choice.key == "e":
            self._edit_chapter(chapter)
        elif choice.key == "d":
            self._delete_chapter(chapter)
        else:
            index = max(0, talk.get_number(chapter) - 1 + _MOVES[choice.key])
            self._session.talk = talk.without(chapter).with_inserted(index, chapter)
            self.show_list(chapter)

    def _delete_chapter(self, chapter: Chapter) -> None:
        index = self._session.talk.get_number(chapter) - 1
        self._session.deleted_chapters.append((index, chapter))
        talk = self._session.talk = self._session.talk.without(chapter)
        self.show_list(next(reversed(talk.chapters[: index + 1]), None))

    def _restore_chapter(self) -> None:
        index, chapter = self._session.deleted_chapters.pop()
        self._session.talk = self._session.talk.with_inserted(index, chapter)
        self.show_list(chapter)

    def _edit_title(self) -> None:
        talk = self._session.talk

        def apply(title: str, author: str) -> bool:
            self._session.talk = replace(talk, title=check_title(title), author=author and check_title(author))
            return True

        fields = [PromptField("Title", talk.display_title), PromptField("Your name or course (optional)", talk.author)]
        self._prompt(PromptDialog("Edit the title slide", fields, apply), _TITLE_ROW)

    def _edit_chapter(self, chapter: Chapter) -> None:
        def apply(title: str, note: str) -> bool:
            self._replace(replace(chapter, title=check_title(title), note=check_note(note)))
            return True

        fields = [PromptField("Title", chapter.title), PromptField(NOTE_LABEL, chapter.note)]
        self._prompt(PromptDialog(f"Edit chapter {self._session.talk.get_number(chapter)}", fields, apply), chapter)

    def _prompt(self, dialog: PromptDialog[bool], row: Chapter | str) -> None:
        """Open a dialog, and return to a row of the list even if the user cancels it."""
        self._workspace.screen.app.push_screen(dialog, lambda _: self.show_list(row))
