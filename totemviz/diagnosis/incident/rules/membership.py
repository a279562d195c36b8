"""The members of the ring: who left, who came, and how."""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from totemviz.diagnosis.incident.finding import Finding, Value, also, found, rule
from totemviz.diagnosis.incident.rules.ring import NO_TOKEN, STOOD_STILL
from totemviz.logcatalog.matcher import COROSYNC, row
from totemviz.replay.logs import BOOTED, NO_TIME, TOKEN_KEPT, LogEntry
from totemviz.replay.logs.command_output import RECORDED, Typed
from totemviz.replay.logs.history import Before, History, HostLog, amount
from totemviz.replay.logs.ring_changes import RingChange
from totemviz.units import SECOND

LIVES_ON_WITHIN_S = 90.0
ONLY_COROSYNC_S = 60
"""What was stopped and runs again so soon is a daemon, not a machine."""
ONE_NIGHT_S = 43_200
TRIES = 2

# ------------------------------------------------------------------------------------------- who left, and how


def announced(past: History, host: HostLog, ring: RingChange) -> frozenset[str]:
    """Who said goodbye before leaving, as far as these lines prove it."""
    if ring.ring_id is None or not ring.gone:
        return frozenset()  # without the ring's own line the one about missing goodbyes may be missing, too
    if ring.unannounced is not None:
        return ring.gone if _frozen(past, ring) else ring.gone - ring.unannounced
    ends_here = ring.entries[-1].template in row.NEW_RING and host.entries[-1] is ring.entries[-1]
    late = host.said(*row.TOKEN_LATE, *NO_TOKEN).near(ring.time_ns, 20, 0)
    if ends_here or late or len(ring.gone) > 1 or _without_token(host, ring):  # several do not stop in one moment
        return frozenset()
    silent: set[str] = set()  # who says goodbye leaves the ring first, and his links end after that
    for entry in host.said(*row.LINK_DOWN, *row.NO_ACTIVE_LINKS, *row.LINK_UP).within(ring.time_ns, 20, -1):
        (silent.discard if entry.template in row.LINK_UP else silent.add)(entry.values[0])
    return ring.gone - silent


def _frozen(past: History, ring: RingChange) -> list[LogEntry]:
    """Where HA froze guests just before: it does so for a node that is restarted, and for nothing else."""
    states = (entry for host in past.hosts for entry in host.said(*row.GUEST_STATE).within(ring.time_ns, 120, 0))
    return [entry for entry in states if entry.values[2] == "freeze"]


def _without_token(host: HostLog, ring: RingChange) -> bool:
    """Was the token lost since the last change of the ring? Then this one is no answer to a goodbye."""
    lost = host.said(*NO_TOKEN).last(ring.time_ns + 1)
    before = host.rings.last(ring.time_ns)
    return lost is not None and (before is None or before.time_ns <= lost.time_ns)


def _links_first(host: HostLog, ring: RingChange) -> bool:
    """Did the links to all who left end some seconds before? Who says goodbye leaves the ring first."""
    silent = {entry.values[0] for entry in host.said(*row.NO_ACTIVE_LINKS).within(ring.time_ns, 30, -2)}
    return bool(ring.gone) and ring.gone <= silent


def _stopped(past: History, node: str, ring: RingChange) -> bool:
    """Does the node's own log say that it was stopped then, though its goodbye got lost?"""
    host = past.host_of(node)
    return host is not None and host.stopping(ring.time_ns, 30, 5)


def silently_gone(past: History, host: HostLog, ring: RingChange) -> frozenset[str]:
    """Who left this node's ring without a goodbye."""
    if ring.unannounced is None:
        alone = all(entry in ring.entries for entry in host.entries if entry.process == COROSYNC)  # as one quotes it
        sure = (ring.ring_id is None and not alone) or _without_token(host, ring) or _links_first(host, ring)
        return ring.gone - announced(past, host, ring) if sure else frozenset()
    gone = ring.unannounced - ring.joined - announced(past, host, ring)
    return frozenset(node for node in gone if not _stopped(past, node, ring))


def smaller_part(past: History, host: HostLog, ring: RingChange, gone: frozenset[str]) -> bool:
    """Did this node lose most of the others at once? Then it is the one that was cut off."""
    if ring.size is None:
        return len(gone) > 1 and gone >= past.others(host)
    return len(gone) > ring.size


def _kept_token(past: History, node: str, ring: RingChange) -> Sequence[LogEntry]:
    """Where a capture shows that the token did not come on from a node, which was still away when this ring formed."""
    own = past.host_of(node)
    kept = own.said(TOKEN_KEPT).within(ring.time_ns, LIVES_ON_WITHIN_S, 0) if own is not None else ()
    return [one for one in kept if not 0 < float(one.values[3]) < (ring.time_ns - one.time_ns) / 1e6]


def _since_ms(past: History, host: HostLog, ring: RingChange, gone: frozenset[str]) -> float:
    """How long before this ring was formed it began: its timeouts had to pass first."""
    if kept := [entry for node in gone for entry in _kept_token(past, node, ring)]:
        return (ring.time_ns - min(entry.time_ns for entry in kept)) / 1e6
    lost = host.said(*row.TOKEN_LOST).last(ring.time_ns + 1)
    if lost is None or ring.time_ns - lost.time_ns > LIVES_ON_WITHIN_S * SECOND:
        return 0.0
    return (ring.time_ns - lost.time_ns) / 1e6 + amount(lost.values[0])


def lives_on(past: History, node: str, ring: RingChange) -> bool:
    """Does a log show that the corosync of a node that left this ring went on without it?

    It may be the node's own, or that of another one in its part: a ring with it, and with nobody of this one.
    """
    if ring.time_ns == NO_TIME:
        return False
    own = past.host_of(node)
    if any(entry.values[0] == "cut off" for entry in _kept_token(past, node, ring)):
        return True
    for host in past.hosts:
        if host.name == ring.host or host.said(*STOOD_STILL).near(ring.time_ns, 0, LIVES_ON_WITHIN_S):
            continue  # what stood still is not cut off, though it is surprised when it wakes
        for other in host.rings.within(ring.time_ns, LIVES_ON_WITHIN_S, LIVES_ON_WITHIN_S):
            apart = node in (other.members or ()) and (other.members or frozenset()).isdisjoint(ring.members or ())
            lost = apart and other.gone and not host.starting(other.time_ns)
            together = bool(other.members and ring.members) and not apart  # an earlier ring of both
            if lost or (host is own and not together and silently_gone(past, host, other)):
                return True
    return False


# ------------------------------------------------------------------------------------------------- who left


@rule
def node_left_in_order(past: History) -> Iterator[Finding]:
    """A node, or its corosync, was stopped on purpose."""
    told = {host.name for host in past.hosts if host.stops}
    for host in past.hosts:
        if any(entry.way != RECORDED for entry in host.stops):
            yield _stopped_by_itself(host)
    for host in past.hosts:
        for ring in host.rings:
            left = {node for node in announced(past, host, ring) if past.names.get(node, node) not in told}
            if left and not host.stopping(ring.time_ns):
                frozen = _frozen(past, ring)
                yield found(sorted(left), [*frozen[:1], *ring.entries], "restarted" if frozen else "goodbye")
        for entry in host.of(*row.SHUT_DOWN_BY_ADMIN):
            if not host.stopping(entry.time_ns) and past.names.get(entry.values[0], entry.values[0]) not in told:
                yield found([entry.values[0]], [entry], "by_somebody")


def _stopped_by_itself(host: HostLog) -> Finding:
    """What the node's own log says of who stopped it, what, and whether it is off still."""
    last = host.stops[-1]
    again = host.starts.first(last.time_ns)
    typed = next((entry.values[0] for entry in host.stops if " ; COMMAND=" in entry.template), "")
    case = ""
    if again is not None and again.time_ns - last.time_ns < ONLY_COROSYNC_S * SECOND:
        case = "only_corosync"
    elif typed:
        case = "typed"
    elif any(entry.text.startswith("Power key pressed") for entry in host.stops):
        case = "power_key"
    is_off = again is None and any(
        entry.template in row.STOPPED_BY_SYSTEMD and "owering" in entry.text for entry in host.stops
    )
    return found([host.name], host.stops[:6], case, by=typed, off=[host.name] if is_off else ())


@rule
def configurations_deleted(past: History) -> Iterator[Finding]:
    """Somebody deleted a node's folder in /etc/pve, and with it the configurations of its guests."""
    for typed in past.shown(Typed):
        yield found([typed.last("deleted")], typed.shows("command"))


def _fate(past: History, node: str, ring: RingChange) -> tuple[str, dict[str, Value | None]]:
    """What became of a vanished node: its own log breaks off and begins anew, or the others see it come back."""
    host = past.host_of(node)
    start = host.starts.first(ring.time_ns) if host is not None and ring.time_ns != NO_TIME else None
    if host is not None and start is not None:
        before = host.entries.last(start.time_ns)
        return "crashed", {"again": start, "last": before}
    back = past.back(node, ring.time_ns)
    if back is None:
        return "", {}
    return "crashed" if back.anew else "ran_on", {"back": back.entry}


def _vanished(past: History, host: HostLog, ring: RingChange, dead: frozenset[str]) -> Finding:
    """Nodes that a node's ring lost, and what became of them."""
    fates = [_fate(past, node, ring) for node in sorted(dead)]
    cases = {case for case, _ in fates}
    unnoticed = ring.unannounced and not host.said(*NO_TOKEN, *row.TOKEN_LATE).near(ring.time_ns, 120, 0)
    others = (ring.size or 0) > 1 and ring.size == len(past.ids) - len(dead)
    return found(
        sorted(dead),
        ring.entries,
        cases.pop() if len(cases) == 1 else "",
        fates[0][1] if len(fates) == 1 else {},
        by=[host.name],
        earlier_ms=_since_ms(past, host, ring, dead),
        unnoticed=unnoticed or None,
        others_together=(len(dead) == 1 and others) or None,
    )


@rule
def node_vanished(past: History) -> Iterator[Finding]:
    """Gone without a goodbye: dead or cut off, one side cannot tell."""
    for host in past.hosts:
        for ring in host.rings:
            gone = silently_gone(past, host, ring)
            if smaller_part(past, host, ring, gone) or host.said(*row.FAILED_TO_RECEIVE).near(ring.time_ns, 30, 5):
                continue  # it was cut off itself, or left by its own decision
            if dead := frozenset(node for node in gone if not lives_on(past, node, ring)):
                yield _vanished(past, host, ring, dead)
        for ring in host.rings:
            if len(ring.returned) == 1 and not host.said(*STOOD_STILL).near(ring.time_ns, 30, 5):
                yield found(sorted(ring.returned), ring.entries, "back_at_once")


@also("node_vanished")
def fell_silent(past: History) -> Iterator[Finding]:
    """A capture shows it, and none of the rings that followed."""
    for host in past.hosts:
        for entry in host.of(TOKEN_KEPT):
            rings = (ring for one in past.hosts for ring in one.rings.within(entry.time_ns, 0, LIVES_ON_WITHIN_S))
            if entry.values[0] in ("ended", "gone", "silent") and not any(host.own in ring.gone for ring in rings):
                case = "new_process" if entry.values[0] == "ended" else ""
                yield found([host.name], [entry], case, lasted=float(entry.values[2]))


@rule
def split(past: History) -> Iterator[Finding]:
    """Parts that live on without each other; told from the larger part."""
    for host in past.hosts:
        for ring in host.rings:
            gone = silently_gone(past, host, ring)
            alive = frozenset(node for node in gone if lives_on(past, node, ring))
            if host.said(*STOOD_STILL, *row.FAILED_TO_RECEIVE).near(ring.time_ns, 30, 5):
                continue  # it stood still, or left by its own decision
            if gone and (alive or len(gone) >= max(2, ring.size or 2)):
                yield _parts(past, host, ring, gone, alive)
    yield from _beside_each_other(past)


def _parts(past: History, host: HostLog, ring: RingChange, gone: frozenset[str], alive: frozenset[str]) -> Finding:
    """Which part is the smaller one, as this node's ring shows it; none at a tie."""
    sizes: dict[str, Value | None] = {"left": ring.size, "of": ring.size + len(gone)} if ring.size is not None else {}
    since_ms = _since_ms(past, host, ring, gone)
    kept = [entry for node in sorted(alive) for entry in _kept_token(past, node, ring)]
    if kept:
        sizes |= {"since": kept[0], "back": Before(kept[0], -float(kept[0].values[3]))}
    if smaller_part(past, host, ring, gone):
        alone = [host.name] if ring.size in (None, 1) else sorted(ring.members or ())
        # with no log of the others nobody can tell whether they live
        case = "each_alone" if _all_alone(past, ring) else "smaller" if alive else "unheard"
        is_one = case == "smaller" and ring.size == 1 and len(gone) > 1
        sizes |= _where_to_look(alone if is_one else ())
        return found(alone, ring.entries, case, sizes, earlier_ms=since_ms, others=gone)
    if ring.size == len(gone) or (ring.size is None and not alive):
        return found([], ring.entries, "halves_live" if alive else "halves", earlier_ms=since_ms, others=gone)
    is_one = len(alive) == 1 and ring.size not in (None, 1)
    sizes |= _where_to_look(sorted(alive) if is_one else ())
    return found(sorted(alive), ring.entries, "went_on", sizes, earlier_ms=since_ms)


def _where_to_look(alone: Sequence[str]) -> dict[str, Value]:
    """If all others lost one node and kept each other the fault is on its side; else it is between the parts."""
    return {"alone": alone} if alone else {"parts": True}


@rule
def quorum_twice(past: History) -> Iterator[Finding]:
    """The smaller part has quorum again and nobody is back, while the others live on."""
    for host in past.hosts:
        for entry in host.of(*row.QUORATE):
            ring, own = host.rings.last(entry.time_ns), host.ring_of(entry)
            if ring is None or (own is not None and own.joined) or not smaller_part(past, host, ring, ring.gone):
                continue
            if (start := host.starts.last(entry.time_ns)) is not None and start.time_ns > ring.time_ns:
                continue
            if alive := {node for node in ring.gone if lives_on(past, node, ring)}:
                yield found([host.name], [entry], others=alive)


def _all_alone(past: History, ring: RingChange) -> bool:
    """Do the logs of all nodes, or of three, show each of them alone at that time?"""
    alone = [
        host
        for host in past.hosts
        if any(one.size == 1 and one.gone for one in host.rings.within(ring.time_ns, 10, 10))
    ]
    return len(alone) > 2 or len(alone) == 1 + len(ring.gone)


def _beside_each_other(past: History) -> Iterator[Finding]:
    """One node has a working ring while another, in the same minute, cannot agree with anybody."""
    for other in past.hosts:
        trying = other.said(*row.NO_COMMIT)
        if len([*trying.since(0)]) < TRIES:
            continue
        for host in past.hosts:
            for ring in host.rings:
                is_part = ring.size is not None and ring.size < len(past.hosts) and not ring.gone
                if is_part and other.own not in (ring.members or ()) and trying.near(ring.time_ns, 30, 60):
                    yield found([], [*ring.entries, trying[0]], "seeks", has_ring=[host.name], seeks=[other.name])
                    return


# ------------------------------------------------------------------------------------------------- who came


@rule
def node_joined(past: History) -> Iterator[Finding]:
    """A node came, or came back; told from the larger part."""
    for host in past.hosts:
        for ring in host.rings:
            new = ring.joined - ring.left
            if not new or (ring.members is not None and new >= ring.members and ring.size == len(new)):
                continue  # the first ring of a node that just started is its own
            before = ring.size - len(new) if ring.size is not None else 1
            came = new
            if len(new) > before or (len(new) == before and host.starting(ring.time_ns)):
                came = frozenset([host.name]) if before == 1 else (ring.members or frozenset()) - new
            yield found(sorted(came), ring.entries, size=ring.size)


@rule
def node_restarted(past: History) -> Iterator[Finding]:
    """A node, or its corosync, started anew."""
    for host in past.hosts:
        for lines in _together([entry for entry in host.starts if entry.way != RECORDED]):
            booted = any(entry.process == "kernel" for entry in lines)
            if booted or not host.stops.near(lines[0].time_ns, ONLY_COROSYNC_S, 0):  # else it is told with its stop
                yield found([host.name], lines, "booted" if booted else "")
        listed = [end for end in past.ends(host) if end.boot.way == RECORDED and not end.sure]
        for end in (one for one in listed if listed[-1].boot.time_ns - one.boot.time_ns < ONE_NIGHT_S * SECOND):
            yield found([host.name], [end.boot, end.last], "listed", since=end.last, until=end.boot)


def _together(entries: Sequence[LogEntry]) -> Iterator[list[LogEntry]]:
    """Lines of one start each: they follow one another closely, if slowly from the kernel's first on."""
    run: list[LogEntry] = []
    for entry in entries:
        later = run and run[-1].time_ns != NO_TIME and entry.time_ns - run[-1].time_ns > 60 * SECOND
        if run and (later or entry.template in (BOOTED, run[-1].template)):
            yield run
            run = []
        run.append(entry)
    if run:
        yield run
