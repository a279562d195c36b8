"""Compares the characters of the stall picture with the spans of the simulations that it shows."""

import re
from collections import defaultdict
from functools import lru_cache
from itertools import product

import pytest
from hypothesis import Phase, given, settings
from hypothesis import strategies as st

from tests.tiers import IS_NIGHTLY, mark_all_but
from totemviz.activities.stall.cluster import START_NS, VICTIM, WITNESS, StallCluster
from totemviz.activities.stall.pictures.picture import draw_stall
from totemviz.activities.stall.run import TICK_NS, StallRun
from totemviz.activities.stall.text import choose_note, describe_cluster, format_title
from totemviz.events.events import FileSystem
from totemviz.events.status import State
from totemviz.jobs import run_job
from totemviz.model.spans.periods import select_spans
from totemviz.model.spans.spans import Span
from totemviz.session.simulation import Simulation
from totemviz.sim.host.threads import HostModel
from totemviz.sim.scenario import build_cluster_conf
from totemviz.units import MS, SECOND

SIZE = (80, 23)
ENDING_SIZE = (80, 39)
BRIEF_NS = 50 * MS
TICKS_PER_S = SECOND // TICK_NS
LIMITS = {"C is removed": State.REMOVED, "expires": State.WATCHDOG_EXPIRED, "C is reset": State.FENCED}
DOMINOES = {
    "disk stalled": State.DISK_HUNG,
    "pmxcfs blocked": State.PMXCFS_BLOCKED,
    "corosync blocked": State.COROSYNC_BLOCKED,
    "token timeout": State.TOKEN_TIMEOUT,
    "node C removed": State.REMOVED,
    "watchdog expires": State.WATCHDOG_EXPIRED,
    "node C reset": State.FENCED,
}


def read_lines(run: StallRun, width: int, height: int) -> list[str]:
    canvas = draw_stall(run, width, height, statuses=[[]], note=choose_note(run))
    return [canvas.get_text(y) for y in range(height)]


def read_figures(run: StallRun) -> list[list[str]]:
    """Return the lines of each cluster's figure."""
    lines = read_lines(run, *(ENDING_SIZE if run.should_compare() else SIZE))
    starts = [next(y for y, line in enumerate(lines) if format_title(each) in line) for each in run.clusters]
    return [lines[start : start + starts[1] - starts[0]] for start in starts]


@lru_cache(maxsize=2)
def group_spans(cluster: StallCluster, _position: int) -> dict[State, list[Span]]:
    """Return a cluster's spans by state. The result is reused until the cursor has another position."""
    groups = defaultdict(list)
    for span in cluster.simulation.cursor.state.spans:
        groups[span.state].append(span)
    return groups


def list_spans(cluster: StallCluster, state: State) -> list[Span]:
    """Return the spans of a state since the first stall: the token timeouts of A and B, and otherwise those of C."""
    spans = group_spans(cluster, cluster.simulation.cursor.position)
    start_ns = min((span.start_ns for span in spans[State.DISK_HUNG]), default=cluster.now_ns)
    is_wait = state in (State.PMXCFS_BLOCKED, State.COROSYNC_BLOCKED, State.TOKEN_STUCK)
    return [
        span
        for span in spans[state]
        if span.start_ns >= start_ns
        and (span.node == VICTIM) != (state is State.TOKEN_TIMEOUT)
        and (span.get_duration_ns(cluster.now_ns) >= BRIEF_NS or not is_wait)
    ]


def is_in(cluster: StallCluster, state: State) -> bool:
    return any(span.end_ns is None for span in list_spans(cluster, state))


def count_log_pages(cluster: StallCluster) -> int:
    return cluster.simulation.cursor.state.nodes[VICTIM].wal_pages


def check_boxes(cluster: StallCluster, lines: list[str]) -> None:
    middle = next(line for line in lines if "node C" in line and "║" in line)
    words = re.findall(r"\b(ok|off|offline|blocked|stalled)\b", middle)
    problems = {State.COROSYNC_BLOCKED: "blocked", State.PMXCFS_BLOCKED: "blocked", State.DISK_HUNG: "stalled"}
    expected = [word if is_in(cluster, state) else "ok" for state, word in problems.items()]
    if expected[1] == "ok" and is_in(cluster, State.PMXCFS_DISCONNECTED):
        expected[1] = "offline"
    assert words == (["off"] * 3 if is_in(cluster, State.FENCED) else expected)
    if "stuck" in middle:
        assert is_in(cluster, State.TOKEN_STUCK)
    witness = cluster.simulation.cursor.state.nodes[WITNESS]
    if "laps" in middle:
        assert cluster.now_ns - witness.last_token_ns < SECOND, "the drawn token moves only while the real one does"
    if "lost" in middle:
        assert is_in(cluster, State.FENCED) or witness.state != "OPERATIONAL" or is_in(cluster, State.TOKEN_TIMEOUT)


def check_sentence(cluster: StallCluster, sentence: str) -> None:
    """Check each claim that a sentence can make."""
    is_member = not is_in(cluster, State.REMOVED)
    claims = {
        "is blocked, so": is_in(cluster, State.COROSYNC_BLOCKED),
        "pmxcfs is blocked": is_in(cluster, State.PMXCFS_BLOCKED),
        "timed out": bool(list_spans(cluster, State.TOKEN_TIMEOUT)),
        "have removed": not is_member,
        "was removed": not is_member,
        "C is a member": is_member,
        "still a member": is_member and is_in(cluster, State.PMXCFS_BLOCKED),
        "has to reconnect": is_in(cluster, State.PMXCFS_DISCONNECTED),
        "counts down": is_in(cluster, State.WATCHDOG_OVERDUE),
        "expired": is_in(cluster, State.WATCHDOG_EXPIRED),
        "C was reset": is_in(cluster, State.FENCED),
        "has reset": is_in(cluster, State.FENCED),
        "wasn't reset": not is_in(cluster, State.FENCED),
        "behaves as": not list_spans(cluster, State.DISK_HUNG),
        "fsync completed": cluster.filesystem is FileSystem.ZFS and count_log_pages(cluster) < 200,
        "keeps working": is_in(cluster, State.DISK_HUNG) and not is_in(cluster, State.PMXCFS_BLOCKED),
        "agreeing": cluster.simulation.cursor.state.nodes[WITNESS].state != "OPERATIONAL",
        "Nothing is waiting": not is_in(cluster, State.PMXCFS_BLOCKED) and not is_in(cluster, State.COROSYNC_BLOCKED),
        "Nothing is blocked": not is_in(cluster, State.PMXCFS_BLOCKED) and not is_in(cluster, State.COROSYNC_BLOCKED),
        "healthy": is_member and not is_in(cluster, State.DISK_HUNG),
        "recovered": is_member and not is_in(cluster, State.DISK_HUNG),
    }
    found = {claim: is_true for claim, is_true in claims.items() if claim in sentence}
    assert found, "add a check for this sentence"
    assert all(found.values()), found
    if "first" in sentence and "reset" in sentence:
        timeout_ns, reset_ns = (list_spans(cluster, each)[0].start_ns for each in (State.TOKEN_TIMEOUT, State.FENCED))
        assert sentence.startswith("The token") == (timeout_ns < reset_ns)


def has_expired_before_release(cluster: StallCluster) -> bool:
    stalls = list_spans(cluster, State.DISK_HUNG)
    expiries = list_spans(cluster, State.WATCHDOG_EXPIRED)
    return any(stall.start_ns < expiry.start_ns < (stall.end_ns or 0) for stall, expiry in product(stalls, expiries))


def check_verdict(run: StallRun) -> None:
    article, real = run.clusters
    claims = {
        "take the node down": is_in(real, State.FENCED),
        "blame the token": is_in(real, State.FENCED)
        and all(span.start_ns > real.now_ns - 10 * SECOND for span in list_spans(real, State.TOKEN_TIMEOUT)),
        "blocks the node's writes": real.list_writes(VICTIM)[-1].finished_ns < 0,
        "stays a member": not list_spans(real, State.REMOVED) and not list_spans(real, State.FENCED),
        "only in the lower cluster": not list_spans(real, State.FENCED) and is_in(article, State.FENCED),
        "in both clusters": not any(list_spans(each, State.WATCHDOG_EXPIRED) for each in run.clusters),
        "before C was removed": not any(list_spans(each, State.REMOVED) for each in run.clusters),
        "had to rejoin": bool(list_spans(article, State.REMOVED)) and not is_in(article, State.REMOVED),
        "never left": not list_spans(real, State.REMOVED),
        "had already expired": has_expired_before_release(article),
        "sooner": has_expired_before_release(article) and not list_spans(real, State.WATCHDOG_EXPIRED),
        "before it could rejoin": bool(list_spans(article, State.REMOVED)) and not has_expired_before_release(article),
    }
    found = {claim: is_true for claim, is_true in claims.items() if claim in choose_note(run)}
    assert found, "add a check for this verdict"
    assert all(found.values()), found


def check_writes(cluster: StallCluster, lines: list[str]) -> None:
    """Check that each client's row ends with its latest write."""
    for nodeid, letter in (WITNESS, "A"), (VICTIM, "C"):
        marks = next(line for line in lines if f"writes on {letter}" in line).rstrip()
        write = cluster.list_writes(nodeid)[-1]
        waited_ns = cluster.now_ns - write.started_ns
        if write.finished_ns < 0 and waited_ns >= BRIEF_NS:
            assert 0 <= waited_ns / SECOND - float(marks.split()[-2]) < 1
        elif cluster.now_ns - write.finished_ns < SECOND:
            assert marks.endswith("✓" if write.succeeded else "✕")


def read_blocks(lines: list[str]) -> dict[str, str]:
    """Return the caption of each block of an ending, by the block's name."""
    top = next(y for y, line in enumerate(lines) if "▄" in line)
    blocks = [slice(*match.span()) for match in re.finditer("▄+", lines[top])]
    return {" ".join(f"{lines[top + 1][x]} {lines[top + 2][x]}".split()): lines[top + 4][x] for x in blocks}


def check_ending(cluster: StallCluster, lines: list[str]) -> None:
    firsts = {name: spans[0] for name, state in DOMINOES.items() if (spans := list_spans(cluster, state))}
    times_ns = {name: span.start_ns for name, span in firsts.items()}
    if cluster.filesystem is FileSystem.ZFS and "pmxcfs blocked" in firsts:
        times_ns["full log → fsync"] = list_spans(cluster, State.FSYNC_STALLED)[0].start_ns
    if not is_in(cluster, State.DISK_HUNG) and not is_in(cluster, State.FENCED):
        times_ns["disk released"] = list_spans(cluster, State.DISK_HUNG)[-1].end_ns
        problems = State.DISK_HUNG, State.REMOVED, State.WATCHDOG_OVERDUE, State.PMXCFS_DISCONNECTED
        times_ns["node C healthy"] = max(span.end_ns for state in problems for span in list_spans(cluster, state))
    captions = read_blocks(lines)
    assert captions.keys() == times_ns.keys()
    assert [name for name in captions if name in firsts] == sorted(firsts, key=lambda name: firsts[name].id)
    shown_s = {name: float(caption.strip(" +s")) for name, caption in list(captions.items())[1:]}
    assert list(shown_s.values()) == sorted(shown_s.values())
    for name, time_s in shown_s.items():
        assert time_s == pytest.approx((times_ns[name] - times_ns["disk stalled"]) / SECOND, abs=0.51), name


class BarChecker:
    """Compares each cluster's bar with its spans, and with what the bar showed in the previous picture."""

    def __init__(self) -> None:
        self._announced: dict[StallCluster, tuple[State, int, float]] = {}

    def check(self, cluster: StallCluster, lines: list[str]) -> None:
        text = "\n".join(lines)
        now_ns = cluster.now_ns
        if announced := self._announced.pop(cluster, None):
            state, at_ns, due_ns = announced
            if later := [span for span in list_spans(cluster, state) if span.start_ns > at_ns]:
                assert -0.1 * SECOND < later[0].start_ns - due_ns < 0.25 * SECOND
            elif spare := re.search(r"([\d.]+) s to spare", text):
                assert float(spare[1]) == pytest.approx(
                    (due_ns - now_ns) / SECOND, abs=1 if "." not in spare[1] else 0.2
                )
            else:
                assert now_ns < due_ns + (SECOND if due_ns - at_ns >= 10 * SECOND else 0.25 * SECOND)
        if match := re.search(rf"┃ ({'|'.join(LIMITS)}) in ([\d.]+) s", text):
            state = LIMITS[match[1]]
            due_ns = now_ns + float(match[2]) * SECOND
            self._announced[cluster] = state, now_ns, due_ns
            assert not is_in(cluster, state)
            assert bool(re.search("^ *watchdog ", text, re.MULTILINE)) == (state is not State.REMOVED)
            assert state is not State.FENCED or re.search("watchdog █+┃", text), "the bar stays full after the expiry"
            if state is not State.REMOVED:
                before = State.WATCHDOG_EXPIRED if state is State.FENCED else State.WATCHDOG_OVERDUE
                assert -1 <= list_spans(cluster, before)[-1].status.deadline_ns - due_ns < SECOND
        else:
            assert not is_in(cluster, State.WATCHDOG_OVERDUE)
            assert not is_in(cluster, State.WATCHDOG_EXPIRED)
            assert is_in(cluster, State.REMOVED) or not is_in(cluster, State.TOKEN_STUCK)
        self._check_log(cluster, text)
        if spare := re.search(r"watchdog (┄*)(█*)┃ ([\d.]+) s to spare", text):
            assert len(spare[2]) / len(spare[1] + spare[2]) == pytest.approx(float(spare[3]) / 60, abs=0.05)
        if "to spare" in text:
            stalled_ns = list_spans(cluster, State.DISK_HUNG)[-1].start_ns
            assert not is_in(cluster, State.REMOVED)
            assert not is_in(cluster, State.FENCED)
            if "token timeout" in text:
                assert all(span.start_ns < stalled_ns for span in list_spans(cluster, State.REMOVED))

    def _check_log(self, cluster: StallCluster, text: str) -> None:
        """Check that a stall on ZFS has exactly one bar until a reset, and that the log's bar matches config.db-wal."""
        match = re.search(r"pmxcfs's log +(\d+)% (\S+)┃ (.*)", text)
        if cluster.filesystem is not FileSystem.ZFS or not cluster.list_stalls() or is_in(cluster, State.FENCED):
            assert not match
            return
        assert bool(match) != bool(re.search(r" in [\d.]+ s|to spare", text))
        if not match:
            return
        percent = int(match[1])
        assert match[2].count("█") == pytest.approx(len(match[2]) * percent / 100, abs=1)
        if "emptying" in match[3]:
            assert not is_in(cluster, State.DISK_HUNG)
            assert count_log_pages(cluster) < 200
        elif "log is full" in match[3]:
            assert percent == 100
            assert cluster.simulation.cursor.state.nodes[VICTIM].is_in_fsync
        else:
            assert not is_in(cluster, State.PMXCFS_BLOCKED)
            assert percent == count_log_pages(cluster) // 10
            if is_in(cluster, State.DISK_HUNG):
                assert percent >= 85, "the log is nearly full from the first frame on"
            if len(cluster.list_stalls()) == 1 and percent >= 85:  # After a checkpoint, the file keeps its size.
                wal = cluster.simulation.world.hosts[VICTIM].disk.read_file("config.db-wal")
                assert percent == len(wal) // (24 + 4096) // 10


def check_picture(run: StallRun, bars: BarChecker) -> None:
    if run.has_ended:
        check_verdict(run)
    for cluster, lines in zip(run.clusters, read_figures(run), strict=True):
        try:
            assert describe_cluster(run, cluster) in lines[0]
            check_sentence(cluster, describe_cluster(run, cluster))
            if run.has_ended:
                check_ending(cluster, lines)
            else:
                check_boxes(cluster, lines)
                check_writes(cluster, lines)
                bars.check(cluster, lines)
        except AssertionError as error:
            error.add_note("\n".join([f"At {run.now_ns / SECOND} s:", *lines]))
            raise


def test_first_seconds_of_a_stall_agree_with_the_spans() -> None:
    run = StallRun()
    bars = BarChecker()
    run.toggle_disk()
    for _ in range(20):
        run.tick()
        check_picture(run, bars)


class CheckedRun:
    """Plays a run, and checks its pictures.

    The nightly tier checks every tick. CI checks every tick soon after a change, and otherwise one in a second.
    """

    def __init__(self, filesystem: FileSystem, has_ha: bool) -> None:
        self.run = StallRun(filesystem=filesystem, has_ha=has_ha)
        self._bars = BarChecker()
        self._unchanged_ticks = 0

    def wait(self, tick_count: int) -> None:
        for _ in range(tick_count):
            if self.run.has_ended:
                return
            has_changed = self.run.tick()
            self._unchanged_ticks = 0 if has_changed else self._unchanged_ticks + 1
            if IS_NIGHTLY or self._unchanged_ticks < TICKS_PER_S or self._unchanged_ticks % TICKS_PER_S == 0:
                check_picture(self.run, self._bars)

    def press_after(self, waits: list[int]) -> None:
        """Stall or release the disk after each wait, which is a number of ticks."""
        for tick_count in waits:
            self.wait(tick_count)
            if self.run.can_toggle:
                self.run.toggle_disk()
                self._unchanged_ticks = 0
                check_picture(self.run, self._bars)

    def stall_until_the_ending(self) -> None:
        run = self.run
        if not run.is_stalled:
            self.press_after([0])
        self.wait(115 * TICKS_PER_S)
        assert run.has_ended
        for cluster in run.clusters:
            assert {span.node for span in select_spans(cluster.simulation.cursor.state.spans, State.FENCED)} <= {VICTIM}
            assert is_in(cluster, State.FENCED) == run.has_ha


SERIES = {
    "release saves only one cluster": (FileSystem.EXT4, True, [40, 1090, 400]),
    "double press after the removal": (FileSystem.EXT4, True, [0, 240, 0]),
    "release between the two timeouts": (FileSystem.EXT4, False, [7, 100, 30]),
    "release before the checkpoint": (FileSystem.ZFS, True, [30, 60, 20]),
    "release after the upper watchdog has expired": (FileSystem.ZFS, True, [30, 1300, 400]),
    "stall after the ending of a rescue": (FileSystem.ZFS, True, [30, 700, 300]),
    "stall during the checkpoint": (FileSystem.ZFS, False, [0, 620, 0]),
}
"""The file system, whether the clusters have HA, and the number of ticks before each key press."""
SAMPLED_SERIES = {"release between the two timeouts", "release before the checkpoint"}
"""The series that CI plays. It stops before the ending, which takes another minute or two of simulated time."""
TICKS = st.one_of(st.integers(0, 3), st.integers(0, 160), st.integers(0, 1200))


@pytest.mark.slow
@pytest.mark.parametrize("name", mark_all_but(SAMPLED_SERIES, SERIES, pytest.mark.nightly))
def test_picture_agrees_with_the_spans_in_a_series_of_stalls(name: str, exhaustive: bool) -> None:
    filesystem, has_ha, waits = SERIES[name]
    checked = CheckedRun(filesystem, has_ha)
    checked.press_after(waits)
    if exhaustive:
        checked.stall_until_the_ending()
    else:
        checked.wait(10 * TICKS_PER_S)


@pytest.mark.nightly
@settings(max_examples=20, phases=[Phase.generate])  # Shrinking takes minutes.
@given(filesystem=st.sampled_from(FileSystem), has_ha=st.booleans(), waits=st.lists(TICKS, min_size=1, max_size=5))
def test_picture_agrees_with_the_spans_after_any_series_of_stalls(
    filesystem: FileSystem, has_ha: bool, waits: list[int]
) -> None:
    checked = CheckedRun(filesystem, has_ha)
    checked.press_after(waits)
    checked.stall_until_the_ending()


@pytest.mark.slow
@pytest.mark.parametrize("filesystem", mark_all_but([FileSystem.ZFS], FileSystem, pytest.mark.nightly))
def test_every_state_is_whole_from_a_phone_to_a_large_terminal(filesystem: FileSystem) -> None:
    run = StallRun(filesystem=filesystem)
    run.toggle_disk()
    while not run.has_ended:
        run_job(run.skip_job())
        check_picture(run, BarChecker())
        for size in product((1, 9, 30), (1, 5, 12)):
            read_lines(run, *size)
        for size in (45, 18), (45, 29), (60, 17), (80, 17), (80, 23), (120, 39), (200, 59):
            text = " ".join(" ".join(read_lines(run, *size)).split())
            assert "…" not in text, size
            assert f"({filesystem.label})" in text
            assert text.count("stalled") + text.count("off") >= len(run.clusters)
            assert run.has_ended or text.count("╝") == len(run.clusters)
            if run.has_ended:
                assert choose_note(run) in text
                assert ("7.8 min" in text) == (size[1] >= 23), size
                assert text.count("expires") == text.count("timeout") == len(run.clusters), size
                assert text.count("removed") >= len(run.clusters), size


@pytest.mark.slow
@pytest.mark.parametrize("idle_ticks", mark_all_but([70], [0, 70, 170], pytest.mark.nightly))
def test_ending_on_zfs_takes_less_than_a_minute_and_little_of_it_follows_the_expiry(idle_ticks: int) -> None:
    run = StallRun(filesystem=FileSystem.ZFS)
    for _ in range(idle_ticks):
        run.tick()
    run.toggle_disk()
    can_release = []
    while not run.has_ended:
        run.play(0.1)
        can_release.append(run.can_toggle)
    assert len(can_release) * 0.1 < 60
    assert can_release.count(False) * 0.1 < 7


@pytest.mark.slow
@pytest.mark.parametrize(
    ("has_ha", "presses_s"),
    [
        (False, [1, 4, 30]),
        pytest.param(True, [8.2], marks=pytest.mark.nightly),
        pytest.param(True, [8.2, 84], marks=pytest.mark.nightly),
        pytest.param(False, [2], marks=pytest.mark.nightly),
        pytest.param(True, [1, 30, 30.3, 98], marks=pytest.mark.nightly),
    ],
)
def test_scenario_for_stepping_repeats_a_live_run_on_zfs(has_ha: bool, presses_s: list[float]) -> None:
    cluster = StallCluster(HostModel.MEASURED, FileSystem.ZFS, has_ha=has_ha)
    for index, press_s in enumerate(presses_s):
        cluster.run_until(START_NS + round(press_s * SECOND))
        cluster.set_disk(is_stalled=index % 2 == 0)
    cluster.run_until(START_NS + 110 * SECOND)
    scenario = cluster.create_scenario()
    replay = Simulation(scenario, build_cluster_conf(scenario))
    replay.advance(cluster.now_ns)
    states = State.PMXCFS_BLOCKED, State.WATCHDOG_EXPIRED, State.FENCED
    live, replayed = (select_spans(each.cursor.state.spans, *states) for each in (cluster.simulation, replay))
    assert live
    assert [span.state for span in replayed] == [span.state for span in live]
    assert [span.start_ns for span in replayed] == pytest.approx([span.start_ns for span in live], abs=BRIEF_NS)


def run_for(run: StallRun, duration_s: float) -> None:
    end_ns = run.now_ns + duration_s * SECOND
    while run.now_ns < end_ns and not run.has_ended:
        run.tick()


def read_log_bar(run: StallRun) -> str:
    return next(line for line in read_figures(run)[-1] if "pmxcfs's log " in line and "┃" in line)


@pytest.mark.slow
def test_checkpoint_after_a_release_drains_the_log_and_the_rescue_gets_an_ending() -> None:
    run = StallRun(filesystem=FileSystem.ZFS)
    run.toggle_disk()
    run_for(run, 26)
    cells = [read_log_bar(run).count("█")]
    run.toggle_disk()
    for _ in range(3):
        run_for(run, 0.8)
        cells.append(read_log_bar(run).count("█"))
    assert cells[0] > cells[1] > cells[2] > cells[3]
    assert cells[3] < cells[0] / 10

    article, real = run.clusters
    *_, hung_write, next_write, _ = article.list_writes(VICTIM)
    assert hung_write.failed
    assert next_write.succeeded
    assert re.search(r"ok .* ok .* ok", "\n".join(read_figures(run)[0]))
    run_for(run, 15)
    assert run.has_ended
    assert not run.should_compare()
    names = ["disk stalled", "full log → fsync", "pmxcfs blocked", "disk released", "node C healthy"]
    assert list(read_blocks(read_figures(run)[1])) == names
    assert real.list_writes(VICTIM)[-2].succeeded
    run.toggle_disk()
    assert not run.has_ended


def test_release_before_the_checkpoint_leaves_the_log_as_full_as_it_was() -> None:
    run = StallRun(filesystem=FileSystem.ZFS)
    run.toggle_disk()
    run_for(run, 1)
    run.toggle_disk()
    run_for(run, 4)
    assert run.has_ended
    assert re.search(r"log +8[5-9]% █+.?┄+┃", read_log_bar(run))


@pytest.mark.slow
def test_clock_speeds_up_while_the_log_fills() -> None:
    run = StallRun([HostModel.MEASURED], FileSystem.ZFS)
    run.toggle_disk()
    played_s = 0.0
    while run.awaits_checkpoint:
        run.play(0.2)
        played_s += 0.2
    assert played_s < 10
    assert run.now_ns - run.stalled_ns > 20 * SECOND
    assert run.speed == 1


def test_tiny_picture_can_be_drawn_with_the_token_anywhere() -> None:
    run = StallRun()
    run.should_compare = lambda: True
    for width, height, tenths in product(range(1, 30), (1, 4, 40), range(10)):
        run.token_laps = tenths / 10
        canvas = draw_stall(run, width, height, statuses=[[]], note="")
        assert (canvas.width, canvas.height) == (width, height)
    run.toggle_disk()
    while not run.clusters[0].chain.is_removed:
        run_job(run.skip_job())
    for width, tenths in product(range(1, 30), range(10)):
        run.token_laps = tenths / 10
        assert draw_stall(run, width, 24, statuses=[[]], note="").width == width


@pytest.mark.slow
def test_recovery_has_its_exact_time_instead_of_that_of_a_tick() -> None:
    user = CheckedRun(FileSystem.EXT4, has_ha=False)
    user.press_after([0, 10 * TICKS_PER_S])
    user.wait(10 * TICKS_PER_S)
    article, _ = user.run.clusters
    (removal,) = list_spans(article, State.REMOVED)
    assert removal.end_ns <= article.recovered_ns < removal.end_ns + SECOND // 50  # pmxcfs synchronizes afterward.
