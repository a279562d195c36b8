"""Puts the results of a checkup into words, for the screen, the shell, and the saved page."""

from collections.abc import Collection, Iterator

from totemviz.events.status import State
from totemviz.formatting import format_count, join_with_and, pluralize
from totemviz.grouping import group_by
from totemviz.model.narration.formatting import format_sentence, name_nodes
from totemviz.model.outcomes.caveats import Caveats
from totemviz.model.outcomes.close_calls import CLOSE_CALL_S
from totemviz.model.outcomes.outcome import (
    describe_broken_guarantees,
    format_time,
    format_time_range,
    list_broken_guarantees,
)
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

DEFINITIONS = (
    "A node is fenced when its watchdog resets it, which stops all of its guests. Harm counts as expected if it "
    "affects only the failed node, if you reboot most of the nodes, or if a disk blocks /etc/pve for less than "
    f"{CLOSE_CALL_S:g} s. It is never expected if no node is left."
)
METHOD = (
    "Each situation was simulated once. If it might have ended worse with other timing, it was simulated up to eight "
    "times. Each row shows the worst harm, and the range of times in the runs that had it. If another node fails or "
    "the timing differs, an outage might last minutes longer. A count such as “1 of 8 runs” isn't a probability. "
    f"Waiting for the token counts as harm only if it lasts {CLOSE_CALL_S:g} s or more. Each change was tried alone."
)
ALWAYS_IGNORED = ("the boot time of guests", "the guests' traffic and storage", "network congestion", "CPU load")


def get_reach(row: Row) -> Reach | None:
    """Return the key of `REACH_HEADINGS` under which a row is listed."""
    return None if row.worst is None else row.worst.finding.reach


def describe_headline(checkup: Checkup) -> str:
    """Return how many situations stopped a guest, and in how many the harm was worse than expected."""
    return _count_harm(checkup.rows)


def _count_harm(rows: Collection[Row]) -> str:
    checks = [row.worst for row in rows if row.worst is not None]
    if not checks:
        return "No situation has a result yet."
    total = format_count(len(checks), "situation")
    no_harm = "No unexpected harm occurred."
    if not all(row.is_complete for row in rows):
        total += " so far"
        no_harm = "No unexpected harm has occurred yet."
    unexpected_count = sum(check.finding.reach > Reach.EXPECTED for check in checks)
    if not any(check.worst_run.downtime_s for check in checks):  # The cluster has no guests.
        return f"Unexpected harm occurred in {unexpected_count or 'none'} of {total}."
    outage_count = sum(any(check.worst_run.downtime_s.values()) for check in checks)
    harm = f"Unexpected harm occurred in {unexpected_count}." if unexpected_count else no_harm
    return f"Guests stopped in {outage_count or 'none'} of {total}. {harm}"


def describe_effect(checkup: Checkup) -> str:
    """Return what the user's change did, or "" if there is no change or its effect isn't known yet."""
    comparison = checkup.compare_rows()
    if comparison is None:
        return ""
    better, worse = comparison
    if not better and not worse:
        return "The change made no difference to the kind of harm in any situation."
    helped = f"helped in {format_count(len(better), 'situation')}" if better else ""
    harmed = f"made {format_count(len(worse), 'situation')} worse" if worse else ""
    return f"The change {join_with_and(filter(None, [helped, harmed]))}."


def describe_differences(checkup: Checkup) -> str:
    """Return how the cluster differs from that of the previous checkup, or "" if there is none."""
    return f"Changed: {'; '.join(checkup.differences)}" if checkup.differences else ""


def describe_progress(checkup: Checkup) -> str:
    """Return what an unfinished checkup is doing."""
    stage, share = checkup.measure_progress()
    return f"Step {stage + 1} of {len(Stage)}: {_STAGE_TEXTS[stage]} ({share:.0%} done)"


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
    elif len(check.similar_runs) < len(check.runs):
        notes.append(f"{len(check.similar_runs)} of {len(check.runs)} runs")
    return f"{describe_finding(check)} ({'; '.join(notes)})" if notes else describe_finding(check)


def describe_previous_result(checkup: Checkup, row: Row) -> str:
    """Return the result of a row's situation before the user changed the cluster, or "" if nothing was changed."""
    if checkup.previous_cluster is None:
        return ""
    previous = checkup.previous_rows.get(row.situation.name)
    return "didn't apply" if previous is None else describe_result(previous)


def describe_finding(check: Check) -> str:
    """Return the harm of a check's worst run and the nodes that suffered it, such as `pve4 fenced`."""
    finding = check.finding
    run = check.worst_run
    is_every_node = len(finding.nodes) == len(run.letters) > 2
    nodes = f"all {len(finding.nodes)} nodes" if is_every_node else name_nodes(finding.nodes)
    time = format_time_range(similar.time_s for _, similar in check.similar_runs)
    match finding.harm:
        case Harm.NONE:
            return "no outage"
        case Harm.HANG:
            harm = f"/etc/pve hung on {nodes} for {time} in total"
        case Harm.TOKEN_WAIT:
            harm = f"/etc/pve hung on {nodes} for {time}"
        case Harm.NO_QUORUM if finding.is_lasting:
            harm = f"{nodes} didn't regain quorum"
        case Harm.NO_QUORUM:
            harm = f"no quorum on {nodes} for {time}"
        case Harm.CLOSE_CALL:
            harm = f"{nodes} nearly fenced, {format_time(finding.time_s)} left"
        case Harm.FENCED:
            harm = f"{nodes} fenced"
        case Harm.OFFLINE:
            harm = f"{nodes} offline"
        case Harm.BROKEN_GUARANTEE if State.SPLIT_BRAIN in run.states_s:
            harm = "split brain, with quorum on both sides"
        case Harm.BROKEN_GUARANTEE:
            harm = describe_broken_guarantees(list_broken_guarantees(run))
    return ", ".join(filter(None, [harm, _describe_guests(check)]))


def _describe_guests(check: Check) -> str:
    """Return the range of the guests' downtimes, over all runs that had the same kind of harm as the worst one."""
    worst = check.worst_run
    if worst.guests_down:
        return f"{pluralize(worst.guests_down, 'guest stays', 'guests stay')} down"
    if not any(worst.downtime_s.values()):
        return "no guest down" if worst.downtime_s and check.finding.harm is Harm.NO_QUORUM else ""
    downtimes_s = [time_s for run, _ in check.similar_runs for time_s in run.downtime_s.values() if time_s]
    return f"guest downtime {format_time_range(downtimes_s)}"


def describe_story(row: Row) -> str:
    """Return what was simulated in a row's worst check."""
    check = row.worst or row.checks[0]
    story = row.situation.story.format_map({role: node.name for role, node in check.cast.items()})
    masters = check.worst_run.states_s.get(State.MASTER_MISSING, {}) if check.runs else {}
    if len(check.hit) == 1 and check.hit[0] in masters and check.finding.reach is Reach.EXPECTED:
        return f"{story} That node is the HA master, which can prolong the outage."
    return story


def describe_other_disks(row: Row) -> str:
    """Return the findings of all kinds of disks but the worst one, or "" if there are none."""
    others = [check for check in row.checks if check.runs and check is not row.worst]
    results = [
        f"no outage on {check.cast['disk'].name}" if check.finding.harm is Harm.NONE else describe_finding(check)
        for check in others
    ]
    return f"On the other disk types: {'; '.join(results)}." if results else ""


def describe_open_risk(row: Row) -> str:
    """Return the warning of `totemviz run` for a node that was nearly fenced, or "" for any other row."""
    check = row.worst
    if check is None or not check.is_complete or check.finding.harm is not Harm.CLOSE_CALL:
        return ""
    return describe_verdict(check.runs).remark


def list_remarks(checkup: Checkup, row: Row) -> list[str]:
    """Return sentences about a close call, the other kinds of disks, and the changes that didn't help."""
    futile = [attempt for attempt in checkup.list_attempts(row) if attempt.after.is_complete and not attempt.has_helped]
    failures = [format_sentence(f"{name_change(checkup, attempt.change)} didn't help") for attempt in futile]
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
            return f"Give {name_nodes(names)} {pluralize(names, 'an SSD', 'SSDs')} with power-loss protection"
        case "disarm":
            return "Disarm HA for planned work"


def name_change(checkup: Checkup, change: Change) -> str:
    """Return a change as a short noun phrase, such as `a QDevice`."""
    names = name_nodes([checkup.conf.node(nodeid).name for nodeid in change.nodeids])
    disks = f"{pluralize(change.nodeids, 'a better disk', 'better disks')} in {names}"
    return {"link": "a redundant link", "qdevice": "a QDevice", "disk": disks, "disarm": "disarming HA"}[change.kind]


def describe_attempt(attempt: Attempt) -> str:
    """Return the result of a situation after a change."""
    if attempt.after.is_complete and not attempt.has_helped:
        return "didn't help"
    return _describe_new_result(attempt.before, attempt.after)


def _describe_new_result(before: Row | None, after: Row) -> str:
    was_unexpected = before is not None and get_reach(before) in (Reach.SPREADS, Reach.NO_NODE_LEFT)
    has_become_expected = was_unexpected and get_reach(after) is Reach.EXPECTED
    return f"only expected harm ({describe_result(after)})" if has_become_expected else describe_result(after)


def describe_improvement(attempt: Attempt) -> str:
    """Return a line with a situation, and its results before and after a change that was tried."""
    return f"{attempt.before.situation.title}: {describe_result(attempt.before)} → {describe_attempt(attempt)}."


def list_effects(checkup: Checkup) -> list[str]:
    """Return a line for each situation that the user's change has affected, and then the previous headline."""
    comparison = checkup.compare_rows()
    if comparison is None:
        return []
    better, worse = comparison
    lines = []
    for row in (*worse, *better):
        result = _describe_new_result(checkup.previous_rows.get(row.situation.name), row)
        lines.append(f"{row.situation.title}: {describe_previous_result(checkup, row)} → {result}.")
    return [*lines, f"Before the change: {_count_harm(checkup.previous_rows.values())}"]


def get_remedies_heading(checkup: Checkup) -> str:
    """Return the heading of the changes that the checkup has tried."""
    return "What helped" if checkup.previous_cluster is None else "Other changes that helped"


def describe_lack_of_remedies(checkup: Checkup) -> str:
    """Return why no change is recommended."""
    if not checkup.is_complete:
        return "No change has helped so far."
    if checkup.list_all_attempts():
        return "The checkup tried some changes, but none helped."
    return "The checkup has no change to suggest."


def list_caveats(checkup: Checkup) -> Caveats:
    """Return what a checkup assumes and ignores."""
    runs = [check.runs[0] for row in checkup.rows for check in row.checks if check.runs]
    return Caveats(
        unsupported=tuple(dict.fromkeys(text for run in runs for text in run.unsupported)),
        assumptions=tuple(_iter_assumptions(checkup)),
        not_modeled=(*dict.fromkeys(text for run in runs for text in run.not_modeled), *ALWAYS_IGNORED),
    )


def _iter_assumptions(checkup: Checkup) -> Iterator[str]:
    cluster = checkup.simulated_cluster
    by_speed = group_by(checkup.conf.nodes, lambda node: _describe_speed(cluster.get_disk_profile(node.nodeid)))
    speeds = [f"{speed} on {name_nodes([node.name for node in nodes])}" for speed, nodes in by_speed.items()]
    yield f"the disks' write speeds ({'; '.join(speeds)})"
    yield "a nearly full write-ahead log for each disk fault"
    if len(checkup.conf.links) > 1:
        yield "a separate switch for each link"
    if guest_count := len(cluster.ha.get_placement(checkup.conf)):
        guests = format_count(guest_count, "guest")
        if not cluster.has_ha(checkup.conf):
            yield f"{guests} without “Start at boot”"
        elif not cluster.ha.local_disks:
            yield f"{guests} on shared storage"
    yield f"a node boot time of {format_time(cluster.ha.boot_time / SECOND)}"


def _describe_speed(disk: DiskProfile) -> str:
    return f"a guessed {disk.write_speed} MB/s" if disk.is_speed_guessed else f"{disk.write_speed} MB/s"
