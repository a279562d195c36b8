"""The screen on which a level of the puzzle "Break the protocol" is played.

The attack is shown as a list of moments, and `game.review` is a cursor that steps through them.
"""

from collections.abc import Callable
from functools import partial
from typing import ClassVar

from textual import events, on
from textual.app import ComposeResult
from textual.reactive import var
from textual.screen import Screen
from textual.timer import Timer

from totemviz.activities.catalog import find_level, load_all_levels
from totemviz.activities.puzzles.game import Game, Phase
from totemviz.activities.puzzles.goals import Goal
from totemviz.activities.puzzles.level import SAFE_DELIVERY, Level
from totemviz.activities.puzzles.moments import MomentKind
from totemviz.activities.puzzles.moves import NODE_IDS, CueKind, Target, Verb
from totemviz.activities.puzzles.sharing import encode_solution
from totemviz.activities.tracks import PUZZLE_TRACK
from totemviz.model.steps.layers import Layer, resolve_layers
from totemviz.session.simulation import Simulation
from totemviz.tui.pages.cluster import ClusterView
from totemviz.tui.puzzle.panel import PuzzleCaptions, PuzzleHeadline, PuzzlePanel
from totemviz.tui.puzzle.text import (
    RESTART_KEY,
    SANDBOX_KEY,
    SHARE_KEY,
    VERB_BUTTONS,
    PuzzleText,
    build_puzzle_text,
    build_recap,
)
from totemviz.tui.widgets.dialogs import TextDialog
from totemviz.tui.widgets.footer import KeyFooter, KeyHint
from totemviz.tui.widgets.header import Header
from totemviz.tui.widgets.link_dialog import LinkDialog
from totemviz.tui.widgets.messages import CommandRequested
from totemviz.tui.workspace.state import Workspace
from totemviz.views.cluster.scene import MarkedPacket
from totemviz.views.cluster.selection import Selection
from totemviz.views.drawing.context import RenderContext
from totemviz.views.drawing.palette import Palette, create_palette
from totemviz.views.drawing.theme import DARK

# The real time over which the consequences of a move are shown, and the limits for each of their moments.
PLAYBACK_S = 4.0
MIN_MOMENT_S = 0.6
MAX_MOMENT_S = 1.0

MIN_WIDTH_FOR_TRACK_TITLE = 110

_LAYER_BY_RULE = {"second_aru_reading": "copies", "state_transfer": "sync"}
"""The Cluster view layer to show for each rule that the order table doesn't illustrate well."""

_PAST_TENSE = {Verb.DROP: "dropped", Verb.DELAY: "delayed", Verb.DUPLICATE: "duplicated"}


def _choose_layers(game: Game) -> frozenset[Layer]:
    """Return the parts of the Cluster view that a level is about."""
    level = game.level
    if level.goal is Goal.GUEST_RUNS_TWICE:
        return resolve_layers(["ha", "quorum"])
    names = ["client", "messages"]
    can_attack_idle_cluster = bool(level.moves.quiet)
    if can_attack_idle_cluster:
        names.append("quorum")
    # At the end, the rule's own layer would show only unrelated messages.
    shows_result = game.review.attack.verdict is not None and game.review.moment is None
    has_scripted_writes = bool(level.opening or level.closing)
    if level.rule in _LAYER_BY_RULE and not shows_result:
        names.append(_LAYER_BY_RULE[level.rule])
    elif has_scripted_writes:
        names.append("order")
    return resolve_layers(names) - {Layer.FUSE}


def _mark_packet(target: Target) -> MarkedPacket:
    content = "" if target.cue.kind is CueKind.TOKEN else f"memory: {target.cue.value}"
    return MarkedPacket(NODE_IDS[target.source], NODE_IDS[target.node], target.sent_event, content)


def _cut_line(line: str, width: int) -> list[str]:
    """Split a line into pieces of `width` characters. Unlike word wrapping, this keeps every character of a link."""
    return [line[start : start + width] for start in range(0, len(line), width)] or [""]


class PuzzleScreen(Screen[None]):
    """A level of "Break the protocol": the headline, the Cluster view, and the learner's choices.

    Args:
        game: The game to show first. The screen continues with the next level of the track.
        workspace: The source of the user's keys, settings, and progress.

    Attributes:
        text: What the screen says and offers now.
    """

    AUTO_FOCUS = ""

    COMMAND_IDS: ClassVar[tuple[str, ...]] = (
        *("lesson.next", "lesson.hint", "undo", "tab.why", "compare.next", "step.next", "step.back"),
        *("play", "up", "down", "tab.next", "back", "menu", "share"),
    )
    """The IDs of the commands that have a meaning here, with the same keys as in the simulator."""

    HELP = (
        "The run stops wherever you can make a move. Choose a packet or a node with its number, its letter, the up and "
        "down keys, or a click. Then press the key of an action, or press Enter to continue without using a move. The "
        "left and right keys step through what has happened."
    )
    TOUCH_HELP = (
        "The run stops wherever you can make a move. Tap a packet or a node, and then the button of an action. You can "
        "also continue without using a move."
    )

    palette: var[Palette] = var(lambda: create_palette(DARK), init=False)

    def __init__(self, game: Game, workspace: Workspace) -> None:
        super().__init__()
        self.game = game
        self.text = PuzzleText("")
        self._workspace = workspace
        self._header = Header(workspace.keymap)
        self._headline = PuzzleHeadline()
        self._cluster = ClusterView()
        self._panel = PuzzlePanel()
        self.footer = KeyFooter(workspace.keymap)
        self._captions = PuzzleCaptions()
        self._next_level = self._find_next_level()
        self._playback_timer: Timer | None = None
        self._playback_end = 0  # The index of the moment at which playback stops.

    def compose(self) -> ComposeResult:
        yield from (self._header, self._captions, self._headline, self._cluster, self._panel, self.footer)

    def on_mount(self) -> None:
        self._redraw()

    def on_resize(self) -> None:
        self._redraw()

    def watch_palette(self) -> None:
        self._redraw()

    # Drawing

    @property
    def heading(self) -> str:
        """The number of the level, if it is part of the track, and its title."""
        level = self.game.level
        return f"Level {level.number}: {level.title}" if level.number else level.title

    @property
    def _is_bundled_level(self) -> bool:
        """Whether the level comes with totemviz. Only bundled levels are numbered."""
        return self.game.level.number > 0

    def list_useful_commands(self) -> list[str]:
        """Return the IDs of the commands that would have an effect now, apart from those with a button in the panel."""
        review = self.game.review
        has_effect = {
            "step.back": review.index > 0,
            "step.next": review.moment is not None,
            "play": len(review.attack.moments) > 1,
            "share": self.game.attack.is_won,
            "menu": True,
            "palette": True,
        }
        return [command_id for command_id, is_useful in has_effect.items() if is_useful]

    def _find_next_level(self) -> Level | None:
        number = self.game.level.number
        names = PUZZLE_TRACK.lessons
        return find_level(names[number]) if 0 < number < len(names) else None  # Level numbers start at 1.

    def _redraw(self) -> None:
        game = self.game
        session = self.game.review.session
        next_title = self._next_level.title if self._next_level else ""
        is_playing = self._playback_timer is not None
        self.text = build_puzzle_text(game, self._workspace.keymap, is_playing=is_playing, next_title=next_title)
        self._headline.text = self._captions.text = self.text
        self._panel.show(self.text)
        self.set_class(game.phase is Phase.EXPLANATION, "-closing")
        context = RenderContext(session, session.cursor_time_ns, in_lesson=True)
        self._header.lesson_title = self._format_title()
        self._header.palette = self.palette
        self._header.render_context = context
        cluster = self._cluster
        chosen = game.chosen if self.text.targets else None
        cluster.palette = self.palette
        cluster.revealed = _choose_layers(game)
        cluster.selected_node = NODE_IDS[chosen.node] if chosen and not chosen.cue.is_packet else 0
        cluster.marked_packets = self._list_marked_packets()
        cluster.render_context = context
        self.footer.hints = self._list_key_hints()

    def _format_title(self) -> str:
        game = self.game
        title = self.heading
        if self.size.width >= MIN_WIDTH_FOR_TRACK_TITLE:
            title = f"{PUZZLE_TRACK.title}  {title}"
        if game.review.attack is not game.attack:
            title += " (safe delivery)" if game.level.rule == SAFE_DELIVERY else " (rule on)"
        return title

    def _list_marked_packets(self) -> tuple[MarkedPacket, ...]:
        """Return the packets to choose from, or else those that the learner has tampered with."""
        game = self.game
        review = self.game.review
        position = review.session.cursor.position
        attack = review.attack
        fates = {
            target: _PAST_TENSE[move.verb]
            for move, target in zip(attack.moves, attack.targets, strict=True)
            if target.cue.is_packet and target.sent_event <= position
        }
        # All targets are of the same kind.
        is_choosing_packet = bool(self.text.targets) and game.targets[0].cue.is_packet
        if is_choosing_packet:
            return tuple(
                _mark_packet(target)._replace(
                    number=index + 1 if target.verbs else 0,
                    is_selected=index == game.selected,
                    fate=fates.get(target, ""),
                )
                for index, target in enumerate(game.targets)
            )
        sending = (MomentKind.SENT, MomentKind.RESENT, MomentKind.RECOVERED, MomentKind.TOKEN_RESENT)
        if review.moment is not None and review.moment.kind in sending:
            return ()  # The view draws the packet that the moment is about.
        return tuple(_mark_packet(target)._replace(fate=fate) for target, fate in fates.items())

    def _list_key_hints(self) -> tuple[KeyHint, ...]:
        game = self.game
        is_replay = game.outcomes is not None
        hints = [KeyHint("undo")] if game.can_undo and not is_replay else []
        if game.phase in (Phase.SETUP, Phase.TURN, Phase.FAILED):
            hints.append(KeyHint("lesson.hint"))
        if game.review.attack.moments:
            hints.append(KeyHint("step.next", "step" if is_replay else "look back"))
        return *hints, KeyHint("back")

    # Input

    def on_key(self, event: events.Key) -> None:
        keymap = self._workspace.keymap
        command_id = next((name for name in self.COMMAND_IDS if event.key in keymap[name].key_names), "")
        action = self._find_key_action(event.key)
        if action is not None or command_id:
            event.stop()  # Otherwise, the key would also reach the screen that it has just opened.
        if self._playback_timer is not None and command_id != "back":
            self._finish_playback()
        elif action is not None:
            action()
            self._redraw()
        elif command_id:
            self.run_command(command_id)

    def _find_key_action(self, key: str) -> Callable[[], None] | None:
        """Return what a key does if it is one of this screen's own keys, and has a meaning now."""
        game = self.game
        actions = dict[str, Callable[[], None]]()
        if self.text.targets:
            for index, target in enumerate(game.targets):
                actions[str(index + 1)] = partial(game.select, index)
                actions.setdefault(target.node.lower(), partial(game.select, index))
            if game.chosen:
                for verb in game.chosen.verbs:
                    actions[VERB_BUTTONS[verb].key] = partial(self._advance, partial(game.make_move, verb))
        elif game.phase is not Phase.TURN:
            actions = {RESTART_KEY: game.restart, SHARE_KEY: self._share, SANDBOX_KEY: self._open_sandbox}
        return actions.get(key)

    def run_command(self, command_id: str) -> bool:
        """Run a command of the simulator in the meaning that it has in a level. Return False if it has none."""
        if command_id not in self.COMMAND_IDS:
            return False
        self._finish_playback()
        game = self.game
        review = self.game.review
        match command_id:
            case "lesson.next":
                self._proceed()
            case "lesson.hint":
                game.reveal_hint()
            case "undo":
                game.undo()
            case "tab.why":
                game.show_rule_at_work()
            case "compare.next":
                game.switch_run()
            case "step.next":
                review.go_to(review.index + 1)
            case "step.back":
                review.go_to(review.index - 1)
            case "play":
                first = review.index + 1 if review.moment else 0  # If the review is at the end, start over.
                self._play(first, len(review.attack.moments))
            case "up":
                game.select_next(-1)
            case "down" | "tab.next":
                game.select_next(1)
            case "share":
                self._share()
            case "back" | "menu":
                self._leave()
        self._redraw()
        return True

    @on(ClusterView.Selected)
    def choose_target(self, message: ClusterView.Selected) -> None:
        """Select a packet or a node. Clicking a node can also select the first packet in flight to that node."""
        self._finish_playback()
        for index, target in enumerate(self.game.targets):
            nodeid = NODE_IDS[target.node]
            is_clicked = message.selection in (Selection(nodeid), Selection(nodeid, target.sent_event))
            if is_clicked and target.verbs:
                self.game.select(index)
                break
        self._redraw()

    def _proceed(self) -> None:
        game = self.game
        is_looking_back = game.review.moment is not None
        if game.phase is Phase.TURN and is_looking_back:
            game.review.go_to_present()
        elif game.phase in (Phase.WON, Phase.REPLAY) and is_looking_back:
            self._play(game.review.index + 1, len(game.review.attack.moments))
        elif game.phase is not Phase.EXPLANATION:
            self._advance(game.proceed)
        elif self._next_level is not None:
            self.game = Game(self._next_level)
            self._next_level = self._find_next_level()
        elif self._is_bundled_level:
            self._show_recap()
        else:
            self._leave()

    def _advance(self, decide: Callable[[], None]) -> None:
        """Let the game continue, record a win, and step through the moments that the learner hasn't seen."""
        game = self.game
        earlier_phase = game.phase
        earlier_review = game.review
        seen_count = len(game.review.attack.moments)
        decide()
        is_own_win = game.phase is Phase.WON and not game.shared_moves
        if is_own_win and self._is_bundled_level:
            self._save_progress()
        if earlier_phase in (Phase.SETUP, Phase.TURN, Phase.WON):
            is_same_run = game.review is earlier_review
            self._play(seen_count if is_same_run else 0, game.review.index)

    def _save_progress(self) -> None:
        self._workspace.progress.save_solution(self.game.level.name, len(self.game.attack.moves))
        self._workspace.show_progress_warning()

    # Playback

    def _play(self, first: int, end: int) -> None:
        """Show the moments from the index `first` one after another, and stop at the index `end`."""
        if end - first > 1 and self.app.animation_level != "none":
            self._playback_end = end
            interval_s = max(MIN_MOMENT_S, min(MAX_MOMENT_S, PLAYBACK_S / (end - first)))
            self._playback_timer = self.set_interval(interval_s, self._show_next_moment)
            self.game.review.go_to(first)
        else:
            self.game.review.go_to(end)

    def _show_next_moment(self) -> None:
        review = self.game.review
        if review.index + 1 >= self._playback_end:
            self._finish_playback()
        else:
            review.go_to(review.index + 1)
            self._redraw()

    def _finish_playback(self) -> None:
        if self._playback_timer is not None:
            self._playback_timer.stop()
            self._playback_timer = None
            self.game.review.go_to(self._playback_end)
            self._redraw()

    # Leaving

    def _leave(self) -> None:
        if self.is_active:
            self.dismiss()
            self.app.post_message(CommandRequested("menu"))

    def _show_recap(self) -> None:
        lines = build_recap(load_all_levels(), self._workspace.progress.finished_names, self._workspace.text_width)
        self.app.push_screen(TextDialog("Why the protocol needs its rules", lines), lambda _: self._leave())

    def _share(self) -> None:
        game = self.game
        web_url = self._workspace.settings.page
        if not game.attack.is_won:
            self.notify("Solve the level first. Then you can share your solution.")
            return
        is_bundled = self._is_bundled_level
        solution = encode_solution(game.level.name if is_bundled else game.level.path.name, game.attack.moves)
        text = f"{web_url}#lesson={solution}" if web_url and is_bundled else f"totemviz lesson {solution}"
        self.app.copy_to_clipboard(text)
        heading = "Share your solution"
        explanation = "With this, another user can watch your solution or try the level first:"
        reminders = [] if is_bundled else [f"Send the file {game.level.path.name} too."]
        keymap = self._workspace.keymap
        if keymap.is_touch_screen:
            self._workspace.show_dialog(LinkDialog(heading, " ".join([*reminders, explanation]), text))
            return
        lines = [explanation, "", text, "", *reminders, f"It has been copied to {keymap.describe_clipboard()}."]
        pieces = [piece for line in lines for piece in _cut_line(line, self._workspace.text_width)]
        self._workspace.show_dialog(TextDialog(heading, pieces))

    def _open_sandbox(self) -> None:
        """Continue the run that is on the screen in the simulator, with all views and faults."""
        world = self.game.review.attack.cluster.world
        simulation = Simulation(world.get_scenario_until(world.event_count), world.conf)
        job = simulation.advance_job(self.game.review.session.cursor_time_ns)
        self._workspace.run_job(job, lambda _: self._workspace.open(simulation, boot=False, is_example=True))
