"""Every kind of event: its sentence in plain words, its look, and whether a story turns on it.

They stand in ``sentences.toml``; where a sentence depends on more than one value, it is a function, with a row below.

``sentence(event, view)`` says what one event means; what is going on at the cursor, and why, is ``trace.headline``.
The claims are those of the source, not of popular articles: aru means *received into memory by every corosync*, not
delivered and not on disk; a lost token says nothing about which node failed; a writer waits for its own node only.
"""

from __future__ import annotations

import re
from collections.abc import Callable
from typing import Any, Literal, NamedTuple, TypeAlias

from totemviz.corosync import effects as corosync
from totemviz.narration import formatting
from totemviz.narration.templates import format_host, load_templates, render_template
from totemviz.pmxcfs import effects as pmxcfs
from totemviz.pmxcfs.linux_errno import Errno
from totemviz.pmxcfs.wire import DCDB_GROUP
from totemviz.state.cluster import ClusterView
from totemviz.totem import effects as totem
from totemviz.trace import events as ev
from totemviz.trace.dissect import file_of

LOUD_TIMERS = ("token loss", "consensus", "token warning", "token retransmit")

Sign: TypeAlias = Literal["event", "you", "death", "still", "token", "ring", "search"]
Role: TypeAlias = Literal["plain", "dim", "head", "trouble", "you"]


class Look(NamedTuple):
    """How an event is drawn: its sign in a graph (``tui.marks`` has the shapes) and the role of its words."""

    sign: Sign = "event"
    role: Role = "plain"


class Kind(NamedTuple):
    """All that is said about a kind of event: plainly, or as a function of its body.

    An event on which a story ``turns`` stays in it when its neighbours are folded. ``headline``: the top of the screen
    tells it as it is; ``news``: it is what to explain while the ring idles.
    """

    sentence: str | Callable[[Any, str, ClusterView], str]
    turns: bool | Callable[[Any], bool] = False
    look: Look | Callable[[Any], Look] = Look()
    headline: bool = False
    news: bool = False


def sentence(event: ev.Event, view: ClusterView) -> str:
    """What the event means, in one line without a full stop."""
    says, node = KINDS[type(event.body)].sentence, formatting.who(view, event.node)
    text = says(event.body, node, view) if callable(says) else render_template(says, event.body, view, node=node)
    return f"{text} (inferred)" if event.inferred else text


def deed_words(event: ev.Event, view: ClusterView) -> str:
    """The same; of what somebody did, without who it was."""
    return _deed(event.body, view) if isinstance(event.body, ev.Intervened) else sentence(event, view)


def is_turning_point(event: ev.Event) -> bool:
    """Whether the event stays in the story when its neighbours are folded."""
    turns = KINDS[type(event.body)].turns
    return turns if isinstance(turns, bool) else turns(event.body)


def look_of(event: ev.Event) -> Look:
    """How the event looks, the same in every panel."""
    look = KINDS[type(event.body)].look
    return look if isinstance(look, Look) else look(event.body)


def _timeouts_changed(body: ev.TimeoutsChanged, node: str, view: ClusterView) -> str:
    where = "all nodes" if node == formatting.who(view, ev.WORLD) else node
    values = f"token {body.timeouts_ms.get('token', 0)} ms, consensus {body.timeouts_ms.get('consensus', 0)} ms"
    return f"timeouts in force on {where} from now on: {values}"


def _deed(body: ev.Intervened, view: ClusterView) -> str:
    return re.sub(r"node (\d+)", lambda found: formatting.who(view, int(found[1])), body.text)


def _intervened(body: ev.Intervened, _node: str, view: ClusterView) -> str:
    return f"{'somebody' if body.story else 'you'}: {_deed(body, view)}"


def _sent(body: ev.DatagramSent, node: str, view: ClusterView) -> str:
    """Of a recording with the file that it changes: a run tells of writes themselves."""
    file = file_of(body.data) if body.kind == "mcast" and not view.simulated else ""
    kind = formatting.DATAGRAM_WORDS.get(body.kind, f"a datagram of kind {body.kind}")
    return f"{node} sends {kind} to {formatting.who(view, body.target)}{f': /etc/pve/{file}' if file else ''}"


def _write_finished(body: ev.WriteFinished, node: str, view: ClusterView) -> str:
    name = formatting.write_name(body.write)
    if body.result is None:
        return f"write {name} on {node} dies with its host after {formatting.span(body.took_ns)}"
    if body.result < 0:
        after = f" after {formatting.span(body.took_ns)}" if body.took_ns else ""
        failed = f"write {name} on {node} fails with {formatting.errno_text(body.result)}{after}"
        return failed + _why_refused(-body.result, node, view)
    return f"write {name} on {node} is done for its program after {formatting.span(body.took_ns)}"


def _why_refused(error: int, node: str, view: ClusterView) -> str:
    """What an errno means below /etc/pve, where it means something of its own."""
    quorate = next((peer.quorate for nodeid, peer in view.nodes.items() if formatting.who(view, nodeid) == node), None)
    if error == Errno.EACCES and quorate is False:
        return f": {node} has no quorum: /etc/pve is read-only there"
    if error == Errno.EPERM and quorate is False:
        return f": {node} lost its quorum while the change was on its way"
    if error in (Errno.ENOTCONN, Errno.ECONNABORTED):
        return ": no pmxcfs runs behind /etc/pve there"
    return ""


def _retransmit_checked(body: totem.RetransmitChecked, node: str, view: ClusterView) -> str:
    parts = []
    if body.resent:
        parts.append(f"resends {formatting.numbers(body.resent)}")
    if body.requested:
        parts.append(f"asks for {formatting.numbers(body.requested)} through the token")
    if body.missing:
        seqs = formatting.numbers(seq for seq, _ in body.missing)
        visits = max(count for _, count in body.missing)
        parts.append(f"misses {seqs} (visit {visits} of {formatting.miss_count(view)} before it asks)")
    return f"{node} {' and '.join(parts) if parts else 'misses nothing and has nothing to resend'}"


def _state_look(body: totem.StateEntered) -> Look:
    return Look("ring" if body.state == "OPERATIONAL" else "search", "trouble" if body.state == "GATHER" else "plain")


def _membership(body: totem.MembershipInstalled, node: str, view: ClusterView) -> str:
    back = [nodeid for nodeid in body.joined if nodeid in body.left]  # it was in another ring meanwhile
    joined = [nodeid for nodeid in body.joined if nodeid not in back]
    gone = [nodeid for nodeid in body.left if nodeid not in body.members]
    silent = [nodeid for nodeid in gone if nodeid in body.unannounced]
    left = [nodeid for nodeid in gone if nodeid not in silent]
    groups = (
        (joined, "joined", "joined"),
        (back, "is back", "are back"),
        (left, "left", "left"),
        (silent, "did not answer", "did not answer"),
    )
    changes = [
        f"{formatting.names(view, group)} {one if len(group) == 1 else many}" for group, one, many in groups if group
    ]
    tail = f"; {', '.join(changes)}" if changes else ""
    return f"{node} has a new ring {body.ring_id} of {formatting.names(view, body.members)}{tail}"


def _confchg(body: corosync.CpgConfchg, node: str, view: ClusterView) -> str:
    changes = [
        f"{formatting.names(view, [m.nodeid for m in group])} {word}"
        for group, word in ((body.joined, "joined"), (body.left, "left"))
        if group
    ]
    return f"{node} tells its client: group {body.group}, {', '.join(changes) or 'unchanged'}"


def _delivered(body: corosync.CpgDelivered, node: str, view: ClusterView) -> str:
    what = "a change of /etc/pve" if body.group == DCDB_GROUP and body.payload[:2] == b"\0\0" else "a message"
    return f"{node} delivers {what} from {formatting.who(view, body.nodeid)} to group {body.group} (seq {body.seq})"


def _quorum(body: corosync.QuorumChanged, node: str, view: ClusterView) -> str:
    counted = f" ({formatting.votes(body)})" if body.votes != ev.UNKNOWN else ""
    if view.device is not None and not body.quorate:
        lost = [formatting.who(view, nodeid) for nodeid in view.nodes if nodeid not in body.members]
        counted += f" without {' and '.join([*lost, 'the quorum device'])}"
    return f"{node} {'has quorum' if body.quorate else 'has no quorum: /etc/pve becomes read-only there'}{counted}"


def _applied(body: pmxcfs.ChangeApplied, node: str, view: ClusterView) -> str:
    change = f"{body.operation} {body.path} from {formatting.who(view, body.nodeid)}"
    if body.result < 0:
        return f"{node} refuses {change}: {formatting.errno_text(body.result)}"
    return f"{node} applies {change}: /etc/pve is at version {body.version}"


def _watchdog_expired(body: ev.WatchdogExpired, node: str, view: ClusterView) -> str:
    if any(known.watchdog_broken for nodeid, known in view.nodes.items() if formatting.who(view, nodeid) == node):
        return f"{node}'s watchdog has expired and should reset {node} now, but it is broken"
    if not body.silent_s:
        return f"the HA manager on {node} is gone without a goodbye: nobody feeds {node}'s watchdog any more"
    silent = f"{node}'s watchdog has expired after {body.silent_s} s: nobody feeds it any more"
    return f"{silent}, and it resets {node} in about 10 s"


def _lock_expired(body: pmxcfs.LockExpired, node: str, view: ClusterView) -> str:
    owner = re.fullmatch(r"priv/lock/ha_agent_(.+)_lock", body.path)
    lock = f"{format_host(view, owner[1])}'s HA lock" if owner else f"the lock {body.path}"
    return f"{node}, the lowest node, finds {lock} {body.age_s} s old by its own clock: after 120 s anybody may have it"


_TEXTS = {
    ev.BODY_BY_KIND[name]: Kind(
        row["template"],
        row.get("milestone", False),
        Look(row.get("glyph", "event"), row.get("style", "plain")),
        row.get("headline", False),
        row.get("notable", False),
    )
    for name, row in load_templates("event_text").items()
}

KINDS: dict[type, Kind] = {
    **_TEXTS,
    ev.Intervened: Kind(_intervened, True, lambda body: Look() if body.story else Look("you", "you"), headline=True),
    ev.TimeoutsChanged: Kind(_timeouts_changed),
    ev.DatagramSent: Kind(_sent),
    ev.DatagramQueued: _TEXTS[ev.DatagramQueued]._replace(
        turns=lambda body: body.kind == "orf_token",
        look=lambda body: Look(role="trouble" if body.kind == "orf_token" else "dim"),
    ),
    ev.TimerExpired: _TEXTS[ev.TimerExpired]._replace(turns=lambda body: body.timer in LOUD_TIMERS),
    ev.WriteStarted: _TEXTS[ev.WriteStarted]._replace(turns=lambda body: body.write > 0),
    ev.WriteFinished: Kind(_write_finished, headline=True),
    ev.WatchdogExpired: Kind(_watchdog_expired, turns=True),
    totem.RetransmitChecked: Kind(_retransmit_checked, turns=lambda body: bool(body.resent or body.requested)),
    totem.StateEntered: _TEXTS[totem.StateEntered]._replace(look=_state_look),
    totem.MembershipInstalled: Kind(_membership, True, Look("ring", "head"), headline=True, news=True),
    corosync.CpgConfchg: Kind(_confchg),
    corosync.CpgDelivered: Kind(_delivered),
    corosync.QuorumChanged: Kind(_quorum, turns=True, headline=True, news=True),
    pmxcfs.ChangeApplied: Kind(_applied, headline=True),
    pmxcfs.LockExpired: Kind(_lock_expired, turns=True),
}
"""The registry: all that is said about each kind of event. A new kind is its struct, what emits it, and a row."""
