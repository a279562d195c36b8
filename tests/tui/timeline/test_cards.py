"""Tests for the row of cards: numbers, folding, repeats, and what the two runs of a comparison share."""

from __future__ import annotations

import re
from dataclasses import replace
from functools import cache
from pathlib import Path

import pytest
from totemviz.analysis.causal_chain import explain_event
from totemviz.analysis.history.incident_steps import IncidentStep
from totemviz.tui.views.timeline.card_layout import StepCard, arrange_key

from tests.analysis.histories import index_world, list_arrows, run_demo, simulate
from tests.sim.runs import find_events, seconds
from tests.tui.snapshots import TextSnapshot
from tests.tui.timeline.situations import HA, SITUATIONS, get_scene, get_text, get_tints, read_files, show
from totemviz.analysis.history import History
from totemviz.session.disk_comparison import DiskTrial
from totemviz.sim import interventions as do
from totemviz.sim.host.threads import HostModel
from totemviz.sim.scenario import ClusterSpec, HaSpec, build_cluster_conf
from totemviz.sim.world import World
from totemviz.state.facts import Component, FactKey
from totemviz.trace import events as ev
from totemviz.tui.drawing.canvas import Canvas
from totemviz.tui.views.timeline.scene import EventExplanation, TimedTextLine, TimelineScene
from totemviz.tui.views.timeline.scene_renderer import draw_timeline
from totemviz.units import SignedDuration

SIZES = (45, 20), (80, 19), (120, 34), (200, 54)


def select(scene: TimelineScene, number: int) -> TimelineScene:
    step = scene.runs[0].history.steps[number - 1]
    return replace(scene, cursor_ns=step.time_ns, cursor_event_id=step.event_id)


def compare_models() -> TimelineScene:
    return select(show(run_demo(1, 90), run_demo(1, 90, HostModel.ARTICLE)), 8)


@cache
def lower_the_token_timeout() -> History:
    return simulate(39, do.SetTimeout(at=seconds(5), key="token", value=100), ha=HA, seed=1)


def list_cards(canvas: Canvas) -> list[tuple[str, str]]:
    """Return the number or the range of each card, with its text or "" if it is folded. Cards must have two rows."""
    cards = []
    for card in (spot for spot in canvas.hotspots if spot.time_ns is not None and spot.region.height > 1):
        rows = [canvas.get_text(y)[card.region.x : card.region.right] for y in card.region.line_range]
        text = "" if any(row.strip(" ┃┆█") == "…" for row in rows) else card.tooltip.split("\n")[0]
        cards.append((rows[-1 if len(rows) == 3 else 0].split()[0], text))
    return cards


@pytest.mark.parametrize(
    ("name", "size"),
    [("comparison", (120, 34)), ("comparison", (80, 19)), ("5", (80, 19)), ("2", (80, 19))],
    ids=lambda value: "x".join(map(str, value)) if isinstance(value, tuple) else value,
)
def test_picture(name, size, snapshot):
    scene = compare_models() if name == "comparison" else select(show(run_demo(1, 90)), int(name))
    canvas = draw_timeline(scene, *size).canvas
    assert f"{get_text(canvas)}\n{get_tints(canvas)}" == snapshot(extension_class=TextSnapshot)


@pytest.mark.parametrize("size", SIZES[2:])
def test_an_event_has_one_number_in_both_runs_and_a_shared_one_has_one_card(size):
    assert list_cards(draw_timeline(compare_models(), *size).canvas) == [
        *(("1", "C disk hangs"), ("2", "C pmxcfs blocked"), ("3", "C watchdog warns"), ("4", "C watchdog expires")),
        ("5", "node C fenced"),
        *(("7", "token lost"), ("8", "token timeout"), ("9", "node C removed")),
        *(("6", "C corosync blocked"), ("7", "token stuck at C"), ("8", "token timeout"), ("9", "node C removed")),
    ]


@pytest.mark.parametrize("height", [15, 17, 20])
def test_a_small_comparison_draws_a_shared_lane_once_and_keeps_the_lane_that_differs(height):
    text = get_text(draw_timeline(compare_models(), 80, height).canvas)
    assert len(re.findall(r" watchdog .*counting", text)) == 1
    assert re.search(r"corosync ─ running(.*\n)+.*corosync ─+6 blocked", text)


def test_a_recording_and_a_simulation_share_numbers_but_no_panel():
    scene = get_scene("real-and-simulated")
    canvas = draw_timeline(scene, 200, 54).canvas
    (real, simulated) = (number for number, text in list_cards(canvas) if text.endswith(" fenced"))
    assert real == simulated
    assert "BOTH RUNS" not in get_text(canvas)


@pytest.mark.parametrize("situation", [name for name in SITUATIONS if name not in ("two-models", "real-and-simulated")])
@pytest.mark.slow
def test_every_step_keeps_its_number_and_the_first_card_stays_open(situation):
    scene = get_scene(situation)
    numbers = [number for step in scene.steps[0] if (number := scene.find_number(step))]
    for size in SIZES if numbers else ():
        cards = [card for card in list_cards(draw_timeline(scene, *size).canvas) if card[0][0].isdigit()]
        ranges = [[int(end) for end in badge.split("–")] for badge, _ in cards]
        assert [number for ends in ranges for number in range(ends[0], ends[-1] + 1)] == numbers, size
        assert cards[0][1], size


@pytest.mark.parametrize("number", range(1, 9))
def test_the_selected_card_its_neighbors_and_both_ends_are_open(number):
    cards = list_cards(draw_timeline(select(show(run_demo(1, 90)), number), 80, 19).canvas)
    opened = {int(badge) for badge, text in cards if text}
    assert {1, max(1, number - 1), number, min(8, number + 1), 8} <= opened
    assert len(opened) < 8


def test_the_root_cause_is_open_even_if_it_is_not_the_first_card():
    harmless = do.SetLinkDelay(at=seconds(3), delay=seconds(0.001)), do.RepairDisk(at=seconds(4), node=1)
    history = simulate(18, *harmless, do.CutLinks(at=seconds(5), nodes=(3,)), ha=HA)
    assert ("3", "node C isolated") in list_cards(draw_timeline(show(history), 45, 20).canvas)


def test_a_cycle_of_removals_and_rejoins_has_one_card_for_each_kind():
    history = lower_the_token_timeout()
    kinds = [step.kind for step in history.steps]
    assert len(kinds) == len(set(kinds))
    assert "totem.token set to 100 ms > token lost" in list_arrows(history)
    assert "rejoined (repeated)" in get_text(draw_timeline(show(history), 120, 34).canvas)


def test_a_token_timeout_that_is_too_low_from_the_start_has_a_card_and_its_cycles_are_merged():
    history = simulate(48, cluster=ClusterSpec(totem={"token": 100}), seed=1)
    cards = [history.describe(step) for step in history.steps]
    assert len(cards) == len(set(cards))
    assert {step.root for step in history.steps if step.is_problem} == {history.steps[0]}
    assert "too low for knet" in get_text(draw_timeline(show(history), 80, 19).canvas)
    lines = explain_event(history.timeline, history.steps[1].event_id)
    assert "is down because totem.token is so low that knet times out between two pings" in lines[-2]


@pytest.mark.slow
def test_arrows_lead_through_a_fold_only_from_a_cause_to_its_effect():
    history = simulate(200, do.FailSwitch(at=seconds(12), duration=seconds(52)), ha=HA, seed=1)
    wide = get_text(draw_timeline(show(history), 120, 34).canvas)
    assert re.search(r"works again .* expires +fenced", wide)  # With room for it, a card says why the repair failed.
    text = get_text(draw_timeline(show(history), 100, 34).canvas)
    assert re.search(r"works again +fenced", text)  # The repair came too late, but it didn't cause the reset.
    assert re.search(r"fenced +▸ +▸ +fenced", text)  # The last node is fenced because the others were.


@pytest.mark.slow
def test_no_arrow_leaves_a_fold_that_joins_two_chains():
    faults = do.KillProcess(at=seconds(9), node=2, process="pmxcfs"), do.CutPower(at=seconds(21), node=5)
    history = simulate(95, *faults, cluster=ClusterSpec(nodes=6), ha=HA, seed=91)
    text = get_text(draw_timeline(show(history), 80, 19).canvas)
    assert re.search(r"loses power +fenced", text)
    assert re.search(r"╭─{20,}▼", text)  # The arrow comes from the killed pmxcfs instead.


@pytest.mark.slow
def test_no_arrow_leads_into_a_fold_that_hides_another_fault():
    freeze = do.PauseProcess(at=seconds(3), node=10, process="host", duration=seconds(30))
    stop, start = do.StopClusterServices(at=seconds(6), node=4), do.StartNode(at=seconds(36), node=4)
    history = simulate(52, freeze, stop, start, cluster=ClusterSpec(nodes=11))
    text = get_text(draw_timeline(show(history), 80, 19).canvas)
    assert re.search(r"frozen +▸ +stop requested +start requested", text), text


def test_a_nic_that_is_down_again_does_not_work_again():
    flap = do.FlapLink(at=seconds(5), node=1, interval=seconds(5), downtime=seconds(2))
    for time_s, words in ((9, "works again"), (11, "had recovered"), (13, "works again")):
        assert words in get_text(draw_timeline(show(simulate(time_s, flap)), 200, 34).canvas)


def test_a_lane_ends_with_the_label_of_its_healthy_state():
    text = get_text(draw_timeline(show(lower_the_token_timeout()), 200, 54).canvas)
    pattern = r"(?:network|quorum|membership) .*, (?:then|now) ([^─▏\n]+?)(?: ─*│)? *$"
    assert {*re.findall(pattern, text, re.MULTILINE)} == {
        "working",
        "quorate",
        "all 3 nodes",
    }


def test_a_forecast_names_its_condition_until_the_watchdog_has_expired():
    before, after = (list_cards(draw_timeline(show(run_demo(1, at_s)), 120, 34).canvas)[-1] for at_s in (45, 70))
    assert before == ("?", "C will be fenced unless the disk responds within 19 s")
    assert after == ("?", "node C will be fenced")


@pytest.mark.parametrize("nodes", [1, pytest.param(32, marks=pytest.mark.slow)])
def test_a_startup_is_no_incident_and_a_power_cut_fits_with_any_number_of_nodes(nodes):
    history = simulate(11, do.CutPower(at=seconds(10), node=nodes), cluster=ClusterSpec(nodes=nodes))
    assert [step.kind for step in history.steps] == ["power_loss"]
    for size in SIZES[1:]:
        canvas = draw_timeline(show(history), *size, flat=True).canvas
        assert len([text for _, text in list_cards(canvas) if text]) == 1
        assert " more" not in get_text(canvas)


def test_a_long_explanation_keeps_the_action_of_the_user_visible():
    history = run_demo(1, 90)
    lines = [TimedTextLine(f"line {number}", number) for number in range(40)]
    scene = replace(show(history), cursor_event_id=39, explanation=EventExplanation(history.steps, lines))
    shown = re.findall(r"line (\d+)", get_text(draw_timeline(scene, 80, 19).canvas))
    assert (shown[0], shown[-1]) == ("0", "39")
    assert "1" not in shown


def test_a_log_without_times_has_no_axis(tmp_path: Path):
    lines = (
        "kernel: e1000e 0000:00:1f.6 nic0: NIC Link is Down",
        "corosync[5]: [TOTEM ] A processor failed, forming new configuration.",
    )
    (tmp_path / "journal.txt").write_text("\n".join(lines))
    canvas = draw_timeline(show(read_files([tmp_path / "journal.txt"])), 100, 20).canvas
    assert len(list_cards(canvas)) == 2
    assert not re.search(r"\d s\b|[╵┬▲]", get_text(canvas))


@pytest.mark.slow
def test_a_fencing_stays_open_while_less_important_cards_fold():
    history = simulate(140, do.CutPower(at=seconds(10), node=1), cluster=ClusterSpec(nodes=2), ha=HaSpec((1, 2)))
    texts = [text for _, text in list_cards(draw_timeline(show(history), 80, 19).canvas)]
    assert "" in texts
    assert any("fenced" in text for text in texts)


def test_a_repair_of_something_that_is_not_broken_says_so():
    history = simulate(3, do.RepairDisk(at=seconds(2), node=1), do.RestoreLinks(at=seconds(2)))
    assert list_arrows(history) == ["A's disk needs no repair", "no cut links to restore"]


@pytest.mark.slow
def test_the_watchdog_lane_warns_of_a_clock_that_was_set_back_until_it_has_caught_up():
    history = simulate(20, do.SkewClock(at=seconds(6), node=3, offset=SignedDuration(-seconds(9))), ha=HA)
    lane = history.data.lanes[FactKey(3, Component.WATCHDOG)]
    assert "the clock was set back" in lane.get_state(seconds(14)).labels[0]
    assert lane.get_state(seconds(16)).labels == ("armed",)


@pytest.mark.slow
def test_repeated_blocks_are_shown_without_a_count() -> None:
    """A saturated disk blocks pmxcfs several times in a row, and not every block is counted."""
    history = simulate(
        67,
        do.AddDiskLoad(at=seconds(21), node=3, duration=seconds(114)),
        do.WriteFile(at=seconds(21), node=3, path="notes.txt", content="#" * 32768, replace=True, count=50),
        ha=HA,
        seed=3,
        disks={"3": "hdd-2.5"},
        host_model=HostModel.ARTICLE,
    )
    text = get_text(draw_timeline(show(history), 200, 34).canvas).replace("had resumed", "resumes")
    for verb, body_type in ("blocked", ev.ProcessBlocked), ("resumes", ev.ProcessResumed):
        events = find_events(history.timeline, body_type, after_s=21)
        count = sum(event.node == 3 and "pmxcfs" in body.processes for event, body in events)
        assert count >= 2 and f"{verb} (repeated)" in text


@pytest.mark.slow
def test_the_actions_of_the_user_stay_open_in_a_long_incident():
    actions = (
        do.CutPower(at=seconds(5), node=3),
        do.CutPower(at=seconds(15), node=2),
        do.StartNode(at=seconds(30), node=2),
    )
    texts = {text for _, text in list_cards(draw_timeline(show(simulate(45, *actions, ha=HA)), 80, 19).canvas)}
    assert {"", "node C loses power", "node B loses power", "node B started"} <= texts


def test_the_key_has_the_text_of_each_folded_card():
    scene = get_scene("failover")
    canvas = draw_timeline(scene, 80, 34).canvas
    assert not all(text for _, text in list_cards(canvas))
    opened, key = {number for number, text in list_cards(canvas) if text}, get_text(canvas)
    for number, step in enumerate(scene.steps[0], 1):
        words = " ".join(scene.runs[0].history.describe(step))
        assert str(number) in opened or re.search(f" {number} (node )?{words}", key)


@pytest.mark.slow
def test_a_lane_is_not_shared_if_it_recovers_in_only_one_run():
    outage = do.StopClusterServices(at=seconds(3), node=2), do.StartNode(at=seconds(10), node=2)
    text = get_text(draw_timeline(show(run_demo(6, 20), simulate(20, *outage, seed=7)), 120, 34).canvas)
    assert re.search(r"pmxcfs .*not connected(.*\n)+ +pmxcfs .*stopped.* running ─", text)


@pytest.mark.slow
def test_a_healthy_run_leaves_room_for_the_outage_that_it_is_compared_with():
    scene = show(run_demo(1, 90), get_scene("healthy").runs[0].history)
    assert re.search("VM 130 .* down", get_text(draw_timeline(scene, 120, 28).canvas))
    assert "write time" not in get_text(draw_timeline(scene, 120, 54).canvas)


def test_a_short_key_prefers_a_fencing_and_the_end_of_an_open_problem():
    def make_card(step: IncidentStep) -> StepCard:
        return StepCard(step, "1", "C", step.kind.ljust(20), "", is_ahead=False, is_selected=False, width=2)

    removal = IncidentStep("removed", 0)
    others = IncidentStep("heal", 1, is_ineffective=True), IncidentStep("token_timeout", 2)
    wanted = [IncidentStep("fenced", 3), IncidentStep("rejoined", 4, ends=removal)]
    folded = [*map(make_card, (*others, *wanted))]
    (row,) = arrange_key([make_card(removal), replace(folded[0], folded=folded)], 60, 1)
    assert [entry.step for entry in row] == wanted


def test_each_number_in_a_lane_has_its_text_on_the_screen():
    history = simulate(100, do.CutLinks(at=seconds(20), nodes=(3,)), ha=HA)
    canvas = draw_timeline(show(history), 80, 13).canvas
    opened = {text for _, text in list_cards(canvas) if text}
    badges = [spot for spot in canvas.hotspots if spot.time_ns is not None and spot.region.height == 1]
    assert badges and len(opened) < len(history.steps)
    for spot in badges:
        text = spot.tooltip.split("\n")[0]
        assert text in opened or text in get_text(canvas)


@pytest.mark.slow
def test_a_process_that_blocks_again_at_the_instant_of_resuming_has_not_recovered():
    scenario = DiskTrial("sd-card", HostModel.MEASURED, backup=True).create_scenario()
    world = World(scenario, build_cluster_conf(scenario))
    world.run_until(seconds(70))
    texts = [text for _, text in list_cards(draw_timeline(show(index_world(world)), 120, 34).canvas)]
    assert "C pmxcfs blocked" in texts
    assert not any("resume" in text for text in texts)


def test_a_clock_is_corrected_only_if_it_was_wrong():
    offsets = (SignedDuration(seconds(offset_s)) for offset_s in (0, 1, 0))
    history = simulate(5, *(do.SkewClock(at=seconds(2 + n), node=1, offset=each) for n, each in enumerate(offsets)))
    assert list_arrows(history)[::2] == ["clock on A already correct", "clock on A corrected"]


def test_labels_of_the_token_plot_keep_their_distance():
    text = get_text(draw_timeline(replace(show(run_demo(2, 40), can_grow=True), is_compact=True), 120, 7).canvas)
    assert re.search(r"longest wait 6.9 s(?! \w)", text)


def test_the_lane_of_a_frozen_guest_counts_it_as_down():
    history = simulate(9, do.PauseProcess(at=seconds(8), node=3, process="host", duration=seconds(5)), ha=HA)
    assert history.data.get_state("vm:130", Component.GUEST).labels[0] == "down: frozen with C"


@pytest.mark.slow
def test_a_lane_names_its_state_before_the_numbers_of_later_steps():
    faults = do.BreakWatchdog(at=seconds(8), node=3), do.CutLinks(at=seconds(12), nodes=(3,))
    assert re.search(
        r"watchdog +─+1 broken", get_text(draw_timeline(show(simulate(110, *faults, ha=HA)), 120, 34).canvas)
    )


@pytest.mark.slow
def test_both_runs_share_a_resume_only_if_the_same_processes_resume():
    stall = do.StallDisk(at=seconds(8), node=3, duration=seconds(20))
    scene = show(*(simulate(30, stall, ha=HA, host_model=model) for model in HostModel))
    assert "resumed" in {step.kind for step in scene.matches} - {step.kind for step in scene.shared_steps}


def test_blocks_in_quick_succession_are_counted() -> None:
    scenario = DiskTrial("nvme", HostModel.ARTICLE, backup=True).create_scenario()
    world = World(scenario, build_cluster_conf(scenario))
    world.run_until(seconds(65))
    assert "blocked (repeated)" in get_text(draw_timeline(show(index_world(world)), 120, 34).canvas)


def test_the_quorum_lane_of_a_paused_node_is_outdated_from_its_removal_until_it_counts_votes_again():
    history = simulate(20, do.PauseProcess(at=seconds(3), node=3, process="corosync", duration=seconds(10)))
    lane = history.data.lanes[FactKey(3, Component.QUORUM)]
    labels = [lane.get_state(seconds(time_s)).labels[-1] for time_s in (5, 12, 13.001, 20)]
    assert labels == ["quorate", "outdated", "outdated", "quorate"]
    assert not any("quor" in arrow for arrow in list_arrows(history))


@pytest.mark.slow
@pytest.mark.parametrize("end_s", [40, 110])
def test_a_fencing_is_not_shown_after_an_unrelated_action_while_its_own_is_folded(end_s: int):
    stop = do.StopClusterServices(at=seconds(9), node=5)
    kill = do.KillProcess(at=seconds(21), node=1, process="pve-ha-crm")
    history = simulate(end_s, stop, kill, cluster=ClusterSpec(nodes=6), ha=HaSpec((1, 2, 3, 4, 5, 6)), seed=4839)
    for width in range(70, 170, 10):
        row = get_text(draw_timeline(replace(show(history), is_compact=True), width, 6).canvas).splitlines()[0]
        assert "A fenced" not in row or "killed" in row, row
        assert "E fenced" not in row or "stop requested" in row, row
        assert "fenced" in row, row


@cache
def isolate_after_minor_actions() -> History:
    minor = do.ReloadConf(at=seconds(3), node=1), do.DropToken(at=seconds(4))
    return simulate(20, *minor, do.CutLinks(at=seconds(6), nodes=(3,)), ha=HA)


def test_a_minor_action_folds_before_a_removal():
    texts = [text for _, text in list_cards(draw_timeline(show(isolate_after_minor_actions()), 100, 30).canvas)]
    assert "node C removed" in texts and not texts[0]


def test_folded_cards_are_explained_in_a_low_view():
    scene = show(isolate_after_minor_actions())
    assert "with “…” are steps" in get_text(draw_timeline(replace(scene, is_compact=True), 100, 4).canvas)
    scene = show(simulate(14, do.CutLinks(at=seconds(6), nodes=(3,))))
    assert "2 token lost" in draw_timeline(scene, 45, 10).canvas.get_text(1)


@pytest.mark.parametrize(("action", "name"), [(do.SetPacketLoss, "loss"), (do.SetPacketDuplication, "duplication")])
def test_a_link_fault_ends_only_if_it_has_begun(action, name):
    begin, end = action(at=seconds(2), percent=0.001), action(at=seconds(3), percent=0)
    assert list_arrows(simulate(3.1, end)) == [f"network had no {name}"]
    assert list_arrows(simulate(3.1, begin, end))[-1] == f"network {name} ends"


def test_a_shared_lane_does_not_attribute_the_fsync_of_the_article_model_to_both_runs():
    shared = get_text(draw_timeline(get_scene("two-models"), 120, 34).canvas).partition("ARTICLE MODEL")[0]
    assert "blocked: waiting for the disk" in shared and "fsync" not in shared


@pytest.mark.slow
@pytest.mark.parametrize("width", [50, 70, 80])
def test_the_title_of_a_compared_run_omits_no_outcome_silently(width: int):
    scene = compare_models()
    scene = replace(scene, runs=(replace(scene.runs[0], label="Without the reboot of A"), scene.runs[1]))
    titles = re.findall("MODEL.*fenced.*", get_text(draw_timeline(scene, width, 34).canvas))
    assert titles and all("removed" in title or title.rstrip().endswith("…") for title in titles)


def test_a_loss_does_not_end_on_links_that_never_had_it():
    begin = do.SetPacketLoss(at=seconds(2), source=1, percent=0.001)
    end = do.SetPacketLoss(at=seconds(3), source=2, percent=0)
    assert list_arrows(simulate(3.1, begin, end))[-1] == "links from B had no loss"
