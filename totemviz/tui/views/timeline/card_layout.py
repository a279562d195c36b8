"""The choice of which cards are open and which are folded, and of where each card and each arrow goes."""

from __future__ import annotations

from bisect import bisect_right
from collections import Counter
from collections.abc import Collection
from dataclasses import dataclass, field, replace
from itertools import accumulate, groupby, pairwise
from statistics import fmean

from rich.cells import cell_len

from totemviz.analysis.history.history_data import TimelineSource
from totemviz.analysis.history.incident_steps import (
    FULLY_COUNTED_KINDS,
    STEP_TYPES,
    IncidentStep,
    StepRole,
    collect_origins,
)
from totemviz.analysis.history.state_lanes import LaneSeverity
from totemviz.analysis.history.step_graph import trace_ancestors
from totemviz.narration.forecast_text import format_seconds_range
from totemviz.state.facts import Component
from totemviz.tui.drawing.palette import Tone
from totemviz.tui.views.timeline.panels import Panel
from totemviz.tui.views.timeline.run_canvas import ROLE_TONES, RunCanvas
from totemviz.tui.views.timeline.step_times import describe_time
from totemviz.units import SECOND

WIDE_GAP, NARROW_GAP = 3, 1
"""The columns between two cards. The narrow gap is used if it makes room for more cards."""

_TOKEN_THREATS = frozenset(
    {"pmxcfs_blocked", "corosync_blocked", "packets_lost", "token_resent", "token_late", "failed_over"}
)
"""The steps after which it is worth saying that the token hasn't timed out."""

_UNCOUNTED_KINDS = frozenset({"reformed", "watchdog_warned"})
"""The verb of the first kind already says that it is repeated, and one countdown has a warning for each HA daemon."""

_WORST_OUTCOMES = frozenset({"fenced", "corosync_exited", "guest_duplicated", "guest_given_up", "write_lost"})
"""The kinds of steps whose cards are among the last to collapse."""

_REASONS_FOR_FENCING = frozenset({"quorum_lost", "lock_lost", "lock_abandoned"})
"""The kinds of steps whose cards stay open longer if they have led to a fencing."""

_BEFORE_FENCING = frozenset({"watchdog_warned", "watchdog_expired"})

_COMMANDS = frozenset({"expected_votes", "ha_manager", "reload_conf"})
"""The actions that run a command, which can fail."""

_ROOMY_WIDTH = 100
"""In a narrower view, a card has no margin after its time, and a single row of cards marks a likely cause with `≈`."""

_UNNUMBERED_BADGES = {"no_timeout": "✓", "watchdog_due": "?"}
"""The badges of cards that aren't steps of the run, by kind. Any other such card gets a bullet."""


@dataclass(eq=False)
class StepCard:
    """The box in which the Timeline view shows one step of an incident. `arrange_cards` creates these.

    Attributes:
        step: The step that the card shows.
        badge: The text that marks the step on the card and in its lane. It is the step's number in the whole run,
            so it doesn't depend on which other cards are shown. A step without a number, such as a prediction, has a
            symbol.
        subject: The first line, such as `C disk`.
        verb: The second line, such as `hangs`.
        time: The third line, such as `at 6.0 s`.
        is_ahead: Whether the step is after the cursor.
        is_selected: Whether the cursor is on the step.
        width: The number of columns.
        x: The canvas column of the left edge.
        rank: The card's position in the order of importance, if not all cards fit. 0 is the most important.
        is_gray: Whether both runs of a comparison share the step, or it is a recovery that didn't last.
        is_uncertain: Whether the step's causes are only likely.
        cause_label: The words in front of the numbers of `named_causes`.
        folded: The cards that this one stands for if it shows only their numbers, and otherwise empty.
        causes: The cards that are the nearest causes of this one.
        named_causes: The causes that are named in front of the card, because one of them has no room for an arrow.
    """

    step: IncidentStep
    badge: str
    subject: str
    verb: str
    time: str
    is_ahead: bool
    is_selected: bool
    width: int
    x: int = 0
    rank: int = 0
    is_gray: bool = False
    is_uncertain: bool = False
    cause_label: str = "due to"
    folded: list[StepCard] = field(default_factory=list)
    causes: list[StepCard] = field(default_factory=list)
    named_causes: list[StepCard] = field(default_factory=list)

    @property
    def tone(self) -> Tone:
        """The color of the card, which depends on the category of its step, such as a problem or a recovery."""
        is_mixed = any(card.step.type.role is not self.step.type.role for card in self.folded)
        return Tone.DIM if self.is_gray or is_mixed else ROLE_TONES[self.step.type.role]

    @property
    def is_action(self) -> bool:
        """Whether the step is something that the user or the scenario did."""
        return self.step.type.role is StepRole.ACTION

    def format_named_causes(self, hidden: Collection[IncidentStep] = ()) -> str:
        """Return the numbers of `named_causes`, such as `2,4`, or `2,…` if some of their steps are `hidden`."""
        causes = sorted(self.named_causes, key=lambda cause: cause.step.order)
        badges = [cause.badge for cause in causes if cause.step not in hidden]
        return ",".join([*badges, "…"] if 0 < len(badges) < len(causes) else badges)


def arrange_cards(surface: RunCanvas, panel: Panel, height: int, *, has_arrow_row: bool) -> list[StepCard]:
    """Return one row of cards for the steps of a panel, from left to right. Nothing is drawn.

    If not all cards fit, the least important ones fold to their numbers. Neighboring folded cards become one if the
    outcomes need the room, and in a compact scene, which doesn't explain the numbers. Each card is placed as close to
    its time as possible. If the token was at risk but hasn't timed out, a card that says so is added.

    Args:
        surface: The drawing area of the panel.
        panel: A panel that has at least one step for a card.
        height: The rows of a card, from 1 to 3.
        has_arrow_row: Whether there is a row above the cards for arrows that pass over other cards.
    """
    cards = [
        _make_card(surface, panel, step, height) for step in (*panel.card_steps, *_confirm_no_timeout(surface, panel))
    ]
    uncertain = set(surface.data.select_uncertain_effects(panel.steps))
    uses_symbol = surface.canvas.width < _ROOMY_WIDTH or not surface.data.is_simulation
    label = "≈ due to" if height == 1 and uses_symbol else "likely due to"
    cards = [replace(card, is_uncertain=True, cause_label=label) if card.step in uncertain else card for card in cards]
    shared = {card.step: card for card in make_shared_cards(surface, panel)}

    def lay_out(opened: set[StepCard], gap: int, *, merges: bool) -> tuple[list[StepCard], list[int], bool]:
        row = _fold(cards, opened, merges=merges)
        _link_cards(row, panel, shared, has_arrow_row=has_arrow_row)
        for card in row if surface.scene.is_compact and surface.data.is_simulation else ():
            if card.is_uncertain and card.named_causes:  # The strip has no room for the other faults.
                card.causes, card.named_causes = [], []
        gaps = [max(gap if index else 0, _measure_named_causes(card, height)) for index, card in enumerate(row)]
        return row, gaps, sum(card.width for card in row) + sum(gaps) <= surface.canvas.width - 2

    opened, merges = set(cards), False
    if not lay_out(opened, NARROW_GAP, merges=False)[2]:
        worst = _list_worst_outcomes(cards)
        if (worst or sum(card.is_action for card in cards) > 1) and cards[-1].step.short_detail:
            # The headline has the full condition of a forecast, which would hide faults or outcomes here.
            cards[-1] = _make_card(surface, panel, replace(cards[-1].step, detail=cards[-1].step.short_detail), height)
        essential, others = _rank_cards(surface, cards)
        further_causes = _list_further_causes(worst, cards)
        outcomes = (card for card in others if card.step.type.is_outcome)
        opened = set(essential[:1])
        merges = surface.scene.is_compact or not lay_out({*essential, *outcomes}, NARROW_GAP, merges=False)[2]
        for rank, card in enumerate((*essential, *others)):
            card.rank = rank
            if card in others and card.step.is_recovery and worst and opened.isdisjoint(worst):
                continue  # The incident would seem to have ended well.
            # Without the card for its recovery, a brief loss of quorum would appear to last.
            wanted = {card, *(other for other in cards if _ends_immediately(other.step, card.step))}
            wanted.update(_list_failures(card, cards))
            if card not in further_causes:
                wanted.update(_find_root_action(card, cards))
            if lay_out(opened | wanted, NARROW_GAP, merges=merges)[2]:
                opened |= wanted
    row, gaps, fits = lay_out(opened, WIDE_GAP, merges=merges)
    if not fits:
        row, gaps, _ = lay_out(opened, NARROW_GAP, merges=merges)
    _place_cards(surface, row, gaps)
    return row


def make_shared_cards(surface: RunCanvas, panel: Panel) -> list[StepCard]:
    """Return a gray card without a position for each step of a panel's run that has its card in the shared panel."""
    shared = (step for step in panel.steps if step not in panel.card_steps)
    return [replace(_make_card(surface, panel, step, 1), is_gray=True) for step in shared]


def arrange_key(cards: list[StepCard], width: int, max_rows: int) -> list[list[StepCard]]:
    """Return the rows of the key, which lists the texts of the folded `cards` in at most `width` columns.

    Each entry has its column in `x`. If the entries need more than `max_rows` rows, the least important are left out.
    The worst outcomes and the user's actions have the highest priority. Next come the causes that a card refers to by
    number, failed commands, and the steps that end a problem on an open card. Within each group, `rank` decides.
    """
    entries = [replace(part) for card in cards for part in card.folded]
    needed = {cause.step for card in cards for cause in card.named_causes}
    needed.update(entry.step for entry in entries if entry.step.kind == "command_failed")
    opened = {card.step for card in cards if not card.folded}
    needed.update(entry.step for entry in entries if entry.step.ends in opened)
    actions = (entry for entry in entries if entry.is_action and not entry.step.is_ineffective)
    vital = {*_list_worst_outcomes(entries), *actions}
    chosen: list[StepCard] = []
    for entry in sorted(entries, key=lambda entry: (entry not in vital, entry.step not in needed, entry.rank)):
        entry.width = cell_len(f"{entry.badge} {entry.subject} {entry.verb}")
        if len(_wrap_key([*chosen, entry], width)) <= max_rows:
            chosen.append(entry)
    return _wrap_key(chosen, width)


def _wrap_key(entries: list[StepCard], width: int) -> list[list[StepCard]]:
    """Put the entries of a key into rows in chronological order, and set their columns."""
    rows: list[list[StepCard]] = []
    x = width
    for entry in sorted(entries, key=lambda entry: entry.step.order):
        if x + entry.width >= width:
            rows.append([])
            x = 1
        rows[-1].append(entry)
        entry.x, x = x, x + entry.width + WIDE_GAP
    return rows


def _rank_cards(surface: RunCanvas, cards: list[StepCard]) -> tuple[list[StepCard], list[StepCard]]:
    """Return the cards that should stay open and then all others, each from the most to the least important.

    The selected or explained card, the action that led to the last problem, the root cause with the most effects, the
    worst outcomes, the last card, the neighbors of the selected card, and the decisive actions should stay open. So
    should a recording's first card and a simulation's first bad outcome.
    """
    scene, effect_counts = surface.scene, Counter(cause for card in cards for cause in card.step.causes)
    descendants = Counter(card.step.root for card in cards if card.step.causes)
    root = max(cards, key=lambda card: descendants[card.step])
    selected = [index for index, card in enumerate(cards) if card.is_selected]
    neighbors = [cards[other] for index in selected for other in (index - 1, index + 1) if 0 <= other < len(cards)]
    worst = _list_worst_outcomes(cards)
    problems = worst or _list_main_problems(cards)
    culprit = _find_root_action(problems[-1], cards) if problems else []
    # The last problem comes with its action, before the root of another chain can take its room.
    roots = (*culprit, problems[-1], root) if culprit and root not in culprit else (root,)
    # The other causes stay open first, or else the root cause would appear to be the only one.
    roots = (*_list_further_causes(worst, cards), *roots)
    actions = [card for card in cards if card.is_action or card.step.kind == "links_restored"]
    actions = [card for card in actions if effect_counts[card.step] or not card.step.type.is_harmless]
    own_actions = _list_actions_behind_forecast(cards, actions)
    forecast = (cards[-1], *own_actions) if {*own_actions} - {roots[0]} else ()
    is_ending_first = not surface.data.is_simulation or cards[-1].step.kind == "watchdog_due"
    # A late repair of a guest would hide that HA has already started the guest elsewhere.
    notable = (card for card in reversed(cards) if not card.step.is_incidental and card.step.kind != "repair_guest")
    last = next(notable, cards[-1])
    before_ending = worst[-1:] if last.step.type.is_outcome else worst
    endings = (last, *worst) if is_ending_first else (*before_ending, last, *worst)
    explained = (card for card in cards if scene.explanation and card.step is scene.explanation.steps[-1])
    anchors = [
        *(cards[index] for index in selected),
        *explained,
        *forecast,
        *roots,
        *endings,
        *(() if surface.data.is_simulation else cards[:1]),
        *neighbors,
        *_list_decisive_actions(cards, actions),
        *[card for card in problems if card.step.type.is_outcome and surface.data.is_simulation][:1],
    ]
    essential = [card for card in dict.fromkeys(anchors) if card.is_selected or not card.step.is_ineffective]
    matched = {*scene.matches, *scene.matches.values()}
    reasons = _collect_key_reasons(cards)

    def get_importance(card: StepCard) -> int:
        step, weight = card.step, card.step.type.weight
        if len(scene.runs) > 1 and step not in matched:  # A comparison is about the differences.
            return weight * 2
        if step.is_incidental or any(_ends_immediately(other.step, step) for other in cards):
            return 0
        if card.is_action:  # No arrow leads from here to a problem, but the action might still have mattered.
            return weight - 3 if card in actions else 0
        is_despite_repair = step.kind == "watchdog_expired" and any(
            other.step.is_recovery and other.step.order < step.order for other in cards
        )
        # The step is another root cause, or explains why a repair didn't help.
        if descendants[step] or is_despite_repair:
            return weight + 4
        if step in reasons:
            return STEP_TYPES["fenced"].weight + 1
        if effect_counts[step] > 1:  # Two chains begin here.
            return weight + 2
        is_side_effect = not effect_counts[step] and not step.type.is_outcome and surface.data.is_simulation
        return weight - 2 if is_side_effect else weight

    return essential, sorted((card for card in cards if card not in essential), key=get_importance, reverse=True)


def _list_main_problems(cards: list[StepCard]) -> list[StepCard]:
    """Return the cards of the problems. A failed write counts only if nothing else has gone wrong."""
    problems = [card for card in cards if card.step.is_problem and not card.step.is_incidental]
    return [card for card in problems if card.step.kind != "write_failed"] or problems


def _list_decisive_actions(cards: list[StepCard], actions: list[StepCard]) -> list[StepCard]:
    """Return the `actions` that are, or have led to, a problem, a clean departure, or a success."""
    steps = (card.step for card in cards)
    results = (step for step in steps if step.is_problem or step.kind == "left" or step.type.role is StepRole.SUCCESS)
    origins = collect_origins(results)
    return [card for card in actions if card.step in origins]


def _collect_key_reasons(cards: list[StepCard]) -> set[IncidentStep]:
    """Return the steps without which a fencing, a predicted reset, or a gap in a capture would be unexplained."""
    fences = (card.step for card in cards if card.step.kind == "fenced")
    reasons = {step for fence in fences for step in trace_ancestors(fence) if step.kind in _REASONS_FOR_FENCING}
    reasons.update(cards[-1].step.quorum_losses[-1:])
    gaps = ((card.step, later.step) for card, later in pairwise(cards) if later.step.kind == "capture_gap")
    return reasons | {step for step, gap in gaps if gap.time_ns - step.time_ns < SECOND}


def _list_actions_behind_forecast(cards: list[StepCard], actions: list[StepCard]) -> list[StepCard]:
    """Return the actions that have cost the nodes of a predicted reset their quorum, and then those on these nodes.

    Without them, the reset would seem to follow from another fault.
    """
    threatened = set(cards[-1].step.nodes if cards[-1].step.kind == "watchdog_due" else ())
    origins = collect_origins(cards[-1].step.quorum_losses)
    relevant = (card for card in actions if card.step in origins or threatened.intersection(card.step.nodes))
    harmful = collect_origins(card.step for card in cards if card.step.is_problem)
    return sorted(relevant, key=lambda card: (card.step not in origins, card.step not in harmful))


def _list_failures(card: StepCard, cards: list[StepCard]) -> list[StepCard]:
    """Return the cards that say that a command has failed. Without them, it would appear to have worked."""
    effects = (each for each in cards if card.step in each.step.causes)
    return [each for each in effects if each.step.kind == "command_failed"] if card.step.kind in _COMMANDS else []


def _list_worst_outcomes(cards: list[StepCard]) -> list[StepCard]:
    """Return the cards of the worst outcomes. An exit of corosync isn't one if its nodes are also fenced."""
    fenced = {node for card in cards if card.step.kind == "fenced" for node in card.step.nodes}
    worst = (card for card in cards if card.step.kind in _WORST_OUTCOMES)
    return [card for card in worst if not (card.step.kind == "corosync_exited" and fenced >= {*card.step.nodes})]


def _find_root_action(card: StepCard, cards: list[StepCard]) -> list[StepCard]:
    """Return the card of the action that led to a problem, if another action could be mistaken for the cause."""
    actions = [other for other in cards if other.is_action and other.step.order < card.step.order]
    return [other for other in actions if other.step is card.step.root] if card.step.is_problem and actions[1:] else []


def _list_further_causes(worst: list[StepCard], cards: list[StepCard]) -> list[StepCard]:
    """Return the last of the worst outcomes, followed by the faults besides its root cause that led to it.

    Without them, only the root cause would be blamed. If there are no such faults, the list is empty.
    """
    causes = {*trace_ancestors(worst[-1].step)} - {worst[-1].step.root} if worst else set()
    faults = [card for card in cards if card.is_action and card.step in causes and not card.step.is_recovery]
    return [worst[-1], *faults] if faults else []


def _ends_immediately(step: IncidentStep, loss: IncidentStep) -> bool:
    """Return whether `step` restores quorum within one second on all nodes that lost it in `loss`."""
    is_recovery = (loss.kind, step.kind) == ("quorum_lost", "quorum_regained") and set(loss.nodes) <= set(step.nodes)
    return is_recovery and loss.order < step.order and loss.last_ns <= step.time_ns < loss.time_ns + SECOND


def _fold(cards: list[StepCard], opened: set[StepCard], *, merges: bool) -> list[StepCard]:
    """Replace each card that isn't in `opened` by a folded one. With `merges`, neighbors share one folded card."""
    row: list[StepCard] = []
    for is_open, same in groupby(cards, opened.__contains__):
        group = list(same)
        if is_open:
            row += group
            continue
        for folded in [group] if merges else [[card] for card in group]:
            badge = "–".join(dict.fromkeys((folded[0].badge, folded[-1].badge)))
            row.append(replace(folded[0], badge=badge, width=len(badge) + 1, folded=folded))
    return row


def _measure_named_causes(card: StepCard, height: int) -> int:
    """Return the columns in front of a card for `due to 2 ▶`.

    The text is wrapped if the card has three rows. In one row, a bar separates it from the previous card.
    """
    if not card.named_causes:
        return 0
    badges = card.format_named_causes()
    if height == 2:
        return len(f" due to {badges} ▶")
    return len(f" │ {card.cause_label} {badges} ▶") if height == 1 else max(len(" due to "), len(badges) + 4)


def _confirm_no_timeout(surface: RunCanvas, panel: Panel) -> list[IncidentStep]:
    """Return a card that says that the token hasn't timed out, if that was to be feared."""
    steps = panel.steps
    kinds = {step.kind for step in steps}
    is_known = (
        surface.data.source is not TimelineSource.LOG and surface.scene.explanation is None and not panel.is_shared
    )
    has_gone_wrong = kinds & {"token_timeout", "removed", "split", "watchdog_due", "fenced"}
    if (
        surface.scene.is_behind
        or not is_known
        or "capture_gap" in kinds
        or not kinds & _TOKEN_THREATS
        or has_gone_wrong
    ):
        return []
    if surface.data.token_losses.get_count(steps[0].time_ns, surface.edges_ns[-1]):
        return []  # The timeout has no card, or its card belongs to another incident.
    ended = {step.ends for step in steps}
    if any(step.kind == "corosync_blocked" and step not in ended for step in steps):
        return []  # The token is still stuck, so it can still time out.
    if any(
        surface.data.get_state(node, Component.COROSYNC).severity is LaneSeverity.FAULT for node in surface.data.names
    ):
        return []  # The token is stuck, so a timeout might be imminent.
    end_ns = min(surface.edges_ns[-1], surface.run.history.end_ns)
    waited_ns = end_ns - min(surface.data.token_waits.open_waits.values(), default=end_ns)
    if surface.data.is_simulation and waited_ns > surface.data.get_normal_wait_ns(end_ns):
        return []  # The token is lost or late.
    return [IncidentStep("no_timeout", max(steps[-1].time_ns, surface.edges_ns[-1] - 1))]


def _make_card(surface: RunCanvas, panel: Panel, step: IncidentStep, height: int) -> StepCard:
    history, scene = surface.run.history, surface.scene
    subject, verb = history.describe(step)
    if is_undone := step.is_undone(panel.steps, surface.cursor_ns):
        verb = step.type.undone_verb
    badge = str(scene.find_number(step) or _UNNUMBERED_BADGES.get(step.kind, "•"))
    if len(subject) == 1 and height > 1:
        subject = f"node {subject}"
    is_ahead = _is_after_cursor(surface, step)
    verb += format_repeats(surface, step)
    if step.kind == "no_timeout":
        time = "so far" if scene.can_grow else ""
    elif step.kind == "watchdog_due":  # The narration and the Cluster view show the same countdown.
        remaining_ns = step.time_ns - surface.cursor_ns
        last_ns = remaining_ns + step.spread_ns
        time = f"in {format_seconds_range(max(0, remaining_ns), last_ns)}" if last_ns >= SECOND else "now"
        if height < 3:
            subject, verb = (f"{subject} {time}", verb) if step.detail else (subject, f"{verb} {time}")
        elif step.detail:  # Otherwise, the time would continue the condition above it.
            time = f"reset {time}"
    elif not surface.data.has_times:
        time = ""
    elif step.kind == "note" and step.event_id < 0:
        time = "not recorded"
    else:
        time = describe_time(surface, step, is_repeated=is_shown_as_repeated(surface, step), is_brief=True)
    widths = {
        1: len(badge) + cell_len(subject) + cell_len(verb) + 3,
        2: max(len(badge) + cell_len(subject), cell_len(verb)) + 2,
        3: max(cell_len(subject), cell_len(verb), len(badge) + len(time) - (surface.canvas.width < _ROOMY_WIDTH)) + 2,
    }
    selected = scene.selected_step
    is_selected = step is selected or (surface.is_gray and selected is not None and scene.matches.get(selected) is step)
    is_gray = surface.is_gray or is_undone
    return StepCard(step, badge, subject, verb, time, is_ahead, is_selected, widths[height], is_gray=is_gray)


def _is_after_cursor(surface: RunCanvas, step: IncidentStep) -> bool:
    """Return whether the cursor has yet to reach a step. Several simulated events can have the same time."""
    if step.time_ns != surface.cursor_ns:
        return step.time_ns > surface.cursor_ns and step.kind != "no_timeout"
    has_cursor = surface.data.is_simulation and surface.run is surface.scene.runs[0]
    is_later = has_cursor and 0 <= surface.scene.cursor_event_id < step.event_id
    return is_later and surface.run.history.timeline[step.event_id].time_ns == step.time_ns


def format_repeats(surface: RunCanvas, step: IncidentStep) -> str:
    """Return a suffix for a repeated step, such as ` ×3`, or ` (repeated)` if the count isn't known, or else ""."""
    if not is_shown_as_repeated(surface, step):
        return ""
    # If the user ended an outage, that repair is on another card. The count would be too low here, which would
    # suggest that the NIC stayed down.
    repairs = (one for one in surface.data.chain.steps if one.restored_links.keys() & step.nodes)
    is_partial = step.ends is not None and any(step.ends.time_ns <= one.time_ns <= surface.cursor_ns for one in repairs)
    return (
        f" ×{_count_repeats(surface, step) + 1}"
        if _has_exact_count(surface, step) and not is_partial
        else " (repeated)"
    )


def is_shown_as_repeated(surface: RunCanvas, step: IncidentStep) -> bool:
    """Return whether a step has repetitions that are worth mentioning."""
    # Unread events might increase the count.
    if surface.scene.is_behind or step.kind in _UNCOUNTED_KINDS or not _count_repeats(surface, step):
        return False
    is_absence = surface.data.is_simulation and step.kind in ("removed", "split")  # Each has a rejoin of its own.
    return is_absence or _has_exact_count(surface, step) or _count_repeats_before_effects(surface, step) > 0


def _has_exact_count(surface: RunCanvas, step: IncidentStep) -> bool:
    is_one_guest = step.kind == "guest_start_failed" and len(step.guests) == len(step.nodes) == 1
    return surface.data.is_simulation and (step.kind in FULLY_COUNTED_KINDS or is_one_guest)


def _count_repeats_before_effects(surface: RunCanvas, step: IncidentStep) -> int:
    """Return the number of repetitions up to the last effect of a step. Later ones can't have led to any effect."""
    effects_ns = (each.last_ns + each.spread_ns for each in surface.data.chain.steps if step in each.causes)
    # One node can notice an effect just before another node reports its cause.
    return bisect_right(step.repeats_ns, max(effects_ns, default=step.last_ns) + SECOND)


def _count_repeats(surface: RunCanvas, step: IncidentStep) -> int:
    """Return the number of repetitions that a card shows.

    In a simulation, only past repetitions that affect all of the step's nodes count. A recording shows the requests for
    missing messages, but not always how many were resent.
    """
    if not surface.data.is_simulation:
        return 0 if step.kind == "messages_resent" else len(step.repeats_ns)
    count = bisect_right(step.repeats_ns, surface.cursor_ns if step.time_ns <= surface.cursor_ns else step.last_ns)
    is_per_node = len(step.nodes) > 1 and step.kind not in (*FULLY_COUNTED_KINDS, "split")
    return min(count, *map(step.count_repeats, step.nodes)) if is_per_node else count


def _link_cards(
    row: list[StepCard], panel: Panel, shared: dict[IncidentStep, StepCard], *, has_arrow_row: bool
) -> None:
    """Set the causes of each card. Arrows above the cards can share a stretch only if they share their cause.

    If an arrow has no room or comes from the shared panel, an open card names the cause, and a folded one omits it.
    A folded warning or expiry names its cause too, because the fencing that follows would otherwise have none.
    A card that names one cause names all of them, because the list would otherwise seem complete. It gets no
    arrows above the cards, because these would seem to point out its main cause.
    """
    positions = {part.step: index for index, card in enumerate(row) for part in card.folded or [card]}
    originals = shared | {part.step: part for card in row for part in card.folded or [card]}
    arrows: list[tuple[int, int]] = []
    for index, card in enumerate(row):
        card.causes, card.named_causes, nearest = [], [], panel.causes.get(card.step, [])
        is_detached = index > 0 and _has_other_chain(row, index, panel)
        causes = _bypass_folds(row, index, panel, is_detached=is_detached)
        for cause in causes:
            start = positions.get(cause, -1)
            is_alone = start >= 0 and len(row[start].folded) <= 1
            has_room = has_arrow_row and all(other == start or end <= start for other, end in arrows)
            if start >= 0 and start == index - 1 and not is_detached:
                if _explains_all({cause}, card, panel):
                    card.causes.append(row[start])
            elif is_alone and has_room and len(card.folded) <= 1:
                arrows.append((start, index))
                card.causes.append(row[start])
            elif not card.folded or (len(card.folded) == 1 and card.step.kind in _BEFORE_FENCING):
                card.named_causes.append(originals[cause])
        if len(card.folded) == 1 and len(card.causes) < len({positions.get(cause) for cause in causes}):
            card.causes = []  # The remaining arrows would seem to be the whole explanation.
        if card.named_causes:  # For a problem, `_bypass_folds` replaces causes instead of leaving them out.
            card.named_causes = [originals[each] for each in (causes if card.step.is_problem else nearest)]
            card.causes = [cause for cause in card.causes if cause is row[index - 1]]
        arrows = [(start, end) for start, end in arrows if end < index or row[start] in card.causes]


def _explains_all(causes: set[IncidentStep], card: StepCard, panel: Panel) -> bool:
    """Return whether each step of a folded card is in `causes`, or follows from one directly or through the others."""
    explained = set(causes)
    for part in card.folded:
        if explained.isdisjoint((part.step, *panel.causes.get(part.step, ()))):
            return False
        explained.add(part.step)
    return True


def _collect_ancestors(step: IncidentStep, panel: Panel) -> set[IncidentStep]:
    """Return the direct and indirect causes of a step in a panel."""
    ancestors: set[IncidentStep] = set()
    pending = {step}
    while pending := {cause for each in pending for cause in panel.causes.get(each, ())} - ancestors:
        ancestors |= pending
    return ancestors


def _has_other_chain(row: list[StepCard], index: int, panel: Panel) -> bool:
    """Return whether an arrow from a fold to the following card `row[index]` would suggest a false cause.

    That is the case if the fold also has steps of another chain. For the worst outcomes, it is also the case if an
    unrelated card seems to lead through the fold, or if the fold hides the arrow from a second cause.
    """
    fold, effect = row[index - 1], row[index].step
    if len(fold.folded) <= 1:
        return False
    ancestors = _collect_ancestors(effect, panel)
    follows_other_chain = index > 1 and row[index - 2].step not in ancestors
    is_incomplete = not ancestors <= {*(part.step for part in fold.folded), *_collect_ancestors(fold.step, panel)}
    return ((follows_other_chain or is_incomplete) and effect.kind in _WORST_OUTCOMES) or not _explains_all(
        ancestors, fold, panel
    )


def _bypass_folds(row: list[StepCard], index: int, panel: Panel, *, is_detached: bool) -> list[IncidentStep]:
    """Return the causes of a card, replacing some folded ones with their nearest visible ancestors.

    These are the causes in the preceding fold if `is_detached`, and the watchdog's steps in any earlier fold.
    An action or a worst outcome is never skipped, even if it is folded. Otherwise, another would seem to be the cause.
    Unless the card is a problem, the causes in the fold are left out, because naming them can cost an open card.
    """
    earlier = (part.step for card in row[: max(0, index - 1)] if card.folded[1:] for part in card.folded)
    folded = {step for step in earlier if step.kind in _BEFORE_FENCING and not row[index].folded}
    folded.update(part.step for part in row[index - 1].folded if is_detached)
    if not folded:
        return panel.causes.get(row[index].step, [])
    landmarks: list[IncidentStep] = []
    for card in row:
        kept = (part.step for part in card.folded if part.step.kind in _WORST_OUTCOMES or part.is_action)
        landmarks += kept if card.folded else [card.step]
    effect, causes = row[index].step, []
    for cause in panel.causes.get(effect, ()):
        if cause not in folded:
            causes.append(cause)
        elif effect.is_problem:
            ancestors = {cause, *_collect_ancestors(cause, panel)}
            visible = [step for step in landmarks if step in ancestors]
            if effect.kind == "fenced":  # A lost token or a token timeout alone doesn't get a node fenced.
                visible = [step for step in visible if not step.kind.startswith("token_")] or visible
            indirect = {ancestor for step in visible for ancestor in _collect_ancestors(step, panel)}
            causes += [step for step in visible if step not in indirect] or [cause]
    return list(dict.fromkeys(causes))


def _place_cards(surface: RunCanvas, cards: list[StepCard], gaps: list[int]) -> None:
    """Minimize the distances between the cards and their times, with the pool adjacent violators algorithm."""
    widths = (card.width + gap for card, gap in zip(cards, (*gaps[1:], 0), strict=True))
    offsets = list(accumulate(widths, initial=gaps[0]))
    pools: list[list[int]] = []
    for card, offset in zip(cards, offsets, strict=False):
        column = min(max(surface.to_column(card.step.time_ns), 0), surface.axis.width)
        pools.append([surface.left + column - offset])
        while len(pools) > 1 and fmean(pools[-2]) > fmean(pools[-1]):
            pools[-2:] = [pools[-2] + pools[-1]]
    shifts = [max(1, min(round(fmean(pool)), surface.canvas.width - 1 - offsets[-1])) for pool in pools for _ in pool]
    for card, shift, offset in zip(cards, shifts, offsets, strict=False):
        card.x = shift + offset
