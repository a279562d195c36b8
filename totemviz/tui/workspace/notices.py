"""The notices that say why the cursor has stopped, and which key to press next.

A notice is a one-line message above the view. A demo is a run with a planned end, such as a bundled scenario, an
example recording, or an excerpt that another screen has opened.
"""

from totemviz.model.narration.formatting import format_nodes
from totemviz.model.state.cluster import ClusterState
from totemviz.session.simulation import Simulation
from totemviz.tui.workspace.workspace_api import WorkspaceApi
from totemviz.views.drawing.host_model_labels import list_model_labels
from totemviz.views.drawing.text import choose_label

BOOTING_NOTICE = "The cluster is starting."

OPENING_HEADLINE = "The nodes pass a token around the ring. Only the node that has it can send."

NOTICE_MARGIN = 4
"""The columns of the screen that a notice can't use."""

_LESSON_ADVICE = "Follow the instruction marked ▸."


def invite_message(workspace: WorkspaceApi) -> str:
    """Return the notice that suggests the first action in a sandbox."""
    return f"Press {workspace.keymap.describe('send')} to send a message."


def describe_wait(workspace: WorkspaceApi, *, is_skipping: bool) -> str:
    """Return the notice for the time in which the cursor is on its way to a distant step."""
    if is_skipping:
        return "Skipping to the next step…"
    return f"Waiting for the next step. Press {workspace.keymap.describe('step.next')} to skip the wait."


def describe_demo_start(workspace: WorkspaceApi) -> str:
    """Return the notice that says how to watch a demo, or "" if no demo lies ahead."""
    if not workspace.session.is_demo_unfinished:
        return ""
    step, play, back = map(workspace.keymap.describe, ("step.next", "play", "back"))
    if workspace.return_to_origin is not None:
        return f"Press {step} to step, {play} to run, or {back} to go back."
    return f"Press {step} to step or {play} to run."


def describe_pause(workspace: WorkspaceApi) -> str:
    """Return a notice that explains why a lesson or a breakpoint paused the session, or "" if none is needed."""
    reason = workspace.session.pause_reason
    lesson = workspace.lesson
    is_explained_by_lesson = lesson is not None and (lesson.is_paused or lesson.guide.awaited_intervention)
    if reason is None or is_explained_by_lesson:
        return ""
    if lesson is not None and lesson.guide.has_failed:
        return "The task can't be completed from here. Follow the advice marked ✗."
    if lesson is not None and lesson.is_undo_offered:
        return _describe_dead_end(workspace)
    paused = f"Paused: {reason.text.removesuffix('.')}."
    return _offer_comparison(workspace, f"{paused} ") or paused


def _describe_dead_end(workspace: WorkspaceApi) -> str:
    undo, play = map(workspace.keymap.describe, ("undo", "play"))
    return f"Paused. Press {undo} to restart this step, or {play} to keep waiting."


def describe_idle(workspace: WorkspaceApi) -> str:
    """Return the notice that no further step is expected until the user acts."""
    if workspace.lesson is not None and workspace.lesson.is_undo_offered:
        return _describe_dead_end(workspace)
    if workspace.guiding_lesson is not None:
        return f"The steps end here. {_LESSON_ADVICE}"
    fault, play = map(workspace.keymap.describe, ("fault", "play"))
    return f"No experiment is running. Press {fault} to inject a fault, or {play} to play."


def describe_end(workspace: WorkspaceApi) -> str:
    """Return the notice for the end of a demo or a recording."""
    end = f"This is the end of the {_name_demo(workspace)}."
    if workspace.guiding_lesson is not None:
        return f"{end} {_LESSON_ADVICE}"
    describe = workspace.keymap.describe
    why = f"{describe('tab.why')} to see why it happened."
    is_demo = workspace.session.demo_end_ns >= 0
    advice = f"Press {why}" if is_demo else f"Press {describe('start')} to rewind."
    return _offer_comparison(workspace, f"{end} ", f", or {why}") or f"{end} {advice}"


def describe_event_limit(workspace: WorkspaceApi, event_count: int) -> str:
    """Return the notice that the simulation has paused because it has produced `event_count` events."""
    key = workspace.keymap.describe("play")
    return f"Paused after {event_count:,} events to limit memory use. Press {key} to continue."


def describe_partial_capture(state: ClusterState) -> str:
    """If a capture shows token visits at only some nodes, return a notice that lists them. Otherwise, return ""."""
    visited = [nodeid for nodeid, node in state.nodes.items() if node.last_token_ns >= 0]
    has_made_lap = sum(state.multicasts.hops.values()) > len(visited)
    misses_nodes = has_made_lap and len(visited) < len(state.nodes)
    if state.is_recorded and misses_nodes:
        return f"This capture shows the token's visits only at {format_nodes(state, visited)}."
    return ""


def _offer_comparison(workspace: WorkspaceApi, beginning: str, ending: str = ".") -> str:
    """Return a notice that offers to compare the run with the workspace's `suggested_model`, or "" if there is none.

    The offer comes between `beginning` and `ending`. It explains the model as fully as one line allows, and
    leaves out `ending` if that makes room for a short explanation.
    """
    if not workspace.suggested_model:
        return ""
    offer = f"{beginning}Press {workspace.keymap.describe('compare.next')} to compare with the"
    long, short, name = list_model_labels(workspace.suggested_model)
    wordings = [long + ending, short + ending, f"{short}.", name + ending, f"{name}."]
    notices = [f"{offer} {rest}" for rest in wordings]
    return choose_label(notices, workspace.screen.size.width - NOTICE_MARGIN) or notices[-1]


def _name_demo(workspace: WorkspaceApi) -> str:
    if workspace.return_to_origin is not None:
        return "run"
    return "demo" if isinstance(workspace.session, Simulation) else "recording"
