"""Puts the results of a checkup into words, for the screen, the shell, and the saved page."""

from collections.abc import Iterator

from totemviz.events.status import State
from totemviz.formatting import format_count, pluralize
from totemviz.grouping import group_by
from totemviz.model.narration.formatting import name_nodes
from totemviz.model.outcomes.caveats import Caveats
from totemviz.model.outcomes.outcome import format_time
from totemviz.model.outcomes.verdict_text import describe_verdict
from totemviz.session.checkup.changes import Change
from totemviz.session.checkup.checks import Check, Row
from totemviz.session.checkup.checkup import Attempt, Checkup, Stage
from totemviz.session.checkup.findings import Harm, Reach
from totemviz.sim.storage.disk_profiles import DiskProfile
from totemviz.units import SECOND

REACH_HEADINGS = {
    Reach.SPREADS: "Harm to healthy nodes",
    Reach.NO_NODE_LEFT: "No node is left",
    Reach.EXPECTED: "Expected harm",
    Reach.NO_HARM: "No harm in these runs",
    None: "No result yet",
}

_STAGE_TEXTS = {
    Stage.FIRST_RUNS: "Simulating each situation",
    Stage.REPEATS: "Repeating the close calls with other timing",
    Stage.CHANGES: "Trying changes that might help",
}

FENCING_DEFINITION = "A node is fenced when its watchdog resets it, which stops all of its guests."
METHOD = (
    "Each situation was simulated once, and a close call up to eight times with other timing. Each row shows its worst "
    "run. Timing that wasn't tried might be worse, and a count of runs isn't a probability. Each change was tried "
    "alone."
)
ALWAYS_IGNORED = ("network congestion", "CPU load", "guest storage", "the boot time of guests")


def get_reach(row: Row) -> Reach | None:
    """Return the key of `REACH_HEADINGS` under which a row is listed."""
    return None if row.worst is None else row.worst.finding.reach


def describe_headline(checkup: Checkup) -> str:
    """Return in how many situations the harm was worse than expected."""
    reaches = [reach for reach in map(get_reach, checkup.rows) if reach is not None]
    if not reaches:
        return "No situation has a result yet."
    tried = f"{format_count(len(reaches), 'situation')} tried"
    spreading_count = reaches.count(Reach.SPREADS)
    total_count = reaches.count(Reach.NO_NODE_LEFT)
    if spreading_count and total_count:
        text = f"Healthy nodes were harmed in {spreading_count} of {tried}, and no node was left in {total_count}"
    elif spreading_count:
        text = f"Healthy nodes were harmed in {spreading_count} of {tried}"
    elif total_count:
        text = f"No node was left in {total_count} of {tried}"
    else:
        text = f"There was no unexpected harm in the {tried}"
    if not all(row.is_complete for row in checkup.rows):
        return f"{text} so far."
    previous_rows = checkup.previous_rows.values()
    if spreading_count and not total_count and previous_rows and all(row.is_complete for row in previous_rows):
        return f"{text} (before: {list(map(get_reach, previous_rows)).count(Reach.SPREADS)} of {len(previous_rows)})."
    return f"{text}."


def describe_differences(checkup: Checkup) -> str:
    """Return how the cluster differs from that of the previous checkup, or "" if there is none."""
    return f"Changed: {'; '.join(checkup.differences)}" if checkup.differences else ""


def describe_progress(checkup: Checkup) -> str:
    """Return what an unfinished checkup is doing."""
    stage, share = checkup.measure_progress()
    return f"Step {stage + 1} of {len(Stage)}: {_STAGE_TEXTS[stage]} ({share:.0%})"


def describe_result(row: Row) -> str:
    """Return what happened in a row's worst run, such as `pve4 fenced (1 of 3 runs)`, and whether that is final."""
    if row.worst is None:
        return "too long to simulate" if row.is_final else "not simulated yet"
    check = row.worst
    notes = []
    if check.finding.has_lost_majority:
        notes.append("no majority left")
    if not row.is_complete:
        notes.append("incomplete" if row.is_final else "provisional")
    elif check.agreeing_count < len(check.runs):
        notes.append(f"{check.agreeing_count} of {len(check.runs)} runs")
    return f"{describe_finding(check)} ({'; '.join(notes)})" if notes else describe_finding(check)


def describe_previous_result(checkup: Checkup, row: Row) -> str:
    """Return the result of a row's situation before the user changed the cluster, or "" if nothing was changed."""
    if checkup.previous_cluster is None:
        return ""
    previous = checkup.previous_rows.get(row.situation.name)
    return "not possible" if previous is None else describe_result(previous)


def describe_finding(check: Check) -> str:
    """Return the harm of a check's worst run and the nodes that suffered it, such as `pve4 fenced`."""
    finding = check.finding
    run = check.worst_run
    is_every_node = len(finding.nodes) == len(run.letters) > 2
    nodes = f"all {len(finding.nodes)} nodes" if is_every_node else name_nodes(finding.nodes)
    time = format_time(finding.time_s)
    match finding.harm:
        case Harm.NONE:
            return "no outage"
        case Harm.HANG:
            return f"/etc/pve hung on {nodes} for {time} in total"
        case Harm.TOKEN_WAIT:
            return f"writes hung on {nodes} for up to {time}"
        case Harm.NO_QUORUM if set(finding.nodes) & set(run.inquorate):
            return f"{nodes} left without quorum"
        case Harm.NO_QUORUM:
            return f"no quorum on {nodes} for {time}"
        case Harm.CLOSE_CALL:
            return f"{nodes} nearly fenced, {time} left"
        case Harm.FENCED:
            return f"{nodes} fenced{_describe_guests(check)}"
        case Harm.OFFLINE:
            return f"{nodes} offline{_describe_guests(check)}"
        case Harm.BROKEN_GUARANTEE:
            return "the nodes became inconsistent"


def _describe_guests(check: Check) -> str:
    run = check.worst_run
    if run.guests_down:
        return f", {pluralize(run.guests_down, 'guest stays', 'guests stay')} down"
    guests = [guest for guest, time_s in run.downtime_s.items() if time_s]
    subject = pluralize(guests, "guest down", "guests down up to")
    return f", {subject} {format_time(check.finding.time_s)}" if guests else ""


def describe_story(row: Row) -> str:
    """Return what was simulated in a row's worst check."""
    check = row.worst or row.checks[0]
    story = row.situation.story.format_map({role: node.name for role, node in check.cast.items()})
    masters = check.worst_run.states_s.get(State.MASTER_MISSING, {}) if check.runs else {}
    if len(check.hit) == 1 and check.hit[0] in masters and check.finding.reach is Reach.EXPECTED:
        return f"{story} That node is the HA master, which can prolong the outage."
    return story


def describe_other_disks(row: Row) -> str:
    """Return the findings of the disks that fared better than the worst one, or "" if there are none."""
    others = [check for check in row.checks if check.runs and check is not row.worst]
    results = [
        f"no outage on {check.cast['disk'].name}" if check.finding.harm is Harm.NONE else describe_finding(check)
        for check in others
    ]
    return f"The other kinds of disks: {'; '.join(results)}." if results else ""


def describe_open_risk(row: Row) -> str:
    """Return the warning of `totemviz run` for a node that was nearly fenced, or "" for any other row."""
    check = row.worst
    if check is None or not check.is_complete or check.finding.harm is not Harm.CLOSE_CALL:
        return ""
    return describe_verdict(check.runs).remark


def list_remarks(checkup: Checkup, row: Row) -> list[str]:
    """Return sentences about a close call, the other kinds of disks, and the changes that didn't help."""
    futile = [attempt for attempt in checkup.list_attempts(row) if attempt.after.is_complete and not attempt.has_helped]
    failures = [f"Tried without success: “{describe_change(checkup, attempt.change)}.”" for attempt in futile]
    return list(filter(None, [describe_open_risk(row), describe_other_disks(row), *failures]))


def describe_change(checkup: Checkup, change: Change) -> str:
    """Return a change as an instruction without a period, such as `Add a QDevice`."""
    match change.kind:
        case "link":
            return "Add a redundant link on a second switch"
        case "qdevice":
            return "Add a QDevice"
        case "disk":
            names = [checkup.conf.node(nodeid).name for nodeid in change.nodeids]
            return f"Give {name_nodes(names)} an SSD with power-loss protection"
        case "disarm":
            return "Disarm HA for planned work"


def describe_attempt(attempt: Attempt) -> str:
    """Return the result of a situation after a change."""
    if attempt.after.is_complete and not attempt.has_helped:
        return "didn't help"
    return describe_result(attempt.after)


def describe_improvement(attempt: Attempt) -> str:
    """Return a line with a situation, and its results before and after a change."""
    return f"{attempt.before.situation.title}: {describe_result(attempt.before)} → {describe_attempt(attempt)}."


def describe_lack_of_remedies(checkup: Checkup) -> str:
    """Return why no change is recommended."""
    if not checkup.is_complete:
        return "No change has helped so far."
    if checkup.list_all_attempts():
        return "None of the changes that were tried helped."
    return "The checkup has no change to suggest."


def list_caveats(checkup: Checkup) -> Caveats:
    """Return what a checkup assumes and ignores."""
    runs = [check.runs[0] for row in checkup.rows for check in row.checks if check.runs]
    return Caveats(
        unsupported=tuple(dict.fromkeys(text for run in runs for text in run.unsupported)),
        assumptions=tuple(_iter_assumptions(checkup)),
        not_modeled=(*ALWAYS_IGNORED, *dict.fromkeys(text for run in runs for text in run.not_modeled)),
    )


def _iter_assumptions(checkup: Checkup) -> Iterator[str]:
    cluster = checkup.simulated_cluster
    guests = format_count(len(cluster.ha.get_placement(checkup.conf)), "guest")
    if not cluster.has_ha(checkup.conf):
        yield f"{guests} without “Start at boot”"
    elif not cluster.ha.local_disks:
        yield f"{guests} on shared storage"
    yield f"a node boot time of {format_time(cluster.ha.boot_time / SECOND)}"
    if len(checkup.conf.links) > 1:
        yield "a separate switch for each link"
    yield "a nearly full write-ahead log for each disk fault"
    by_speed = group_by(checkup.conf.nodes, lambda node: _describe_speed(cluster.get_disk_profile(node.nodeid)))
    speeds = [f"{speed} on {name_nodes([node.name for node in nodes])}" for speed, nodes in by_speed.items()]
    yield f"the write speeds of the disks ({'; '.join(speeds)})"


def _describe_speed(disk: DiskProfile) -> str:
    return f"a guessed {disk.write_speed} MB/s" if disk.is_speed_guessed else f"{disk.write_speed} MB/s"
