"""The table of all commands, from which the key bindings, footer, help, command palette, and start menu are built.

To add a command, add an `action_*` method to `SimulatorScreen` and `SimulatorActions`, and a row to `COMMANDS`. If the
command also works on the start screen, add the method to `TotemvizApp` and `AppActions` instead.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from enum import StrEnum
from typing import NamedTuple

from textual.binding import Binding

from totemviz.lessons.tracks import MENU_TRACKS, PUZZLE_TRACK, TRACKS
from totemviz.tui.commands.key_actions import AppActions, SimulatorActions, format_action, format_app_action


class CommandGroup(StrEnum):
    """The section of the help in which a command is listed. The values are the headings."""

    TIME = "Move in time"
    LOOK = "Look around"
    CHANGE = "Change the cluster"
    LESSON = "In a lesson"
    GENERAL = "General"
    OPEN = "Open"


class Command(NamedTuple):
    """Something that the user can do with a key, with the mouse, or from the command palette.

    Attributes:
        id: The stable name that settings files and lessons use, such as `step.next`.
        title: The name in the help and in the command palette.
        action: The Textual action that runs the command, such as `change_speed(1)`. With the prefix `app.`, it belongs
            to the app, and otherwise to the simulator screen.
        keys: Textual key names, separated by commas, or "" if the command has no key.
        caption: The short name in the footer, or "" to use the title.
        description: One more line for the command palette and the start menu.
        group: The section of the help.
    """

    id: str
    title: str
    action: str
    keys: str = ""
    caption: str = ""
    description: str = ""
    group: CommandGroup = CommandGroup.GENERAL

    @property
    def is_global(self) -> bool:
        """Whether the command belongs to the app, so that it also works on the start screen."""
        return self.action.startswith("app.")

    @property
    def key_names(self) -> list[str]:
        """The Textual names of the command's keys, or an empty list if it has none."""
        return [name.strip() for name in self.keys.split(",")] if self.keys else []

    @property
    def key_label(self) -> str:
        """The short form of the first key, such as "^p", or "" if the command has no key."""
        return format_key(self.key_names[0]) if self.keys else ""

    @property
    def prose_label(self) -> str:
        """The first key as it is written in a sentence, such as "Ctrl+P", or "" if the command has no key."""
        label = self.key_label
        if len(label) == 1:
            return f"Shift+{label}" if label.isupper() else label
        return label.replace("^", "ctrl+").title().replace("Pgup", "PgUp").replace("Pgdn", "PgDn")


_KEY_LABELS = {
    "left": "←",
    "right": "→",
    "up": "↑",
    "down": "↓",
    "escape": "esc",
    "pageup": "pgup",
    "pagedown": "pgdn",
    "plus": "+",
    "minus": "-",
    "slash": "/",
    "question_mark": "?",
}


def format_key(name: str) -> str:
    """Return the short label of a Textual key name, such as "→" for `right` or "^p" for `ctrl+p`."""
    return _KEY_LABELS.get(name, name.replace("ctrl+", "^"))


def _group(group: CommandGroup, *commands: Command) -> Iterator[Command]:
    return (command._replace(group=group) for command in commands)


COMMANDS = (
    *_group(
        CommandGroup.TIME,
        Command("step.next", "Step forward", format_action(SimulatorActions.action_step), "right", "step"),
        Command("step.back", "Step back", format_action(SimulatorActions.action_step, backward=True), "left", "step"),
        Command(
            "step.size",
            "Choose the step size",
            format_action(SimulatorActions.action_choose_step_size),
            "s",
            "step size",
        ),
        Command("play", "Run or pause", format_action(SimulatorActions.action_play), "space", "run"),
        Command(
            "faster", "Run faster", format_action(SimulatorActions.action_change_speed, 1), "plus,equals_sign", "speed"
        ),
        Command("slower", "Run slower", format_action(SimulatorActions.action_change_speed, -1), "minus", "speed"),
        Command("start", "Go to the start", format_action(SimulatorActions.action_go_to_start), "home", "start"),
        Command("end", "Go to the end", format_action(SimulatorActions.action_go_to_end), "end", "now"),
        Command("goto", "Go to a time or event", format_action(SimulatorActions.action_go_to), "g", "go to"),
        Command("play.back", "Run backward", format_action(SimulatorActions.action_play, backward=True)),
        Command("problem.next", "Go to the next problem", format_action(SimulatorActions.action_go_to_problem, 1)),
        Command("problem.back", "Go to the previous problem", format_action(SimulatorActions.action_go_to_problem, -1)),
        Command(
            "breakpoints",
            "Breakpoints",
            format_action(SimulatorActions.action_breakpoints),
            description="Pause when a condition becomes true",
        ),
    ),
    *_group(
        CommandGroup.LOOK,
        Command("view.cluster", "Cluster view", format_action(SimulatorActions.action_show, "cluster"), "1"),
        Command("view.timeline", "Timeline view", format_action(SimulatorActions.action_show, "timeline"), "2"),
        Command("view.sequence", "Sequence view", format_action(SimulatorActions.action_show, "sequence"), "3"),
        Command("view.details", "Details view", format_action(SimulatorActions.action_show, "details"), "4"),
        Command(
            "tab.next", "Next page of Details", format_action(SimulatorActions.action_cycle_page, 1), "tab", "page"
        ),
        Command("up", "Previous node or row", format_action(SimulatorActions.action_move, -1), "up", "select"),
        Command("down", "Next node or row", format_action(SimulatorActions.action_move, 1), "down", "select"),
        Command("page.up", "Scroll up", format_action(SimulatorActions.action_move_page, -1), "pageup", "scroll"),
        Command("page.down", "Scroll down", format_action(SimulatorActions.action_move_page, 1), "pagedown", "scroll"),
        Command("node.next", "Select the next node", format_action(SimulatorActions.action_cycle_node, 1), "n", "node"),
        Command("subject", "Change the subject", format_action(SimulatorActions.action_change_subject), "v", "subject"),
        Command("zoom", "Change the zoom level", format_action(SimulatorActions.action_zoom), "z", "zoom"),
        Command(
            "timeline.steps",
            "List all steps of the incident",
            format_action(SimulatorActions.action_toggle_all_steps),
            "l",
            "all steps",
        ),
        Command("filter", "Filter the events", format_action(SimulatorActions.action_filter), caption="filter"),
        Command(
            "compare.next",
            "Compare models or runs",
            format_action(SimulatorActions.action_compare_runs),
            "c",
            "compare",
        ),
        Command("tab.why", "Explain why this happened", format_action(SimulatorActions.action_explain), "y", "why"),
        Command("tab.events", "Show the events", format_action(SimulatorActions.action_show, "events")),
        Command(
            "tab.log",
            "Show the log",
            format_action(SimulatorActions.action_show, "log"),
            description="What corosync and pmxcfs logged",
        ),
        Command(
            "tab.packet",
            "Show the packet",
            format_action(SimulatorActions.action_show, "packet"),
            description="The bytes of the current packet",
        ),
        Command(
            "tab.source",
            "Show the source code",
            format_action(SimulatorActions.action_show, "source"),
            description="The code behind this event",
        ),
        Command(
            "tab.files",
            "Show the files",
            format_action(SimulatorActions.action_show, "files"),
            description="/etc/pve, compared between nodes",
        ),
        Command("tab.node", "Show the node's details", format_action(SimulatorActions.action_show, "node")),
        Command("origins", "Find where a value comes from", format_action(SimulatorActions.action_show_value_origins)),
        Command(
            "compare.choose",
            "Choose a run to compare with",
            format_action(SimulatorActions.action_compare_runs, choose=True),
        ),
        Command("compare", "Compare two nodes or branches", format_action(SimulatorActions.action_compare)),
        Command(
            "report",
            "Show the diagnosis",
            format_action(SimulatorActions.action_show_report),
            description="What the logs or the capture reveal",
        ),
        Command(
            "about",
            "About this recording",
            format_action(SimulatorActions.action_show_recording_description),
            description="What to look for, and how it differs from production",
        ),
    ),
    *_group(
        CommandGroup.CHANGE,
        Command("write", "Write to /etc/pve", format_action(SimulatorActions.action_write), "w", "write"),
        Command("fault", "Inject a fault", format_action(SimulatorActions.action_inject_fault), "x", "fault"),
        Command("undo", "Undo", format_action(SimulatorActions.action_undo), "u", "undo"),
        Command("redo", "Redo", format_action(SimulatorActions.action_redo)),
        Command(
            "packets",
            "Drop or delay a packet",
            format_action(SimulatorActions.action_change_packet),
            description="Choose a packet in flight",
        ),
        Command(
            "whatif",
            "What if",
            format_action(SimulatorActions.action_what_if),
            description="Run again without the action that caused this event",
        ),
        Command(
            "branches",
            "Branches",
            format_action(SimulatorActions.action_branches),
            description="Switch between the variants of this run",
        ),
        Command(
            "rules",
            "Switch a rule off or on",
            format_action(SimulatorActions.action_switch_rules),
            description="Run again without quorum, recovery, or another rule",
        ),
        Command(
            "model",
            "Switch the simulation model",
            format_action(SimulatorActions.action_switch_host_model),
            description="A slow disk blocks the token only in the article model",
        ),
    ),
    Command(
        "links",
        "Links",
        format_action(SimulatorActions.action_links),
        description="Packet loss, delay, and link status",
        group=CommandGroup.LOOK,
    ),
    *_group(
        CommandGroup.LESSON,
        Command("lesson.next", "Continue", format_action(SimulatorActions.action_confirm), "enter", "continue"),
        Command("lesson.hint", "Show a hint", format_action(SimulatorActions.action_hint), "h", "hint"),
        Command(
            "lesson.level",
            "Break this lesson's rule",
            format_action(SimulatorActions.action_open_level),
            "p",
            "puzzle",
            "Play the puzzle that shows why the rule is needed",
        ),
        Command(
            "lesson.free",
            "Free play",
            format_action(SimulatorActions.action_toggle_free_play),
            "",
            "free play",
            "Leave the lesson, or return to it",
        ),
    ),
    *_group(
        CommandGroup.GENERAL,
        Command("back", "Close or go back", format_action(SimulatorActions.action_back), "escape", "menu"),
        Command(
            "menu", "Go to the start screen", format_app_action(AppActions.action_show_start_screen), caption="menu"
        ),
        Command(
            "palette", "Search all commands", format_app_action(AppActions.action_command_palette), "ctrl+p", "commands"
        ),
        Command("help", "Help and glossary", format_app_action(AppActions.action_help), "question_mark,f1", "help"),
        Command("suspend", "Suspend to the shell", format_app_action(AppActions.action_suspend_process), "ctrl+z"),
        Command("quit", "Quit", format_app_action(AppActions.action_quit), "q", "quit"),
        Command("share", "Save or share this run", format_action(SimulatorActions.action_share)),
        Command("copy", "Copy the view as text", format_action(SimulatorActions.action_copy_view)),
        Command(
            "screenshot",
            "Save a screenshot",
            format_app_action(AppActions.action_save_svg),
            description="As an SVG file",
        ),
        Command(
            "export.timeline",
            "Export the timeline",
            format_action(SimulatorActions.action_export_timeline),
            description="As an SVG file",
        ),
        Command(
            "export.animation",
            "Export an animation",
            format_action(SimulatorActions.action_export_animation),
            description="This view, as an animated SVG file",
        ),
        Command(
            "theme",
            "Change the theme",
            format_app_action(AppActions.action_change_theme),
            description="Dark, light, or color-blind safe",
        ),
    ),
    *_group(
        CommandGroup.OPEN,
        *(
            Command(
                f"track.{name}",
                track.title,
                format_app_action(AppActions.action_choose_lesson, name),
                description=track.summary,
            )
            for name, track in TRACKS.items()
        ),
        Command(
            "track.puzzles",
            PUZZLE_TRACK.title,
            format_app_action(AppActions.action_choose_level),
            description=PUZZLE_TRACK.summary,
        ),
        Command(
            "lessons",
            "All lessons",
            format_app_action(AppActions.action_choose_lesson),
            description="Choose a lesson and see your progress",
        ),
        Command(
            "demos",
            "Watch a demo",
            format_app_action(AppActions.action_choose_demo),
            description="A hung disk, a failed switch, and more",
        ),
        Command(
            "paper",
            "Differences from the Totem paper",
            format_app_action(AppActions.action_choose_paper_difference),
            description="Run each one in the simulator",
        ),
        Command(
            "recordings",
            "Replay a real cluster",
            format_app_action(AppActions.action_choose_recording),
            description="Ten recordings of real daemons",
        ),
        Command(
            "disks",
            "Compare disks",
            format_app_action(AppActions.action_compare_disks),
            description="Is a USB stick good enough?",
        ),
        Command(
            "challenges",
            "Challenges",
            format_app_action(AppActions.action_choose_challenge),
            description="Diagnose an outage from its logs",
        ),
        Command(
            "open",
            "Open my own files",
            format_app_action(AppActions.action_open_files),
            description="Logs, captures, or corosync.conf",
        ),
        Command(
            "sandbox",
            "Sandbox",
            format_app_action(AppActions.action_open_sandbox),
            description="Write files and inject faults",
        ),
        Command(
            "resume",
            "Resume a session",
            format_app_action(AppActions.action_resume),
            description="Continue an autosaved simulation",
        ),
    ),
)

START_MENU = (
    *(f"track.{track.name}" for track in MENU_TRACKS),
    "challenges",
    "demos",
    "recordings",
    "disks",
    "open",
    "sandbox",
    "resume",
)
"""The IDs of the commands on the start screen, in order."""


class Keymap(dict[str, Command]):
    """All commands by ID, with the user's own keys in place of the default keys.

    Args:
        custom_keys: Comma-separated Textual key names by command ID, such as `{"step.next": "right,l"}`, or None for
            the default keys.
    """

    def __init__(self, custom_keys: Mapping[str, str] | None = None) -> None:
        keys = custom_keys or {}
        super().__init__(
            (command.id, command._replace(keys=keys.get(command.id, command.keys))) for command in COMMANDS
        )

    def describe(self, command_id: str) -> str:
        """Return the text that follows the word "Press" in an instruction to run a command.

        This is the command's key, such as "Ctrl+Z", or its place in the command palette, such as "Ctrl+P ▸ Redo". An
        unknown ID raises `KeyError`.
        """
        command = self[command_id]
        return command.prose_label or f"{self['palette'].prose_label} ▸ {command.title}"


def build_bindings(*, is_global: bool) -> list[Binding]:
    """Return the default key bindings of the app if `is_global` is true, and otherwise of the simulator screen."""
    return [
        Binding(command.keys, command.action, command.title, show=False, id=command.id)
        for command in COMMANDS
        if command.keys and command.is_global == is_global
    ]
