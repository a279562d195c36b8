"""Comparison of the bundled recordings with their scenarios, for the manual's page "Real and simulated".

Run `python -m tests.update_golden real-and-simulated` to regenerate the page, and `data/real-and-simulated-results.md`
with all rows. Most rows apply one search to both the recorded and the simulated logs. The prose is in
`data/real-and-simulated.md`. `fidelity` provides the section "Measured times".
"""

import re
from collections.abc import Iterator
from datetime import datetime
from functools import cache
from pathlib import Path
from string import Template
from typing import NamedTuple

import msgspec

from tests.ha import recorded
from tests.paths import ROOT
from tests.sim import fidelity
from tests.sim.runs import find_events, run_older_cluster, seconds
from totemviz.events import events as ev
from totemviz.protocols.pmxcfs.linux_errno import Errno
from totemviz.protocols.totem.effects import MembershipInstalled
from totemviz.session.export.logfiles import iter_log_lines
from totemviz.sim.host.threads import PVE_HA_CRM
from totemviz.sim.interventions import PauseProcess
from totemviz.sim.scenario_files import load_scenario
from totemviz.sim.world import World
from totemviz.units import SECOND

RECORDINGS = ROOT / "lessons" / "recordings"
DATA = Path(__file__).parent / "data"
PAGE_PATH = ROOT / "assets" / "docs" / "accuracy" / "real-and-simulated.md"
RESULTS_PATH = DATA / "real-and-simulated-results.md"

FAULT_S = 10
"""The time of the fault in each scenario."""

LOSS_SEEDS = range(1, 21)
PAUSE_STARTS_S = tuple(4 + 0.13 * index for index in range(6))
"""Start times that cover one ping interval."""


class Line(NamedTuple):
    """A log line. `time_s` is in seconds after the fault."""

    time_s: float
    node: str
    text: str


class Row(NamedTuple):
    """One comparison. The test fails if `value` is outside `allowed`, which is an inclusive range.

    `difference_s` is set only if the row compares the times of an event.
    """

    event: str
    real: str
    simulated: str
    comment: str
    value: float
    allowed: tuple[float, float]
    difference_s: float | None = None


@cache
def simulate(name: str, seed: int = 1) -> World:
    """Run the scenario of a recording to its end. The result is cached."""
    scenario, conf = load_scenario(RECORDINGS / name / "scenario.toml")
    world = World(msgspec.structs.replace(scenario, seed=seed), conf)
    world.run_until(int(scenario.stop_after))
    return world


def read_real_lines(name: str) -> list[Line]:
    """Return the log lines of a recording from the fault onward, in order of time."""
    fault_s = simulate(name).epoch_s + FAULT_S
    rows = (
        row.split(" ", 2) for path in (RECORDINGS / name).glob("*.log") for row in path.read_text("utf-8").splitlines()
    )
    lines = (Line(datetime.fromisoformat(stamp).timestamp() - fault_s, node, text) for stamp, node, text in rows)
    return sorted(line for line in lines if line.time_s >= 0)


def read_simulated_lines(name: str, seed: int = 1) -> list[Line]:
    """Return the log lines of a simulated recording from the fault onward."""
    logged = iter_log_lines(simulate(name, seed).timeline)
    lines = (Line(line.time_ns / SECOND - FAULT_S, line.node, line.log.text) for line in logged)
    return [line for line in lines if line.time_s >= 0]


def find_times_s(lines: list[Line], pattern: str, node: str = "") -> list[float]:
    """Return the times of the lines that match `pattern`, on one node or on all."""
    return [line.time_s for line in lines if node in ("", line.node) and re.search(pattern, line.text)]


class Leeway(NamedTuple):
    """A reason for a difference, and the largest difference in seconds that it accounts for."""

    comment: str
    limit_s: float


class Spread(NamedTuple):
    """The range of a time in other real runs in which a disk hung."""

    low_s: float
    high_s: float


TOKEN = Leeway("Token position", 0.3)
PINGS = Leeway("Ping timing", 0.8)
STARTUP = Leeway("Corosync startup", 1.3)
SAME = Leeway("", 0.15)


def compare_times(event: str, real_s: float, simulated_s: float, why: Leeway | Spread) -> Row:
    if isinstance(why, Spread):
        comment = f"Other real runs: {why.low_s:g} to {why.high_s:g} s"
        allowed = (why.low_s, why.high_s)
    else:
        comment = why.comment
        allowed = (real_s - why.limit_s, real_s + why.limit_s)
    return Row(
        event, f"{real_s:.1f} s", f"{simulated_s:.1f} s", comment, simulated_s, allowed, abs(simulated_s - real_s)
    )


def compare_lines(name: str, event: str, pattern: str, why: Leeway | Spread, node: str = "", index: int = 0) -> Row:
    """Compare the time of the matching log line with the number `index`."""
    real = read_real_lines(name)
    simulated = read_simulated_lines(name)
    return compare_times(event, *(find_times_s(lines, pattern, node)[index] for lines in (real, simulated)), why)


def list_write_durations_s(world: World) -> list[float]:
    return [body.took_ns / SECOND for _, body in find_events(world.timeline, ev.WriteFinished) if body.write > 0]


# The real values that are literals below were measured during the recording, and aren't in its logs.


def compare_one_write() -> Iterator[Row]:
    for node, real_ms, simulated_s in zip(
        (1, 2), (4.6, 4.7), list_write_durations_s(simulate("one-write")), strict=True
    ):
        simulated_ms = simulated_s * 1000
        comment = "CPU time"
        event = f"Duration of the write on pve{node}"
        yield Row(event, f"{real_ms} ms", f"{simulated_ms:.1f} ms", comment, simulated_ms, (0.1, real_ms))


def compare_hung_disk() -> Iterator[Row]:
    name = "hung-disk"

    def find_first_s(kind: type) -> float:
        return find_events(simulate(name).timeline, kind, 3, FAULT_S)[0][0].time_ns / SECOND - FAULT_S

    yield compare_times("pmxcfs on pve3 blocks", 2.1, find_first_s(ev.ProcessBlocked), Spread(0.9, 7.7))
    yield compare_lines(name, "The watchdog is about to expire", "about to expire", Spread(43, 56))
    yield compare_lines(name, "The watchdog expires", "watchdog expired", Spread(53, 66))
    yield compare_times("The watchdog resets pve3", 67.0, find_first_s(ev.NodeFenced), Spread(63.9, 76.7))
    yield compare_lines(name, "pve3 is removed from the membership", "Members left: 3", Spread(70.5, 83.2))
    yield compare_lines(name, "HA marks pve3 as `unknown`", "'online' => 'unknown'", Spread(72, 93))
    yield compare_lines(name, "HA marks pve3 as `fence`", "'unknown' => 'fence'", Spread(122, 143))
    lock = Leeway("HA rounds", 10)
    yield compare_lines(name, "HA assigns the guests to other nodes", "recover service", lock)
    real_s = find_times_s(read_real_lines(name), "service status .* started")[-1]
    simulated_s = find_events(simulate(name).timeline, ev.GuestStarted)[-1][0].time_ns / SECOND - FAULT_S
    yield compare_times("Both guests are running again", real_s, simulated_s, Spread(140, 165))


def compare_blocked_corosync() -> Iterator[Row]:
    name = "disk-stops-token"
    yield compare_lines(name, "pve1 reports that the token is late", "Token has not been received", SAME, "pve1")
    yield compare_lines(name, "pve3 is removed from the membership", "Members left:.* 3", SAME, "pve1")
    yield compare_lines(name, "pve3 rejoins", "Members joined: 3", SAME, "pve1")


def compare_stalled_sync() -> Iterator[Row]:
    name = "one-disk-fences-all"
    timeline = simulate(name).timeline
    rounds = Leeway("The HA rounds weren't aligned", 10)

    def find_first_s(kind: type, node: int) -> float:
        return find_events(timeline, kind, node, FAULT_S)[0][0].time_ns / SECOND - FAULT_S

    yield compare_times("pmxcfs on pve3 blocks", 4.9, find_first_s(ev.ProcessBlocked, 3), Spread(1.3, 9.4))
    for node in ("pve1", "pve2"):
        yield compare_lines(name, f"{node} starts to synchronize", "starting data syncronisation", SAME, node)
    for node in ("pve3", "pve1", "pve2"):
        yield compare_lines(name, f"The watchdog of {node} expires", "watchdog expired", rounds, node)
    for nodeid, real_s in ((3, 70.0), (1, 70.8), (2, 76.9)):
        yield compare_times(f"The watchdog resets pve{nodeid}", real_s, find_first_s(ev.NodeFenced, nodeid), rounds)


def compare_node_loss(name: str) -> Iterator[Row]:
    yield compare_lines(name, "pve1 marks its link to pve3 as down", "host: 3 link: 0 is down", PINGS, "pve1")
    yield compare_lines(name, "The token times out", "A processor failed", TOKEN)
    yield compare_lines(name, "pve3 is removed from the membership", "Members left: 3", TOKEN)


def compare_power_loss() -> Iterator[Row]:
    name = "power-loss"
    yield from compare_node_loss(name)
    yield compare_lines(name, "pmxcfs starts on pve3 and can't connect", "quorum_initialize failed", SAME)
    yield compare_lines(name, "Corosync starts on pve3", "Cluster Engine .* starting up", SAME)
    yield compare_lines(name, "The first link of pve3 is up", "link: 0 is up", STARTUP, "pve3")
    yield compare_lines(name, "pve3 rejoins", "Members joined: 3", STARTUP, "pve1")
    yield compare_lines(name, "pve3 gets the write that it missed", "got 2 inode updates", SAME)


def compare_partition() -> Iterator[Row]:
    name = "partition"
    yield from compare_node_loss(name)
    yield compare_lines(name, "pve3 loses quorum", "node lost quorum", TOKEN)
    ((_, write),) = find_events(simulate(name).timeline, ev.WriteFinished, 3, FAULT_S)
    result = f"`{Errno(-write.result).name}`" if write.result and write.result < 0 else "It succeeds"
    yield Row("Result of the write on pve3", "`EACCES`", result, "", result == "`EACCES`", (1, 1))
    yield compare_lines(name, "The last link is up (the cable is back at 16 s)", "link: 0 is up", PINGS, index=-1)
    yield compare_lines(name, "pve3 rejoins", "Members joined: 3", PINGS, "pve1")
    yield compare_lines(name, "pve3 gets the write that it missed", "got 2 inode updates", PINGS)


def compare_pause() -> Iterator[Row]:
    name = "corosync-paused"
    yield from compare_node_loss(name)
    yield compare_lines(name, "pve3 resumes and marks its links as down", "link: 0 is down", SAME, "pve3")
    yield compare_lines(name, "The links of pve3 are up", "link: 0 is up", SAME, "pve3", -1)
    yield compare_lines(name, "pve3 rejoins", "Members joined: 3", SAME, "pve1")
    real, simulated = (len(find_times_s(read(name), "lost quorum")) for read in (read_real_lines, read_simulated_lines))
    yield Row("Times that pve3 loses quorum", str(real), str(simulated), "", simulated, (real, real))


def compare_values(name: str, event: str, pattern: str, node: str) -> Row:
    """Compare the value that the last matching log line of a node reports, which is the first group of `pattern`."""
    real, simulated = (
        [match[1] for line in read(name) if line.node == node and (match := re.search(pattern, line.text))][-1]
        for read in (read_real_lines, read_simulated_lines)
    )
    return Row(event, real, simulated, "", real == simulated, (1, 1))


def compare_sender_failure(name: str) -> Iterator[Row]:
    yield compare_lines(name, "The token times out", "A processor failed", TOKEN, "pve2")
    yield compare_lines(name, "pve1 is removed from the membership", "Members left: 1", TOKEN, "pve2")
    yield compare_values(name, "Entries that pve2 sends in the last synchronization", r"sent all \((\d+)\)", "pve2")


def compare_return(name: str, receiver: str) -> Iterator[Row]:
    yield compare_lines(name, "The node rejoins", "Members joined", STARTUP, "pve2", -1)
    yield compare_values(name, "Node ID of the leader", r"leader is (\d+)", receiver)
    yield compare_values(name, f"Entries that {receiver} receives", r"got (\d+) inode updates", receiver)


def compare_packet_loss() -> Iterator[Row]:
    """Compare the recording with the range of several seeds. The recorded value must be in or next to it."""
    name = "packet-loss"
    comment = "Random loss"
    runs = [read_simulated_lines(name, seed) for seed in LOSS_SEEDS]

    def compare_range(event: str, real: float, values: list[float], unit: str = "", margin: int = 0) -> Row:
        low = min(values)
        high = max(values)
        return Row(event, f"{real:g}{unit}", f"{low:.2g} to {high:.2g}{unit}", comment, real, (low, high + margin))

    counts = (("Links that go down", "link: 0 is down", 0), ("`Retransmit List` lines", "Retransmit List", 1))
    for event, pattern, margin in counts:
        real_count = len(find_times_s(read_real_lines(name), pattern))
        yield compare_range(event, real_count, [len(find_times_s(lines, pattern)) for lines in runs], margin=margin)
    slowest_s = [max(list_write_durations_s(simulate(name, seed))) for seed in LOSS_SEEDS]
    yield compare_range("Duration of the slowest write", 3.0, slowest_s, " s")
    count = sum(bool(find_times_s(lines, "A new membership")) for lines in runs)
    yield Row("Runs with a new membership", "2 of 5", f"{count} of {len(runs)}", comment, count / len(runs), (0.2, 0.7))


def compare_short_pauses() -> Iterator[Row]:
    for duration_s, real_count, allowed in ((1, 1, (0.1, 0.7)), (2, 3, (1, 1)), (2.5, 3, (1, 1))):
        pauses = [PauseProcess(at=seconds(at_s), node=3, duration=seconds(duration_s)) for at_s in PAUSE_STARTS_S]
        worlds = [run_older_cluster(10, pause) for pause in pauses]
        count = sum(bool(find_events(world.timeline, MembershipInstalled, after_s=3)) for world in worlds)
        event = f"Pauses of {duration_s} s that cause a new membership"
        simulated = f"{count} of {len(pauses)}"
        yield Row(event, f"{real_count} of 3", simulated, "", count / len(pauses), allowed)


def measure_downtime_s(outcome: recorded.HaOutcome) -> float:
    before, after = outcome.guest_runs["ct:103"]
    return after.start_s - before.end_s


def compare_disk_stall() -> Iterator[Row]:
    """Compare the downtime of a guest, with the recorded start times and with a slightly later HA master."""
    stall = recorded.load_recording(DATA / "e-disk-stall-90s")._replace(until_s=160)
    others = [
        recorded.load_recording(recorded.RECORDINGS_DIRECTORY / name) for name in ("hang-1", "d-pmxcfs-stopped-90s")
    ]
    real_s = measure_downtime_s(stall.outcome)
    others_s = [measure_downtime_s(other.outcome) for other in others]
    comment = f"Other real runs: {' s and '.join(f'{value:.1f}' for value in others_s)} s"
    simulated_s = measure_downtime_s(recorded.extract_outcome(recorded.simulate(stall)))
    yield Row(
        "Downtime of ct:103", f"{real_s:.1f} s", f"{simulated_s:.1f} s", comment, simulated_s, (real_s, max(others_s))
    )
    later = stall._replace(starts=stall.starts | {(1, PVE_HA_CRM): stall.starts[1, PVE_HA_CRM] + 0.5})
    later_s = measure_downtime_s(recorded.extract_outcome(recorded.simulate(later)))
    event = "The same, if the HA master starts 0.5 s later"
    yield Row(event, "–", f"{later_s:.1f} s", "One fewer HA round", later_s, (simulated_s - 11, simulated_s - 9))


@cache
def build_tables() -> dict[str, list[Row]]:
    """Return the rows of each table, by its placeholder in the page."""
    tables = {
        "one_write": compare_one_write(),
        "hung_disk": compare_hung_disk(),
        "disk_stops_token": compare_blocked_corosync(),
        "one_disk_fences_all": compare_stalled_sync(),
        "power_loss": compare_power_loss(),
        "packet_loss": compare_packet_loss(),
        "partition": compare_partition(),
        "corosync_paused": compare_pause(),
        "short_pauses": compare_short_pauses(),
        "recovery": compare_sender_failure("recovery"),
        "lost_write": compare_return("lost-write", "pve1"),
        "lost_write_returns": compare_return("lost-write-returns", "pve2"),
        "catch_up": compare_return("catch-up", "pve3"),
        "disk_stall": compare_disk_stall(),
    }
    return {name: list(rows) for name, rows in tables.items()}


def format_table(rows: list[Row], *, has_comments: bool = True) -> str:
    """Return a Markdown table. Without comments, the text around the table has to explain the differences."""
    header = [("Event", "Real", "Simulated", "Comment"), ("---", "---:", "---:", "---")]
    width = 4 if has_comments else 3
    return "\n".join(f"| {' | '.join(cells[:width])} |" for cells in [*header, *(row[:4] for row in rows)])


def format_summary(rows: list[Row]) -> str:
    """Return two cells: the number of rows that compare the times of an event, and the largest difference."""
    differences_s = [row.difference_s for row in rows if row.difference_s is not None]
    return f"{len(differences_s)} | {max(differences_s):.1f} s" if differences_s else ""


def format_page() -> str:
    """Return the page as Markdown. In the template, `$NAME` is a table, and `$NAME_summary` is its summary."""
    tables = build_tables()
    return Template((DATA / "real-and-simulated.md").read_text(encoding="utf-8")).substitute(
        {name: format_table(rows, has_comments=name == "disk_stall") for name, rows in tables.items()}
        | {f"{name}_summary": format_summary(rows) for name, rows in tables.items()},
        measured_times=fidelity.format_section(),
    )


def format_results() -> str:
    """Return all tables as Markdown."""
    header = (
        "# Real and simulated results\n\n"
        "Times are in seconds after the fault. `assets/docs/accuracy/real-and-simulated.md` explains the comments.\n"
        "To regenerate this file, run `python -m tests.update_golden real-and-simulated`.\n"
    )
    sections = (f"\n## {name.replace('_', '-')}\n\n{format_table(rows)}\n" for name, rows in build_tables().items())
    return header + "".join(sections)


if __name__ == "__main__":
    PAGE_PATH.write_text(format_page(), encoding="utf-8")
    RESULTS_PATH.write_text(format_results(), encoding="utf-8")
