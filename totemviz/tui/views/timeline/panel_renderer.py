"""The drawing of one panel: its title, cards, lanes, and plots."""

from __future__ import annotations

from dataclasses import replace
from datetime import UTC, datetime

from rich.cells import cell_len
from textual.geometry import Region

from totemviz.analysis.history.history_data import TimelineSource
from totemviz.analysis.history.incident_steps import IncidentStep, StepRole
from totemviz.analysis.history.step_graph import list_uncertain_effects
from totemviz.state.cluster_data import POSSIBLE_CLOCK_JUMP_FINDING, UNCORRECTED_JUMP_FINDING
from totemviz.state.facts import NODE_COMPONENTS, Component, FactKey
from totemviz.state.node import HA_DAEMONS
from totemviz.tui.drawing.host_model_labels import MODEL_EXPLANATIONS
from totemviz.tui.drawing.palette import Tone
from totemviz.tui.drawing.text import choose_label
from totemviz.tui.views.timeline.card_layout import (
    StepCard,
    arrange_cards,
    arrange_key,
    format_repeats,
    is_shown_as_repeated,
    make_shared_cards,
)
from totemviz.tui.views.timeline.card_painter import draw_badge, draw_cards, draw_key
from totemviz.tui.views.timeline.card_to_lane_connectors import Connector, draw_connectors
from totemviz.tui.views.timeline.detail_level import DetailLevel
from totemviz.tui.views.timeline.lane_painter import LanePainter
from totemviz.tui.views.timeline.lane_rows import LaneRow, LaneRows
from totemviz.tui.views.timeline.panels import Panel
from totemviz.tui.views.timeline.plots import Plot, TokenPlot, choose_plots, draw_plot, draw_plot_scale_label
from totemviz.tui.views.timeline.run_canvas import RunCanvas
from totemviz.tui.views.timeline.scene import EventExplanation
from totemviz.tui.views.timeline.step_times import describe_time
from totemviz.units import SECOND

_READING_NOTICES = "Still reading the events…", "Reading…"

_FOLD_NOTICES = "(Numbers with “…” are steps whose text doesn't fit.)", "(“…” marks hidden steps.)"
"""The notices shown next to the number of hidden lanes if no key lists the texts of the folded cards."""

_OVERLAP_NOTICES = (
    "With several faults, the arrows show likely causes and might omit others",
    "With several faults, the arrows show likely causes",
    "Arrows are likely causes",
)
_MIN_WIDTH_FOR_NOTICE = 80
"""From this width, the summary of the outcomes leaves room for such a notice."""

_CLOCK_JUMPS = f"finding:{POSSIBLE_CLOCK_JUMP_FINDING}", f"finding:{UNCORRECTED_JUMP_FINDING}"
_RECORDING_CHIPS = {TimelineSource.CAPTURE: "REAL CAPTURE", TimelineSource.LOG: "REAL LOGS"}
_EXPECTED_COMPONENTS = (Component.NETWORK, Component.DISK, Component.QUORUM, Component.WATCHDOG)
"""The components that the legend of a recording lists if nothing is known about them.

pmxcfs isn't one of them, because its lane can be empty even if the recording has its log lines or messages.
"""

MAX_BADGE_SHIFT = 5
"""The number of columns by which a number in a lane can move to the right of its time, to avoid other numbers."""

FIRST_DATED_S = 366 * 86_400
"""Earlier Unix times come from logs whose timestamps have no date."""


def _get_max_shift(card: StepCard) -> int:
    """Return how many columns a card's badge can move.

    A wide badge for a recovery can't move, because it would displace the label of a short outage.
    """
    return 0 if card.step.type.role is StepRole.SUCCESS and len(card.badge) > 1 else MAX_BADGE_SHIFT


class PanelRenderer:
    """Draws one panel of the Timeline view: its title, the steps of its incident, its lanes, and its plots.

    Call `measure` to find a level of detail that fits, and then call `draw` once.

    Args:
        surface: The drawing area of the panel.
        panel: The steps to show. It can have none.
        owner_width: The number of columns for the names of the nodes.

    Attributes:
        hidden_row_count: The number of components' rows that didn't fit in `draw`.
        rows: The rows of all lanes of the panel's run.
        shared_lanes: The lanes that only the shared panel shows. Set this before the first call of `measure`.
    """

    def __init__(self, surface: RunCanvas, panel: Panel, owner_width: int) -> None:
        steps = panel.steps
        self.surface, self._panel, self._steps = surface, panel, steps
        self.hidden_row_count = 0
        self.shared_lanes: set[FactKey] = set()
        threatened = {node for step in steps if step.kind == "watchdog_due" for node in step.nodes}
        self.rows = LaneRows(surface.data, surface.edges_ns, owner_width, threatened)
        if surface.scene.is_compact:
            self.rows.put_threatened_first()
        self._row_cache: dict[tuple[bool, ...], tuple[list[LaneRow], list[LaneRow]]] = {}
        self._card_cache: dict[tuple[int, bool], list[StepCard]] = {}
        self._key_cache: dict[tuple[int, bool, int], list[list[StepCard]]] = {}
        has_plots = surface.data.has_times and not panel.is_shared
        self._plots = choose_plots(surface, steps) if has_plots else []
        is_log, edges_ns = surface.data.source is TimelineSource.LOG, surface.edges_ns
        self._has_token_plot = has_plots and (
            not is_log or bool(surface.data.token_waits.get_peak(edges_ns[0], edges_ns[-1]))
        )
        self._painter = LanePainter(surface)
        self._token_plot: TokenPlot | None = None
        self._plot_rows: dict[str, int] = {}
        self._scale_labels: dict[int, str] = {}
        self._has_side_chains = panel.has_side_chains

    def _list_rows(self, detail: DetailLevel) -> tuple[list[LaneRow], list[LaneRow]]:
        """Return the rows above the plots and the rows below them."""
        key = detail.show_context, detail.show_healthy, detail.show_guests, detail.show_cluster
        if key not in self._row_cache:
            # In a comparison, the lanes of a healthy run must not displace what went wrong in the other run.
            is_filler = self.rows.is_calm and len(self.surface.scene.runs) > 1 and not detail.show_healthy
            show_context = detail.show_context and not is_filler
            above = self.rows.list_node_rows(
                show_context=show_context, show_healthy=detail.show_healthy, is_shown=self._is_shown
            )
            below = self.rows.list_cluster_rows(show_guests=detail.show_guests, show_healthy=detail.show_cluster)
            self._row_cache[key] = above, list(filter(self._is_shown, below))
        above, below = self._row_cache[key]
        return above, below if detail.show_membership else []

    def _is_shown(self, row: LaneRow) -> bool:
        is_shared = bool(row.keys) and self.shared_lanes.issuperset(row.keys)
        return self.surface.data.has_times and is_shared == self._panel.is_shared

    def _measure_cards(self, detail: DetailLevel) -> tuple[int, int]:
        """Return the rows of the cards, and those of the lines below them. The shared panel is only context."""
        if not self._panel.card_steps:
            return 0, 0
        if self._panel.is_shared:
            return max(1, detail.card_height - 1), 0
        return detail.card_height, detail.connector_height if self.surface.data.has_times else 0

    def _measure_padding(self, detail: DetailLevel) -> int:
        """Return the rows above the cards, which also hold the arrows that pass over a card."""
        return max(0 if self._panel.is_shared else detail.top_padding, detail.show_arrow_row and self._has_side_chains)

    def _arrange_cards(self, detail: DetailLevel) -> list[StepCard]:
        key = height, has_arrow_row = self._measure_cards(detail)[0], self._measure_padding(detail) > 0
        if height and key not in self._card_cache:
            self._card_cache[key] = arrange_cards(self.surface, self._panel, height, has_arrow_row=has_arrow_row)
        return self._card_cache.get(key, [])

    def _arrange_key(self, detail: DetailLevel) -> list[list[StepCard]]:
        if not detail.key_height or self.surface.scene.is_compact:
            return []
        key = self._measure_cards(detail)[0], self._measure_padding(detail) > 0, detail.key_height
        if key not in self._key_cache:
            cards = self._arrange_cards(detail)
            self._key_cache[key] = arrange_key(cards, self.surface.canvas.width, detail.key_height)
        return self._key_cache[key]

    def _list_plots(self, detail: DetailLevel) -> list[Plot]:
        return self._plots[: detail.plot_count]

    def count_lanes(self, detail: DetailLevel) -> int:
        return sum(map(len, self._list_rows(detail)))

    def measure(self, detail: DetailLevel) -> int:
        """Return the number of rows that the run needs to be drawn completely at a level of detail."""
        (above, below), plot_count = self._list_rows(detail), len(self._list_plots(detail))
        heights = [detail.token_height] * self._has_token_plot + [detail.plot_height] * plot_count
        sections = sum(bool(row.owners) for row in above) + len(heights) + bool(below) + self._has_legend(detail)
        height = len(above) + len(below) + sum(heights) + self._measure_padding(detail)
        height += detail.section_gap * max(0, sections - 1)
        height += detail.lane_gap * (sum(not row.owners for row in above) + max(0, len(below) - 1))
        height += sum(self._measure_cards(detail)) + len(self._arrange_key(detail))
        return height + (not self.surface.scene.is_compact) + self._has_legend(detail)

    def _has_legend(self, detail: DetailLevel) -> bool:
        data = self.surface.data
        return detail.show_legend and not data.is_simulation and data.has_times and not self.surface.scene.is_compact

    def draw(self, top: int, height: int, detail: DetailLevel) -> None:
        """Draw the run at a level of detail in the `height` canvas rows from `top`.

        If `height` is less than `measure(detail)`, some of the components' rows are left out, and the scene's `scroll`
        decides which.
        """
        surface, bottom = self.surface, top + height
        surface.canvas.fill(Region(0, top, surface.canvas.width, height), Tone.CARD)
        cards, key = self._arrange_cards(detail), self._arrange_key(detail)
        cards_top = top + (not surface.scene.is_compact) + len(key) + self._measure_padding(detail)
        card_height, connector_height = self._measure_cards(detail)
        lanes_top = cards_top + card_height + connector_height
        above, below = self._scroll_rows(*self._list_rows(detail), self.measure(detail) - height)
        y = self._draw_rows(lanes_top, above, detail)
        if above and not above[-1].keys and self.hidden_row_count and not key and any(card.folded for card in cards):
            surface.canvas.put(surface.left, y - 1, choose_label(_FOLD_NOTICES, surface.axis.width), Tone.FAINT)
        y = self._draw_plots(y + (detail.section_gap if above else 0), detail)
        self._draw_rows(y, below, detail)
        if not surface.scene.is_compact:
            self._draw_title(top)
        if self._has_legend(detail):
            self._draw_legend(bottom - 1)
        draw_key(surface, top + 1, key)
        draw_cards(surface, cards_top, card_height, cards, key)
        if surface.scene.is_compact and surface.scene.is_behind:  # In the full layout, the title shows this notice.
            surface.canvas.put_right(surface.canvas.width, top, f" {_READING_NOTICES[0]} ", Tone.HEAD, bold=True)
        connectors = self._draw_badges(cards, key)
        self._draw_labels(detail)
        if connector_height:
            draw_connectors(surface, cards_top + card_height, connector_height, connectors)
        self._draw_cursor(lanes_top, bottom)

    def _scroll_rows(
        self, above: list[LaneRow], below: list[LaneRow], excess: int
    ) -> tuple[list[LaneRow], list[LaneRow]]:
        """Remove `excess` rows. One more gives way to a row that says how many are hidden."""
        rows = [*above, *below]
        if excess <= 0 or not rows:
            return above, below
        self.hidden_row_count = hidden = min(len(rows), excess + 1)
        first = min(max(0, self.surface.scene.scroll), hidden)
        hint = LaneRow([], [], name=f"{'↕' if 0 < first < hidden else '↑' if first else '↓'} {hidden} more")
        shown = rows[first : first + len(rows) - hidden]
        shown[-1:] = [replace(row, is_last=True) for row in shown[-1:]]  # A node's last row shows why it's offline.
        return [*shown, *([hint] if excess < len(rows) else [])], []

    def _draw_rows(self, y: int, rows: list[LaneRow], detail: DetailLevel) -> int:
        for index, row in enumerate(rows):
            gap = (detail.section_gap if row.owners else detail.lane_gap) if index else 0
            self._painter.draw_row(y + gap, row, fill_above=bool(gap) and not row.owners)
            y += gap + 1
        return y

    def _draw_plots(self, y: int, detail: DetailLevel) -> int:
        if self._has_token_plot and detail.token_height:
            self._token_plot = TokenPlot(self.surface, y, detail.token_height)
            self._token_plot.draw()
            y += detail.token_height + detail.section_gap
        for plot in self._list_plots(detail):
            self._scale_labels[y] = draw_plot(self.surface, y, detail.plot_height, plot)
            self._plot_rows[plot.place] = y + detail.plot_height - 1
            y += detail.plot_height + detail.section_gap
        return y

    def _draw_title(self, y: int) -> None:
        surface, canvas, start = self.surface, self.surface.canvas, self.surface.data.start
        canvas.fill(Region(0, y, canvas.width, 1), Tone.BLOCK)
        if self._panel.is_shared:
            x = canvas.put(1, y, "BOTH RUNS", Tone.DIM, bold=True) + 2
            canvas.put(x, y, choose_label(["The same events at about the same times"], canvas.width - x), Tone.FAINT)
            return
        chip = _RECORDING_CHIPS.get(surface.data.source, f"{start.host_model.upper()} MODEL")
        x = canvas.put_chip(0, y, chip, Tone.DIM if surface.data.is_simulation else Tone.HEAD) + 1
        titles = [""]  # A scenario's title can describe an outcome that this branch doesn't have.
        if surface.run.label:
            titles = [surface.run.label, f"{surface.run.label[: max(0, canvas.width - x - 3)]}…"]
        elif surface.data.is_simulation and self._compares_models():
            titles = [text.capitalize() for text in MODEL_EXPLANATIONS[start.host_model]]
        elif not surface.data.is_simulation:
            shown_s = (start.epoch_ns + surface.run.origin_ns + surface.scene.cursor_ns) // SECOND
            form = "%b %d" if surface.data.source is TimelineSource.LOG else "%Y-%m-%d"  # Most logs have no year.
            day = datetime.fromtimestamp(shown_s, UTC).strftime(form) if shown_s > FIRST_DATED_S else ""
            titles = [" · ".join(filter(None, (day, start.title))), day]
        if incident := self._describe_incident():
            titles = [" · ".join(filter(None, (titles[0], incident))), *(titles if surface.run.label else [incident])]
        reserved = cell_len(surface.run.label) + 2  # The label says what is being compared, so it comes first.
        if titles == [""] and surface.scene.explanation is None and list_uncertain_effects(self._steps):
            titles = [*_OVERLAP_NOTICES]
            reserved += len(titles[-1]) if canvas.width >= _MIN_WIDTH_FOR_NOTICE else 0
        summary = choose_label(self._summarize(), canvas.width - x - 1 - reserved)
        canvas.put_right(canvas.width - 1, y, summary, Tone.HEAD, bold=True)
        canvas.put(x, y, choose_label(titles, canvas.width - x - cell_len(summary) - 2), Tone.DIM)

    def _compares_models(self) -> bool:
        models = {run.history.data.start.host_model for run in self.surface.scene.runs}
        return models == MODEL_EXPLANATIONS.keys()

    def _describe_incident(self) -> str:
        """Return a text such as `period 1 of 2`, or "" for a single part. A late recovery can be a part of its own."""
        starts = self.surface.run.history.list_incident_starts()
        first = next((step for step in self._steps if self.surface.run.history.find_number(step)), None)
        if first is None or len(starts) < 2:
            return ""
        return f"period {sum(start.order <= first.order for start in starts)} of {len(starts)}"

    def _summarize(self) -> list[str]:
        """Return the texts for the right end of the title, from the longest to the shortest."""
        surface, is_comparison = self.surface, len(self.surface.scene.runs) > 1
        if is_comparison and surface.data.is_simulation and surface.run.history.end_ns < surface.cursor_ns - SECOND:
            return ["Still simulating…"]
        if surface.scene.is_behind:
            return [*_READING_NOTICES]
        if surface.scene.explanation is not None and surface.run is surface.scene.runs[0]:
            if not self._has_problem_or_action():
                return ["Nothing has gone wrong" if surface.data.is_simulation else "No problem so far"]
            if (progress := surface.scene.explanation.rerun_progress) is not None:
                return [f"Testing which actions mattered… {progress:.0%}", f"Testing… {progress:.0%}"]
            return self._name_topic(surface.scene.explanation)
        if not surface.data.has_times:
            return ["The log has no times", "No times"]
        if jump := next((each for each in self._steps[:-1] if each.kind in _CLOCK_JUMPS), None):
            warning = f"{surface.data.format_nodes(jump.nodes)}'s clock might have jumped"
            return [f"{warning}, so later times and their order might be wrong", warning, "Times might be wrong"]
        return ["Nothing has gone wrong"] if is_comparison and not self._steps else self._summarize_outcomes()

    def _summarize_outcomes(self) -> list[str]:
        """Return summaries of the outcomes up to the cursor. In a comparison, a partial one ends with an ellipsis.

        A membership change is often over within seconds, so only a comparison lists it. A comparison also names a
        fencing that is under way, so that a run that is slower by a moment doesn't seem to end differently.
        """
        surface, is_comparison = self.surface, len(self.surface.scene.runs) > 1
        steps = [
            step
            for step in self._steps
            if step.type.is_outcome and step.time_ns <= surface.cursor_ns
            if is_comparison or step.type.place != Component.MEMBERSHIP
        ]
        fencings, pending = [step for step in steps if step.kind == "fenced"], []
        if is_comparison and (fencing := next(filter(self._is_pending_fencing, self._steps), None)):
            nodes, verb = surface.data.format_nodes(fencing.nodes), "might" if fencing.detail else "will"
            pending = [f"{nodes} {verb} be fenced {describe_time(surface, fencing)}"]
        summaries = [" · ".join([*map(self._format_outcome, each), *pending]) for each in (steps, fencings)]
        ellipsis = " …" * (is_comparison and steps != fencings)
        if ellipsis:  # The title of the other run might have room for all of its outcomes.
            untimed = (" ".join(surface.run.history.describe(step)) for step in steps)
            summaries[1:] = " · ".join([*untimed, *pending]), summaries[1] and summaries[1] + ellipsis
        if fencings and surface.data.is_simulation and not pending:
            fenced = sorted({node for step in fencings for node in step.nodes})
            summaries.append(f"{surface.data.format_nodes(fenced)} fenced{ellipsis}")
        elif steps and is_comparison:  # An empty title would suggest that this run had no outcome.
            summaries.append(f"{self._format_outcome((fencings or steps)[0])} …")
        return [summary for summary in summaries if summary and len(summary) <= surface.canvas.width * 2 // 3]

    def _name_topic(self, explanation: EventExplanation) -> list[str]:
        """Return titles that name the explained event, which can differ from the subject of the headline."""
        step = explanation.steps[-1]
        topic = f"“{' '.join(self.surface.run.history.describe(step))}”"
        # An action's card also stands for its immediate effects, and the action itself has no causes.
        if step.kind == "explained_event":
            topic = f"the event {describe_time(self.surface, step)}"
        elif step.type.role is StepRole.ACTION:
            return [f"Showing only {topic}", "One action only"]
        return [f"Causes of {explanation.topic or topic}", "Causes of one event", "Causes only"]

    def _has_problem_or_action(self) -> bool:
        """Return whether a card or a lane has shown a problem or an intervention up to the cursor."""
        cursor_ns, lanes = self.surface.cursor_ns, self.surface.data.lanes.values()
        worst = (lane.states[lane.find_worst_index(0, cursor_ns + 1)] for lane in lanes)
        steps = (step for step in self.surface.run.history.steps if step.time_ns <= cursor_ns)
        has_problem = any(step.is_problem or step.type.role is StepRole.ACTION for step in steps)
        return has_problem or any(state.is_problem for state in worst)

    def _format_outcome(self, step: IncidentStep) -> str:
        is_repeated = self.surface.data.is_simulation and is_shown_as_repeated(self.surface, step)
        count = format_repeats(self.surface, step) if is_repeated else ""
        when = describe_time(self.surface, step, is_repeated=is_repeated)
        return f"{' '.join(self.surface.run.history.describe(step))}{count} {when}"

    def _is_pending_fencing(self, step: IncidentStep) -> bool:
        """Return whether a step is a reset after the cursor, and its watchdog already has a problem at the cursor."""
        cursor_ns = self.surface.cursor_ns
        if step.kind != "watchdog_due" and (step.kind != "fenced" or step.time_ns <= cursor_ns):
            return False
        lanes = (self.surface.data.lanes.get(FactKey(node, Component.WATCHDOG)) for node in step.nodes)
        return any(lane and lane.get_state(cursor_ns).is_problem for lane in lanes)

    def _draw_legend(self, y: int) -> None:
        parts = ["≈ means inferred, not recorded."]
        known = {name for step in self._steps for name in (step.type.place, step.type.also_about)}
        known.update(self.rows.components)
        nodes = self.surface.data.start.nodes
        if doubtful := ", ".join(node.name for node in nodes if node.might_be):
            parts.append(f"Might also appear under another name: {doubtful}.")
        assumed = (f"{node.name} is node {node.nodeid}" for node in nodes if node.is_id_assumed)
        if assumptions := ", ".join(assumed):
            parts.append(f"Assumed: {assumptions}.")
        if unknown := [component for component in _EXPECTED_COMPONENTS if component not in known]:
            parts.append(f"Unknown in this period: {', '.join(unknown)}.")
        if any(step.causes for step in self._steps):
            parts.append("Arrows show likely causes.")
        texts = ("  ".join(parts[:count]) for count in range(len(parts), 0, -1))
        self.surface.canvas.put(1, y, choose_label(texts, self.surface.canvas.width - 2), Tone.FAINT)

    # Steps and the cursor

    def _find_row(self, step: IncidentStep, column: int) -> int | None:
        """Return the canvas row of the lane or plot in which a step is marked, or None if it isn't shown."""
        place = Component.WATCHDOG if step.process in HA_DAEMONS else step.type.place
        if place in self._plot_rows:
            return self._plot_rows[place]
        if place in ("token", "tokens_resent") and self._token_plot is not None:
            return self._token_plot.find_y(column, is_timeout=step.kind == "token_timeout")
        owners = {*step.guests} if place == Component.GUEST else {*step.marked_nodes}
        if place == Component.GUEST and not owners:
            return None  # The lane could be that of another guest.
        # The block of a node that is offline covers all of its lanes. Otherwise, another lane would be misleading.
        is_offline = any(self._is_offline(node, step.time_ns) for node in step.marked_nodes)
        places = (step.process or place, place, Component.HOST if is_offline and place in NODE_COMPONENTS else "")
        if step.spread_ns >= SECOND and step.nodes and place != Component.GUEST:
            owners = {step.nodes[0]}  # The column marks when the step reached its first node.
        rows = (
            y
            for wanted in places
            for key, y in self._painter.positions.items()
            if key.component == wanted
            if (key.owner in (0, *owners) if owners else not self._is_offline(key.owner, step.time_ns))
        )
        first = next(rows, None)
        is_ambiguous = step.kind == "packets_lost" and any(y != first for y in rows)  # The step names no node.
        return None if is_ambiguous else first

    def _is_offline(self, owner: int | str, time_ns: int) -> bool:
        host = self.surface.data.lanes.get(FactKey(owner, Component.HOST))
        return host is not None and host.get_state(time_ns).is_problem

    def _draw_badges(self, cards: list[StepCard], key: list[list[StepCard]]) -> list[Connector]:
        """Put the number of each step in its lane, and return the lines that connect the open cards with theirs.

        A folded card that isn't in the key gets no number there, because nothing on the screen would explain it.
        """
        surface, connectors = self.surface, []
        parts = [*(card for card in cards if not card.folded), *(entry for row in key for entry in row)]
        for card in sorted((*parts, *make_shared_cards(surface, self._panel)), key=lambda card: card.step.order):
            column = surface.to_column(card.step.time_ns)
            if not 0 <= column < surface.axis.width or card.step.kind == "no_timeout":
                continue
            y, time_x = self._find_row(card.step, column), surface.left + column
            if card in cards and y is not None:  # Otherwise, the line would end on an unrelated lane.
                card_x = min(max(time_x, card.x), card.x + card.width - 1)
                connectors.append(Connector(card_x, time_x, y, card.tone))
            if y is not None:  # Badges of simultaneous steps keep a distance, so that 1 and 2 don't read as 12.
                last_x = min(time_x + _get_max_shift(card), surface.canvas.width - len(card.badge))
                if column < surface.cursor_column:  # A past step must not move into the future.
                    last_x = min(last_x, surface.left + surface.cursor_column)
                for x in range(time_x, last_x + 1):
                    if all(surface.is_clear(x + offset, y) for offset in range(len(card.badge))):
                        draw_badge(surface, x, y, card)
                        break
        return connectors

    def _draw_labels(self, detail: DetailLevel) -> None:
        """Draw the text in the lanes and plots, which gives way to the badges."""
        self._painter.draw_labels()
        if self._token_plot is not None:
            self._token_plot.draw_labels()
        for top, label in self._scale_labels.items():
            draw_plot_scale_label(self.surface, top, detail.plot_height, label)

    def _draw_cursor(self, top: int, bottom: int) -> None:
        """Draw a vertical line that gives way to text."""
        surface, canvas = self.surface, self.surface.canvas
        if not (0 <= surface.cursor_column < surface.axis.width and surface.data.has_times):
            return
        x = surface.left + surface.cursor_column
        for y in range(top, bottom):
            if canvas.get_cell(x, y)[0] in " ─╌┊▏▁▂▒░" and surface.is_clear(x, y):
                canvas.put(x, y, "│", Tone.HEAD)
