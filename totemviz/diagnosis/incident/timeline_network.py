"""The events about the network in the timeline of a log: NICs, links, and packet loss."""

from __future__ import annotations

from msgspec.structs import replace

from totemviz.corosync.effects import DaemonExited
from totemviz.diagnosis.incident.finding import Finding
from totemviz.diagnosis.incident.rules.links import find_token_delayed_by_link
from totemviz.diagnosis.incident.templates import format_nodes, render_finding
from totemviz.diagnosis.incident.time_windows import REACTION_S, SAME_MOMENT_S, SETTLING_S, get_link_detection_window_s
from totemviz.diagnosis.incident.timeline_episodes import (
    CardText,
    EpisodeBuilder,
    select_draft_events_between,
)
from totemviz.logcatalog.matcher import catalog
from totemviz.logcatalog.phrases import phrases
from totemviz.replay.logs import TOKEN_DELAYED, LogEntry
from totemviz.replay.logs.events_from_lines import DraftEvent
from totemviz.totem.effects import MembershipInstalled, RetransmitChecked
from totemviz.trace import events as ev
from totemviz.units import SECOND

_SEVERAL_LINKS = CardText(
    "several links", "go down", "", description="links between several nodes start to go down", variant="several"
)
"""The card has no lane, because its marker would single out the node that noticed first."""


def add_nic_failures(episodes: EpisodeBuilder, finding: Finding) -> None:
    """Add each failure of a node's NICs, and each recovery that the kernel logged."""
    host = episodes.history.find_host(finding.evidence[0].node)
    assert host is not None
    node, failed = episodes.events.node_ids[host.name], set[str]()
    ups = (
        up for up in host.iter_entries(*catalog.NIC_UP, *catalog.NIC_SLOW) if not phrases.VIRTUAL_NIC.search(up.text)
    )
    for entry in sorted((*finding.evidence, *ups), key=episodes.events.locate):
        match = phrases.INTERFACE_NAME.search(entry.text)
        interface = match[match.lastindex or 0] if match is not None else "?"
        if entry.template in (*catalog.NIC_UP, *catalog.NIC_SLOW):
            # A bond works again as soon as one of its NICs does.
            repaired = {name for name in failed if name in (interface, "?") or name.startswith("bond")}
            for name in (interface, *sorted(repaired - {interface})) if repaired else ():
                episodes.events.add(entry, node, ev.NicChanged(name, "up"), inferred=name != interface)
            failed -= repaired
        elif interface not in failed or entry.template in catalog.NIC_HANGS:  # A bridge reports its NIC's failure too.
            failed.add(interface)
            body = ev.NicChanged(interface, "hung" if entry.template in catalog.NIC_HANGS else "down")
            episodes.add_episode(finding, [episodes.events.add(entry, node, body)])


def add_packet_loss(episodes: EpisodeBuilder, finding: Finding) -> None:
    """Add a period of packet loss as the cause of the lost tokens and retransmissions in it."""
    (card,) = episodes.create_cards(finding)
    if card.node == ev.WORLD:  # A marker in any node's lane would blame that node.
        card.body = replace(card.body, lane="")
    card.position -= 0.25  # It must precede its first symptom.
    if episodes.history.is_captured(card.time_ns):  # The events of a capture are ordered only by time.
        card.time_ns -= 1
    episodes.add_episode(finding, [card])
    symptoms = episodes.events.find_stated(finding.evidence, RetransmitChecked)
    for entry in finding.evidence:
        if entry.template == TOKEN_DELAYED:
            symptoms.append(_add_token_delay(episodes, entry))
    for symptom in symptoms:
        symptom.cause = card


def _add_token_delay(episodes: EpisodeBuilder, entry: LogEntry) -> DraftEvent:
    """Add a late token that a capture shows. In the timeline, the capture's own event takes its place."""
    holders = tuple(map(int, entry.values[1].split()))
    lost = ev.NodeSilent(holders, "one of them" if holders else "lost", ev.UNKNOWN, entry.time_ns, entry.time_ns)
    return episodes.events.add(entry, ev.WORLD, lost, inferred=True)


def add_link_failure(episodes: EpisodeBuilder, finding: Finding) -> None:
    """Add the failure of a redundant link. knet notices it late, so use the time of a late token just before it."""
    if (delay := find_token_delayed_by_link(episodes.history, finding.time_ns)) is None:
        episodes.add_card(finding)
        return
    lost = [_add_token_delay(episodes, delay)] if delay.values[0] == "lost" else []
    for card in episodes.create_cards(finding, delay):
        card.time_ns -= 1
        episodes.add_episode(finding, [card, *lost])


def add_flapping_link(episodes: EpisodeBuilder, finding: Finding) -> None:
    """Add a flapping link. Omit its first failure as possibly unrelated if the cluster settled afterward."""
    later = [line for line in finding.evidence if line.time_ns > finding.time_ns + REACTION_S * SECOND]
    ring = episodes.history.find_full_ring(finding.time_ns, later[0].time_ns) if later else None
    if ring is None or later[0].time_ns - ring.time_ns < SETTLING_S * SECOND:
        episodes.add_card(finding)
    elif later[-1].time_ns - later[0].time_ns > REACTION_S * SECOND:
        episodes.add_card(finding, replace(finding, evidence=later))


def add_peer_shutdown(episodes: EpisodeBuilder, finding: Finding) -> None:
    """Add the clean stop of a node that has no log. If the membership formed late, use the link failure's time."""
    events = episodes.events
    time_ns, position = min(map(events.locate, finding.evidence))
    memberships = events.find_stated(finding.evidence, MembershipInstalled)
    if memberships and min(each.time_ns for each in memberships) - time_ns > SAME_MOMENT_S * SECOND:
        for node in episodes.find_node_ids(finding):
            events.add_at(time_ns, position - 0.75, node, DaemonExited("stopped"))
    for membership in memberships:
        episodes.add_episode(finding, [membership])


def add_link_outage(episodes: EpisodeBuilder, finding: Finding) -> None:
    """Add the loss of all links to a node. If a capture shows that the token stopped then, the loss is the cause."""
    if finding.kind == "node_unreachable":
        _add_unreachable_node(episodes, finding)
    else:
        episodes.add_card(finding)
    if delay := find_token_delayed_by_link(episodes.history, finding.time_ns + SAME_MOMENT_S * SECOND):
        for card in episodes.by_finding.get(finding, ()):
            if card.time_ns >= delay.time_ns:  # knet notices a failure late.
                card.time_ns, card.inferred = delay.time_ns - 1, True
            _add_token_delay(episodes, delay).cause = card


def _add_unreachable_node(episodes: EpisodeBuilder, finding: Finding) -> None:
    """Add an event for a node with no working link, unless the timeline already shows why the node dropped out."""
    time_ns, shown = episodes.events.locate(finding.first_entry)[0], episodes.locate_fault(finding)
    since_ns, until_ns = time_ns - episodes.change_ns, time_ns + episodes.change_ns
    if recovery := episodes.history.find_full_ring(time_ns, until_ns):
        until_ns = recovery.time_ns  # A later failure doesn't explain this one.
    while recovery := episodes.history.find_full_ring(since_ns, time_ns):
        since_ns = recovery.time_ns  # Neither does a failure that was already over.
    nodes = (*episodes.find_node_ids(shown), episodes.events.find_node_id(finding.writer))
    causes = episodes.diagnosis.graph.find_causes(finding)
    splits = {cause.case for cause in causes if cause.kind == "split"}
    if any(select_draft_events_between(episodes.onsets[node], since_ns, until_ns) for node in nodes):
        return
    if _is_captured_isolation(episodes, finding):
        return
    superseding = episodes.diagnosis.graph.find_superseding(finding)
    is_brief_absence = superseding is not None and superseding.case == "rejoined_immediately"
    is_tie = superseding is not None and (superseding.case == "only_peer" or splits == {"halves"})
    if is_tie and len(episodes.history.hosts) == 1:  # The log doesn't show which side has failed.
        shown = replace(finding, nodes=(finding.writer,))
        episodes.add_episode(finding, episodes.create_cards(shown, card=_name_both_ends(episodes, shown)))
    elif (splits == {"other_links"} or is_brief_absence) and len(shown.nodes) == 1:  # No other card shows the onset.
        cards = episodes.create_cards(shown, card=_name_both_ends(episodes, shown))
        episodes.add_episode(finding, [] if is_brief_absence else cards)  # The rejoin isn't the outage's cause.
    elif splits == {"halves_running"}:
        text = _name_both_ends(episodes, shown) if len(episodes.history.ids) == 2 else None
        episodes.add_card(finding, shown, text or _SEVERAL_LINKS)
    elif splits <= {"halves", "lost_all_peers", "all_isolated"}:  # Other splits name the side that is unreachable.
        if _is_writer_at_fault(episodes, finding):
            shown = replace(finding, nodes=(finding.writer,))
        episodes.add_card(finding, shown, _name_both_ends(episodes, shown))
    elif episodes.history.is_captured(time_ns) and _name_both_ends(episodes, shown) is _SEVERAL_LINKS:
        episodes.add_card(finding, shown, _SEVERAL_LINKS)  # Each partition has a capture, so no node seems silent.


def _is_captured_isolation(episodes: EpisodeBuilder, finding: Finding) -> bool:
    """Return whether a capture has its own event for an isolation that explains all of a finding's failed links."""
    delays = (each for each in episodes.history.iter_entries(TOKEN_DELAYED) if each.values[0] == "cut off")
    isolated = {each.node for each in delays if 0 <= finding.time_ns - each.time_ns <= REACTION_S * SECOND}
    return bool(isolated) and (finding.writer in isolated or episodes.history.resolve_names(finding.nodes) <= isolated)


def _list_simultaneous(episodes: EpisodeBuilder, finding: Finding) -> list[Finding]:
    """Return the findings about unreachable nodes that belong to the same membership change as a finding."""
    change_s = episodes.change_ns / SECOND
    nearby = episodes.link_outages.find_possibly_within(finding.time_ns, change_s, change_s)
    return [other for other in nearby if not episodes.history.find_full_ring(other.time_ns, finding.time_ns)]


def _is_writer_at_fault(episodes: EpisodeBuilder, finding: Finding) -> bool:
    """Return whether several nodes lost contact with the writer of a finding at that time, and with no other node."""
    nearby = [other for other in _list_simultaneous(episodes, finding) if other.writer != finding.writer]
    return len(nearby) > 1 and all(episodes.history.resolve_names(other.nodes) == {finding.writer} for other in nearby)


def _name_both_ends(episodes: EpisodeBuilder, finding: Finding) -> CardText | None:
    """Return the text of a card that says which node can't reach which, or None if the general text must be used.

    Several findings can share a card, which then names two nodes only if they have lost contact with no others.
    """
    if finding.case == "packets_ignored":
        return None
    if finding.case or (episodes.history.hosts[1:] and len(episodes.link_outages) > 1):
        nearby = _list_simultaneous(episodes, finding)
        ends = {other.writer for other in nearby}
        links = [episodes.history.resolve_names((other.writer, *other.nodes)) for other in nearby]
        spread_s = (nearby[-1].time_ns - nearby[0].time_ns) / SECOND if nearby else 0
        is_staggered = spread_s > get_link_detection_window_s(episodes.history)
        if len(ends) > 2 and (is_staggered or not frozenset.intersection(*links)):
            return _SEVERAL_LINKS
        if len(ends) != 2 or episodes.history.resolve_names(node for each in nearby for node in each.nodes) != ends:
            return None
        return CardText(format_nodes(episodes.history, ends), "lose contact", "network", variant="pair")
    observer, peers = (render_finding(name, finding, episodes.history) for name in ("{{ observer }}", "{{ others }}"))
    if (count := len(finding.evidence)) > 1:  # Each peer has one line.
        peers = f"{count} nodes"
        if "is_staggered" in finding.values:  # The observer would seem to be isolated.
            return CardText(f"links to {peers}", "fail at different times", "network", variant="staggered")
    elif episodes.events.find_node_id(finding.writer) not in episodes.find_node_ids(finding):
        peers = "{node}"  # The card belongs to the peer, whose name the views might know.
    return CardText(observer, f"can't reach {peers}", "network", variant=f"{count}_peers")
