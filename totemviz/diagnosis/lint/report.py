"""What a corosync.conf means in practice: who may fail, effective timeouts, votes, and advice.

Every number is one of corosync's formulae and is shown with the numbers filled in, so that an admin can follow it.
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence
from contextlib import suppress

import msgspec

from totemviz.corosync.conf import ConfError, CorosyncConf, counted_twice
from totemviz.diagnosis.lint.fault_tolerance import verdicts
from totemviz.diagnosis.lint.fixes import keys
from totemviz.diagnosis.lint.link_rules import advise_on_links, links_in_use
from totemviz.diagnosis.lint.quorum_rules import Votes, advise_on_quorum, quorum_arithmetic
from totemviz.diagnosis.lint.rules import WATCHDOG_MS, Advice, Severity, advise, is_proxmox
from totemviz.diagnosis.report import Item, Report, ReportSection, as_found, plain, private
from totemviz.diagnosis.runbooks import told
from totemviz.narration.formatting import plural
from totemviz.totem.config import COEFFICIENTS_MS, KEYS, TotemConfig, Transport

PONG_COUNT = 2
SHORT = 4
"""So many advices are enough in a forum."""
SIZES_SHOWN = (3, 5, 8, 12, 16, 20, 24, 32)
_INGREDIENTS = ("token", "token_warning")
"""What the file sets for these is part of the formula, not the value."""


def all_advice(conf: CorosyncConf) -> list[Advice]:
    """What to mend in a checked file, the worst first."""
    advice = [*advise(conf), *advise_on_quorum(conf), *advise_on_links(conf)]
    return sorted(advice, key=lambda one: list(Severity).index(one.weight))


def report(conf: CorosyncConf, faults: Sequence[ConfError] = ()) -> Report:
    """In words: first what an admin asks (does it start, who may fail, how long does it take), then what to mend.

    ``faults``: why corosync does not start with the file; the rest then holds for the file as it was meant.
    """
    advice, refused, totem = all_advice(conf), tuple(_grouped(faults)), conf.totem
    votes, timeouts = quorum_arithmetic(conf), tuple(timeouts_of(conf))
    sizes = {coefficient: _by_size(conf, coefficient) for coefficient in COEFFICIENTS_MS}
    answers = [*verdicts(conf)]
    if len(conf.nodes) > 1 and conf.has_quorum:
        act = "write to /etc/pve" if is_proxmox(conf) else "send a message"
        answers.append(
            f"A node that dies silently is out after {totem.silent_death_ms / 1000:.1f} s; until then nobody can {act}."
        )
    meant = ", which was written for corosync 2" if any(one.topic == "corosync_2" for one in advice) else ""
    if refused:  # first things first; and a link that one node lacks is no missing link
        lacks = any("_addr, which others have" in why for why in refused)
        advice = [one for one in advice if one.weight is not Severity.NOTE and not (lacks and one.topic == "one_link")]
    to_mend = [Item(f"line {one.line}: {one.text}" if one.line else one.text, f"{one.weight}:") for one in advice]
    if advice and not refused:
        how = told("change-conf" if is_proxmox(conf) else "change-conf-elsewhere")
        to_mend.append(Item(f"To change the file: {how}"))
    found = [as_found("refused", (), f"line {fault.line}", fault.message) for fault in faults]
    found += [
        as_found(one.topic, (), f"line {one.line}" if one.line else "", one.text)
        | {"weight": one.weight, "changes": keys(one.changes)}
        for one in advice
    ]
    nothing = () if refused else (Item("Nothing risky found."),)
    how_to_mend = [told("mend-typo")] if refused and is_proxmox(conf) else ()
    why = plain("Why", refused), plain("How to mend it", how_to_mend)
    return Report(
        headline=f"corosync 3 does not start with this file{meant}." if refused else " ".join(answers),
        sections=(
            *why,
            plain("With that mended", answers if refused else ()),
            ReportSection("What to mend", tuple(to_mend) or nothing),
            plain("To break it on the screen", () if refused else ("`totemviz run --conf FILE`",)),
            plain(
                "corosync ignores, or reads otherwise than it looks",
                (f"line {warning.removeprefix(f'{conf.path}:')}" for warning in conf.warnings),
            ),
            ReportSection("The file", table=tuple(_about(conf))),
            ReportSection("Links", table=tuple(_links(conf))),
            ReportSection("Votes", table=tuple(_votes(conf, votes)) if conf.has_quorum else ()),
            ReportSection("Timeouts in effect", table=tuple(f"{k:<22}{ms:>7} ms  {how}" for k, ms, how in timeouts)),
            ReportSection("Seconds until a dead node is out, by size", table=tuple(_sizes(sizes))),
        ),
        short=(
            *why,
            ReportSection("What to mend", tuple(to_mend[:SHORT]) or nothing),
        ),
        data={
            "findings": found,
            "verdicts": answers,
            "timeouts_ms": {name: ms for name, ms, _ in timeouts},
            "dead_node_out_ms": totem.silent_death_ms,
            "dead_node_out_ms_by_coefficient_and_size": sizes,
            "quorum": msgspec.to_builtins(votes),
        },
        private=private((node.name for node in conf.nodes), file=[conf.path])
        | ({conf.cluster_name: "cluster"} if conf.cluster_name else {}),
    )


def _grouped(faults: Sequence[ConfError]) -> Iterator[str]:
    """Why corosync refuses the file, with all lines that one thing is wrong with."""
    lines: dict[str, list[ConfError]] = {}
    for fault in faults:
        why = re.split(r": (?=[^']*\Z)", fault.message)[-1]  # without the key before it; the mend may quote a line
        lines.setdefault(why, []).append(fault)
    for why, found in lines.items():
        if len(found) == 1:
            yield f"line {found[0].line}: {found[0].message}"
        else:
            yield f"lines {', '.join(str(fault.line) for fault in found)}: {why}"


def timeouts_of(conf: CorosyncConf) -> Iterator[tuple[str, int, str]]:
    """Name as in corosync.conf, milliseconds, and how they come about, in the order in which corosync computes them."""
    totem, nodes = conf.totem, len(conf.nodes) + counted_twice(conf.tree)
    token = totem.token_ms
    how = f"{totem.token_base_ms} + ({nodes} - 2) x {totem.token_coefficient_ms}"
    how = how if nodes > 2 else "no coefficient up to 2 nodes"
    computed = {
        "token": (token, how if 0 in conf.links else "no coefficient without ring0_addr"),
        "token_warning": (totem.token_warning_ms, f"{totem.token_warning_percent} % of {token}"),
        "token_retransmit": (
            totem.token_retransmit_ms,
            f"{token} / ({totem.token_retransmits_before_loss_const} + 0.2)",
        ),
        "hold": (totem.hold_ms, f"0.8 x {totem.token_retransmit_ms} - 10"),
        "join": (totem.join_ms, "default"),
        "consensus": (totem.consensus_ms, f"1.2 x {token}"),
    }
    for key, (ms, formula) in computed.items():
        entry = conf.tree.effective("totem", key)
        if entry is None or (int(entry.value) == 0 and KEYS[key].zero_is_default):
            yield key, ms, formula
        else:
            yield key, ms, f"{formula if key in _INGREDIENTS else 'as set'} (line {entry.line})"
    for link in conf.links if conf.transport is Transport.KNET else ():
        keys = {entry.key: entry for entry in conf.interface(link).entries if entry.value.strip("+0")}
        pongs = int(keys["knet_pong_count"].value) if "knet_pong_count" in keys else PONG_COUNT
        if entry := keys.get("knet_ping_timeout"):
            yield f"link {link} is down after", int(entry.value), f"as set (line {entry.line})"
        else:
            yield f"link {link} is down after", token // pongs, f"{token} / {pongs}"
    watchdog = f"; the watchdog waits {WATCHDOG_MS}" if is_proxmox(conf) else ""
    yield "a dead node is out", totem.silent_death_ms, f"{token} + {totem.consensus_ms}{watchdog}"


def _by_size(conf: CorosyncConf, coefficient: int) -> dict[int, int]:
    """Token + consensus in ms for 3 to 32 nodes, all else as in the file; without sizes that corosync would refuse."""
    given = {key: int(entry.value) for key in KEYS if (entry := conf.tree.effective("totem", key))}
    found = {}
    for nodes in range(3, 33):
        with suppress(ValueError):
            found[nodes] = TotemConfig.derive(nodes, given | {"token_coefficient": coefficient}).silent_death_ms
    return found


def _sizes(sizes: dict[int, dict[int, int]]) -> Iterator[str]:
    yield f"{'nodes':<22}" + "".join(f"{nodes:>6}" for nodes in SIZES_SHOWN)
    for coefficient, found in sizes.items():
        times = (f"{found[nodes] / 1000:.1f}" if nodes in found else "-" for nodes in SIZES_SHOWN)
        yield f"token_coefficient {coefficient:<4}" + "".join(f"{time:>6}" for time in times)
    if any(ms >= WATCHDOG_MS for found in sizes.values() for ms in found.values()):
        yield f"From {WATCHDOG_MS // 1000} s on the watchdog of a Proxmox VE node with HA is faster."


def _about(conf: CorosyncConf) -> Iterator[str]:
    name = conf.cluster_name or "(no cluster_name)"
    encrypted = "encrypted" if conf.encrypted else "not encrypted"
    yield f"{conf.path}: cluster {name}, config_version {conf.config_version}"
    yield f"{plural(len(conf.nodes), 'node')}, {conf.transport.value}, {plural(len(conf.links), 'link')}, {encrypted}"
    yield f"judged as corosync 3 reads it{', that of Proxmox VE 6 and later' if is_proxmox(conf) else ''}"


def _links(conf: CorosyncConf) -> Iterator[str]:
    for use in links_in_use(conf):
        role = "carries the traffic" if use.carries else "is the spare"
        yield f"link {use.link}  {use.addresses[0]}: {use.protocol} port {use.port}, priority {use.priority}, {role}"
    if len(conf.nodes) > 1:
        yield "What else is on this network? Storage and backups belong on another one."
        yield "On an LACP bond? Set bond-lacp-rate fast, and the same on the switch."


def _votes(conf: CorosyncConf, votes: Votes) -> Iterator[str]:
    device = [("-", "quorum device", conf.quorum.device)] if conf.quorum.device is not None else []
    voters = [
        *((f"node {'?' if node.nodeid_made else node.nodeid}", node.name, node.votes) for node in conf.nodes),
        *device,
    ]
    width = max(len(name) for _, name, _ in voters)
    for who, name, count in voters:
        yield f"{who:<11} {name:<{width}}{count:>5}"
    how = "two_node" if votes.quorum == 1 and votes.expected > 1 else f"{votes.expected} / 2 + 1"
    yield f"{votes.total} of {votes.expected} expected; quorum is {votes.quorum} ({how})"
    if conf.quorum.two_node and votes.quorum > 1:
        yield "and 1 where no more than two nodes see each other (two_node)"
