"""Checks that the statements about any run are true. They apply at every moment at which a story stops."""

import re
from collections.abc import Iterator

from tests.headlines import open_stepper
from tests.stories.player import Player
from totemviz.events.actions import describe_past_action
from totemviz.events.state_table import StateSubject
from totemviz.model.analysis.why import Change, explain
from totemviz.model.headlines.problem_text import describe_problems
from totemviz.model.narration.clauses import Phraser
from totemviz.model.outcomes.summary import summarize
from totemviz.model.spans.periods import collect_roots, group_by_state, list_periods
from totemviz.model.spans.planned_stops import condense_stops
from totemviz.model.spans.spans import Span, SpanLog
from totemviz.model.tiles import Edge
from totemviz.session.session import Session
from totemviz.units import MS

PLACEHOLDER = re.compile(r"[][{}|]|\$node")
PRECISION_NS = 100 * MS


def list_false_statements(player: Player) -> list[str]:
    session = player.session
    session.history.update(session.cursor_time_ns)
    checks = _find_placeholders, _find_incomplete_causes, _find_incomplete_outcome, _find_wrong_merges
    return [problem for check in checks for problem in check(session)]


def _find_placeholders(session: Session) -> Iterator[str]:
    history = session.history
    texts = open_stepper(session).headline
    for tile in history.tiles:
        texts.append(history.describe(tile))
        reasons = explain(history, session.cursor, Change(tile.span, tile.edge))
        texts += [f"{reason.text} {reason.meaning}" for reason in reasons]
    for text in filter(PLACEHOLDER.search, dict.fromkeys(texts)):
        yield f"This text has a placeholder: {text}"


class _ListingPhraser(Phraser):
    """Names every node, instead of counting them."""

    def name_nodes(self, nodeids) -> str:
        return "".join(f"<{nodeid}>" for nodeid in nodeids)


def _find_incomplete_causes(session: Session) -> Iterator[str]:
    log = session.cursor.state.spans
    phraser = _ListingPhraser({}, session.cursor_time_ns)
    if problems := log.list_problems(phraser.now_ns):
        yield from _check_cause(log, problems, describe_problems(log, problems, phraser)[0])
    periods = condense_stops(log, list_periods(log, phraser.now_ns), phraser.now_ns)
    if periods := [period for period in periods if period.is_outcome]:
        for sentence in summarize(log, periods, phraser):
            yield from _check_cause(log, periods, sentence)


def _find_incomplete_outcome(session: Session) -> Iterator[str]:
    """Check the causes and the guests in the headline of an experiment's outcome."""
    stepper = open_stepper(session)
    experiment = stepper.step and stepper.step.experiment
    if experiment is None or experiment.is_brief:
        return
    state = session.cursor.state
    periods = list_periods(state.spans, session.cursor_time_ns)
    effects = [each for each in periods if each.is_outcome and each.row.tile and each.id >= experiment.start_id]
    text = _list_nodes(session, " ".join(stepper.headline))
    if cause := re.search(r"[Bb]ecause (.*?)((?<!>), |, (?!<)|\.( |$))", re.sub(r" \(.*?\)", "", text)):
        yield from _check_cause(state.spans, effects, f"This is because {cause[1]}")
    for vmid, nodeid in re.findall(r"VM (\d+) (?:now runs|stays) on <(\d+)>", text):
        if session.world.guests.running_on[f"vm:{vmid}"] != [int(nodeid)]:
            yield f"VM {vmid} runs elsewhere: {text}"


def _list_nodes(session: Session, sentence: str) -> str:
    """Name the nodes in a sentence as `_ListingPhraser` does."""
    marks = {node.info.letter: f"<{nodeid}>" for nodeid, node in session.cursor.state.nodes.items()}
    sentence = re.sub(r"[Aa]ll \d+ nodes", "".join(marks.values()), sentence)
    return re.sub(r"\b[A-Z]\b", lambda letter: marks.get(letter[0], letter[0]), sentence)


def _check_cause(log: SpanLog, spans: list[Span], sentence: str) -> Iterator[str]:
    without_details = re.sub(r" \(.*?\)", "", sentence)
    cause = without_details.partition(" because ")[2].partition(", so ")[0]
    if not cause:
        return
    for root_id in collect_roots(group_by_state(spans)[0]):
        if not _names_root(cause, log[root_id]):
            yield f"This cause omits {log[root_id].status.name or log[root_id].state}: {sentence}"


def _names_root(cause: str, root: Span) -> bool:
    """Return whether a text has the nodes of a root and, if that is an action, its words."""
    if root.intervention is None:
        return not root.node or f"<{root.node}>" in cause
    clause = describe_past_action(root.intervention, _ListingPhraser({}, 0).name_nodes)
    return all(part in cause for part in re.split(r"(<\d+>)", clause))


def _find_wrong_merges(session: Session) -> Iterator[str]:
    history = session.history
    for tile in history.tiles:
        text = history.describe(tile)
        if tile.edge is Edge.START and len({_identify_faults(history.spans, span) for span in tile.spans}) > 1:
            yield f"“{text}” merges the effects of different faults."
        if tile.span.row.subject is StateSubject.CLUSTER:
            continue
        shown_ns = range(tile.time_ns - PRECISION_NS, tile.time_ns + tile.spread_ns + PRECISION_NS)
        on_time = {span.key for span in tile.spans if tile.edge.get_time_ns(span) in shown_ns}
        if on_time != {span.key for span in tile.spans}:
            yield f"The time of “{text}” doesn't hold for everything that it names."


def _identify_faults(log: SpanLog, span: Span) -> frozenset[str]:
    actions = (log[root].intervention for root in span.roots)
    return frozenset(f"{action.action} {action.arguments}" for action in actions if action is not None)
