"""The ring itself: the token, its messages, and rings that do not last."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from itertools import pairwise

from totemviz.diagnosis.incident.finding import Finding, Value, also, found, rule
from totemviz.logcatalog.matcher import row
from totemviz.replay.logs import NO_TIME, TOKEN_KEPT, LogEntry
from totemviz.replay.logs.history import Before, History, HostLog, amount
from totemviz.replay.logs.ring_changes import SEQ_STEP, RingChange
from totemviz.replay.logs.time_index import Moments
from totemviz.units import SECOND

NO_TOKEN = (*row.TOKEN_LOST, *row.TOKEN_LOST_BEFORE_31, *row.TOKEN_LOST_WORKING)
STOOD_STILL = (*row.NOT_SCHEDULED, *row.PAUSED)
"""Where corosync noticed that it had not run."""
ON_WAKING_NS = 100_000_000
"""A ring that is older than such a line by this much was not formed on waking."""
WARNING_PART = 0.75
"""The token is called late at this part of its timeout (token_warning)."""
TOKEN_TO_RING = 2.2 / WARNING_PART
"""From the last token to a new ring: token + consensus (1.2 x token), as a multiple of the warning's time."""
OFTEN, OFTEN_WITHIN_NS = 3, 60 * SECOND
ASKED_FOR_NS, ASKED_TIMES, ASKED_EVERY_NS = 5 * SECOND, 20, 2 * SECOND
"""A message asked for so long, so often, and without a pause is one that never arrives."""
BEFORE_A_BREAK_S = 600.0
"""Messages that were sent again so long before a ring broke may belong to what broke it."""


def ring_after(host: HostLog, entry: LogEntry, within_s: float) -> RingChange | None:
    """The next change of the ring on this node, if it comes within that time."""
    following = host.rings.within(entry.time_ns, 0, within_s)
    return next((ring for ring in following if ring.ring_id is not None or ring.left or ring.joined), None)


@rule
def token_late(past: History) -> Iterator[Finding]:
    """The warning came, the token, too: no new ring followed."""
    for host in past.hosts:
        lost, no_ring = host.said(*NO_TOKEN), host.said(*row.NO_RING_AT_ALL)
        late = [
            entry
            for entry in host.of(*row.TOKEN_LATE)
            if ring_after(host, entry, min(120.0, amount(entry.values[0]) / 1000 * TOKEN_TO_RING + 2)) is None
            and not lost.near(entry.time_ns, 1, 30)
            and not no_ring.near(entry.time_ns, 60, 60)
        ]
        if late:
            is_last = late[-1] is host.entries[-1] and late[-1].time_ns != NO_TIME
            waited_ms = max(round(amount(entry.values[0])) for entry in late)
            yield found([host.name], late, "and_no_more" if is_last else "", times=len(late), waited_ms=waited_ms)


@rule
def token_lost(past: History) -> Iterator[Finding]:
    """The token timed out, so a new ring was sought."""
    for host in past.hosts:
        lost = sorted(host.of(*row.TOKEN_LOST, *row.TOKEN_LOST_BEFORE_31), key=lambda entry: entry.time_ns)
        for entry in lost or host.of(*row.TOKEN_LOST_WORKING):
            token_ms, consensus_ms = map(amount, entry.values) if entry.template in row.TOKEN_LOST else (0.0, 0.0)
            case = "as_said" if token_ms and consensus_ms else ""
            if host.said(*row.NOT_SCHEDULED).near(entry.time_ns, 2, 2):
                case = "on_waking"
            ring = ring_after(host, entry, 120)
            later_ms = (ring.time_ns - entry.time_ns) / 1e6 if ring is not None else None
            is_usual = case == "as_said" and abs((later_ms or 0.0) - consensus_ms) < 0.1 * consensus_ms + 200
            yield found(
                [host.name],
                [entry],
                case,
                sent_again(host, entry),
                token_ms=round(token_ms),
                consensus_ms=round(consensus_ms),
                later=later_ms,
                together=token_ms + consensus_ms if is_usual else None,
            )


def sent_again(host: HostLog, entry: LogEntry) -> dict[str, Value]:
    """What was asked for again in the minutes before: one ``message``, so and so often, or how many (``resent``)."""
    lists = host.said(*row.RETRANSMIT).within(entry.time_ns, BEFORE_A_BREAK_S, 0)
    numbers = {number for one in lists for number in one.values[0].split()}
    if len(numbers) == 1:
        return {"message": numbers.pop(), "times": sum(one.times for one in lists)}
    return {"resent": len(numbers)} if numbers else {}


@rule
def process_not_scheduled(past: History) -> Iterator[Finding]:
    """Corosync itself stood still, and so could not pass the token on."""
    for host in past.hosts:
        for entry in host.of(*row.NOT_SCHEDULED):
            stood_ms, threshold_ms = amount(entry.values[-2]), amount(entry.values[-1])
            yield found(
                [host.name],
                [entry],
                _against_token(stood_ms, threshold_ms / 0.8),
                earlier_ms=stood_ms,
                stood=stood_ms,
                token_ms=round(threshold_ms / 0.8),
                began=Before(entry, stood_ms) if entry.time_ns != NO_TIME else None,
                back=entry,
            )
        for entry in host.of(*row.PAUSED):
            known = host.said(*row.NOT_SCHEDULED).near(entry.time_ns, 2, 2)
            if host.rings and not known and not _formed_rings(host, entry):
                yield found([host.name], [entry], stood=amount(entry.values[0]))
        still = host.said(*STOOD_STILL)
        for ring in host.rings:
            known = still.near(ring.time_ns, 30, 5) or host.starting(ring.time_ns, 120)  # at a cold start rings merge
            if len(ring.returned) > 1 and ring.returned == ring.left and not known:
                yield found([host.name], ring.entries, "others_in_one_moment", others=ring.returned)


@also("process_not_scheduled")
def stood_still(past: History) -> Iterator[Finding]:
    """A capture shows it: the token was with a node that answered late what had waited for it."""
    for entry in past.of(TOKEN_KEPT):
        how, _, lasted_ms, until_ms = entry.values
        if how == "stood still":
            back = Before(entry, -float(until_ms))
            yield found([entry.node], [entry], "had_token", stood=float(lasted_ms), began=entry, back=back)


@also("token_late")
def token_kept(past: History) -> Iterator[Finding]:
    """A capture shows that the token was late, and nobody was silent meanwhile."""
    for entry in past.of(TOKEN_KEPT):
        how, nodes, lasted_ms, _ = entry.values
        if how in ("kept", "one of them", "lost"):
            yield found(nodes.split(), [entry], how.replace(" ", "_"), lasted=float(lasted_ms))


def _formed_rings(host: HostLog, pause: LogEntry) -> bool:
    """Whether corosync ran while it says it was paused.

    Each new ring puts off the timer that notes that it runs, so when rings follow each other quickly it believes in a
    pause (``totemsrp.c: memb_state_operational_enter, reset_pause_timeout``).
    """
    since_ns = pause.time_ns - round(amount(pause.values[0]) * 1e6)
    return any(since_ns < ring.time_ns < pause.time_ns - ON_WAKING_NS for ring in host.rings)


@rule
def pause_claimed(past: History) -> Iterator[Finding]:
    """The line alone does not prove it: no ring is in the log that was formed before or meanwhile."""
    for host in past.hosts:
        if not host.rings:
            for entry in host.of(*row.PAUSED):
                yield found([host.name], [entry], stood=amount(entry.values[0]))


def _against_token(stood_ms: float, token_ms: float) -> str:
    """What such a pause means to the others, who wait for the token, and then for all to agree without this node."""
    if not (stood_ms and token_ms):
        return ""
    return "short" if stood_ms < token_ms else "given_up" if stood_ms > 2.2 * token_ms else "long"


def breaks(host: HostLog) -> list[LogEntry]:
    """First lines of everything that ended a ring on this node without a goodbye, or for no visible reason."""
    ends = [
        ring.entries[0] for ring in host.rings if ring.unannounced or (ring.ring_id and not ring.left | ring.joined)
    ]
    return [*host.of(*NO_TOKEN, *row.FAILED_TO_RECEIVE), *ends]


@rule
def retransmits_harmless(past: History) -> Iterator[Finding]:
    """Messages were asked for again, and the ring went on."""
    broke = Moments(entry for host in past.hosts for entry in breaks(host))
    if any(never_sent(host) for host in past.hosts):
        return
    for host in past.hosts:
        lists = list(host.of(*row.RETRANSMIT))
        if not lists or any(broke.near(entry.time_ns, 5, BEFORE_A_BREAK_S) for entry in lists):
            continue
        numbers = sorted({number for entry in lists for number in entry.values[0].split()})
        times = sum(entry.times for entry in lists)
        if len(numbers) == 1:
            yield found([host.name], lists, "one", message=numbers[0], times=times)
        else:
            yield found([host.name], lists, messages=len(numbers), times=times)


def never_sent(host: HostLog) -> list[LogEntry]:
    """First and last line of those that ask for the same message without end; none if each came at last."""
    asked: dict[str, tuple[LogEntry, int]] = {}
    last_ns = 0
    for entry in host.of(*row.RETRANSMIT):
        if entry.time_ns - last_ns > ASKED_EVERY_NS:
            asked = {}
        last_ns = entry.time_ns
        asked = {number: asked.get(number, (entry, 0)) for number in entry.values[0].split()}
        for number, (first, times) in asked.items():
            asked[number] = first, times + entry.times
            if entry.time_ns - first.time_ns > ASKED_FOR_NS and times > ASKED_TIMES:
                return [first, entry]
    return []


@rule
def message_never_arrived(past: History) -> Iterator[Finding]:
    """The ring stands, but the same message is asked for in every round."""
    for host in past.hosts:
        if lines := never_sent(host):
            lasted_ms = (lines[1].time_ns - lines[0].time_ns) / 1e6
            yield found([], lines, message=lines[0].values[0].split()[0], lasted=lasted_ms)


@rule
def failed_to_receive(past: History) -> Iterator[Finding]:
    """The token arrives, one message never does."""
    for host in past.hosts:
        if entries := list(host.of(*row.FAILED_TO_RECEIVE)):
            yield found([host.name], entries, "", sent_again(host, entries[0]))


@rule
def no_stable_ring(past: History) -> Iterator[Finding]:
    """Rings are tried or formed again and again, and nothing changes."""
    for host in past.hosts:
        tries = [entry for entry in host.of(*row.NO_COMMIT) if entry.time_ns != NO_TIME]
        same = [ring for ring in host.rings if ring.ring_id and not (ring.gone or ring.joined)]
        if run := _often(tries):
            yield found([host.name], run, "no_commit", sent_again(host, run[0]), rings=len(run))
        elif run := _often([ring.entries[0] for ring in same]):
            yield found([host.name], run, "one_after_the_other", rings=len(run))
        elif counted := next(filter(None, (_counted_on(*both) for both in pairwise(same))), None):
            before, ring, rings = counted
            took_ms = (ring.time_ns - before.time_ns) / 1e6
            lines = [*before.entries, *ring.entries]
            yield found([host.name], lines, "numbered_on", sent_again(host, lines[0]), rings=rings, took=took_ms)
        elif entries := list(host.of(*row.NO_RING_AT_ALL)):
            yield found([host.name], entries, "none_at_all", why=next(iter(entries[0].values), None))


def _counted_on(before: RingChange, ring: RingChange) -> tuple[RingChange, RingChange, int] | None:
    """How many rings their numbers show between these two, if they are many for the time."""
    rings, took_ns = (ring.seq - before.seq) // SEQ_STEP, ring.time_ns - before.time_ns
    return (before, ring, rings) if rings >= OFTEN and 0 < took_ns < rings * OFTEN_WITHIN_NS else None


def _often(entries: Sequence[LogEntry]) -> list[LogEntry]:
    """The longest run of entries that follow each other within a minute, if there are at least three."""
    best: list[LogEntry] = []
    run: list[LogEntry] = []
    for entry in entries:
        if run and entry.time_ns - run[-1].time_ns > OFTEN_WITHIN_NS:
            run = []
        run.append(entry)
        best = run if len(run) > len(best) else best
    return best if len(best) >= OFTEN else []
