"""The output and the facts that a story can ask for. No other module of the runner reads tiles, causes, or outcomes."""

import re
from collections.abc import Iterable, Iterator
from contextlib import suppress

from tests.headlines import open_stepper, read_headline
from tests.stories.player import Player
from totemviz.api.arguments import check_event_kind
from totemviz.events.actions import describe_past_action
from totemviz.events.events import WORLD
from totemviz.events.status import State, Status
from totemviz.jobs import run_job
from totemviz.model.analysis.why import Change, Reason, choose_topic, explain
from totemviz.model.narration.clauses import Phraser
from totemviz.model.spans.spans import Span
from totemviz.model.steps.layers import resolve_layers
from totemviz.session.export.transcript import TranscriptFilter, narrate_timeline
from totemviz.session.runs import reruns
from totemviz.session.stepper import Stepper
from totemviz.units import SECOND

# Output


def show_headline(player: Player) -> str:
    return read_headline(player.session)


def show_tiles(player: Player) -> str:
    lines = []
    for tile in player.api.chain():
        spread = f" (the last one at {tile.time_s + tile.spread_s:.1f} s)" if tile.spread_s else ""
        lines.append(f"{tile.time_s:6.1f} s  {tile.text}{spread}")
    return "\n".join(lines)


def show_why(player: Player, kind: str, node: str) -> str:
    return player.api.why(kind, node=node)


def show_explanation(player: Player) -> str:
    return "\n".join(reason.text for reason in _explain(player))


def _explain(player: Player) -> list[Reason]:
    session = player.session
    topic = choose_topic(session.history, session.cursor.position, session.cursor_time_ns)
    return explain(session.history, session.cursor, topic, now_ns=session.cursor_time_ns)


def show_outcome(player: Player) -> str:
    return str(player.measure_outcome())


def show_answer(player: Player) -> str:
    return str(player.api.outcome())


def narrate(player: Player, *kinds: str) -> str:
    for kind in kinds:
        check_event_kind(kind)
    timeline = player.session.timeline
    event_ids = range(timeline.position_at(player.previous_ns) + 1, player.session.cursor.position + 1)
    return "\n".join(narrate_timeline(timeline, TranscriptFilter(kinds, events=event_ids)))


def show_steps(player: Player, show: str = "fault") -> str:
    viewer = player.session.create_viewer()
    viewer.seek(viewer.timeline.position_at(player.previous_ns), player.previous_ns)
    stepper = Stepper(viewer, resolve_layers([show]), skips_idle_ring=True)
    steps = stepper.iter_steps(player.session.cursor_time_ns)
    return "\n".join(f"{step.moment.time_ns / SECOND:6.1f} s  {stepper.headline[0]}" for step in steps)


OUTPUTS = {
    "steps": show_steps,
    "headline": show_headline,
    "tiles": show_tiles,
    "why": show_why,
    "explain": show_explanation,
    "outcome": show_outcome,
    "answer": show_answer,
    "narrate": narrate,
}

# Facts about causes


def list_nodes_that_had(player: Player, state: str) -> Iterable[str]:
    return {_get_owner(player, span) for span in _list_spans(player, state)}


def list_explained_states(player: Player) -> Iterable[str]:
    bodies = (reason.event.body for reason in _explain(player) if reason.event is not None)
    return {body.state.value for body in bodies if isinstance(body, Status)}


def list_roots(player: Player, state: str, owner: str) -> Iterator[str]:
    for root_id in _find_first_span(player, state, owner).roots:
        root = player.session.cursor.state.spans[root_id]
        yield _get_action(player, root_id) if root.state is State.ACTION else root.state.value


def list_awaited_nodes(player: Player, state: str, owner: str) -> Iterable[str]:
    spans = (span for span in _list_spans(player, state) if _get_owner(player, span) == owner)
    return {player.get_node_name(peer) for span in spans for peer in span.status.peers}


def _list_spans(player: Player, state: str) -> list[Span]:
    spans = player.session.cursor.state.spans
    return [span for span in spans if span.state is State(state) and span.is_notable(player.session.cursor_time_ns)]


def _find_first_span(player: Player, state: str, owner: str) -> Span:
    spans = [span for span in _list_spans(player, state) if _get_owner(player, span) == owner]
    assert spans, f"{owner} has never been in the state {state}."
    return spans[0]


def _get_owner(player: Player, span: Span) -> str:
    return span.status.name if span.node == WORLD else player.get_node_name(span.node)


def list_needed_actions(player: Player, state: str, node: str) -> Iterable[str]:
    session = player.session
    session.history.update(session.cursor_time_ns)
    effects = run_job(reruns.find_action_effects_job(session, Change(_find_first_span(player, state, node))))
    return [_get_action(player, event_id) for event_id, effect in effects.items() if effect.matters]


def _get_action(player: Player, event_id: int) -> str:
    return player.session.timeline[event_id].body.action


# Facts about the cluster


def list_nodes_running(player: Player, guest: str) -> Iterable[str]:
    return map(player.get_node_name, player.session.cursor.state.guests[guest].runs_on)


def list_nodes_containing(player: Player, path: str, text: str) -> Iterator[str]:
    for node in player.api.nodes:
        with suppress(OSError):  # The file is missing, or pmxcfs isn't running.
            if text in player.api.read(node, path):
                yield node


def list_broken_guarantees(player: Player) -> Iterable[str]:
    return [name for name, status in player.api.guarantees().items() if status == "broken"]


def list_mentioned_nodes(player: Player, words: str) -> list[str]:
    all_letters = " and ".join(node.info.letter for node in player.session.cursor.state.nodes.values())
    headline = re.sub(r"[Aa]ll \d+ nodes", all_letters, " ".join(open_stepper(player.session).headline))
    clauses = re.split(r", (?![A-Z](?:,| and))|\. ", headline)
    letters = re.findall(r"\b[A-Z]\b", " ".join(clause for clause in clauses if words in clause))
    return [node.info.name for node in player.session.cursor.state.nodes.values() if node.info.letter in letters]


def list_named_faults(player: Player) -> Iterator[str]:
    state = player.session.cursor.state
    headline = read_headline(player.session).lower()
    outcome = show_outcome(player).partition("\n")[0].lower()
    for action in filter(None, (span.intervention for span in state.spans)):
        on_screen = describe_past_action(action, Phraser.with_labels(state, state.time_ns).name_nodes)
        in_shell = describe_past_action(action, Phraser.with_host_names(state, state.time_ns).name_nodes)
        if on_screen.lower() in headline and in_shell.lower() in outcome:
            yield action.action


def list_named_timeouts(player: Player) -> set[str]:
    texts = read_headline(player.session), show_outcome(player)
    on_screen, in_shell = (set(re.findall(r"timeouts \((\S+) s", text)) for text in texts)
    assert on_screen == in_shell
    return on_screen


FACTS = {
    "fenced": lambda player: player.measure_outcome().fenced,
    "removed": lambda player: player.measure_outcome().removed,
    "lost_quorum": lambda player: player.measure_outcome().without_quorum_s,
    "quorate": lambda player: player.measure_outcome().quorate,
    "had": list_nodes_that_had,
    "root": list_roots,
    "awaited": list_awaited_nodes,
    "explained": list_explained_states,
    "mentioned": list_mentioned_nodes,
    "listed": list_named_faults,
    "timeouts": list_named_timeouts,
    "needs": list_needed_actions,
    "running": list_nodes_running,
    "containing": list_nodes_containing,
    "broken": list_broken_guarantees,
}
