"""Advice about a corosync.conf: each rule looks at one trap of the protocol and says what will happen, and the mend.

A rule is a function from a checked file to one piece of advice or None; ``RULES`` is their order in the report, and
``advice.toml`` has the words.
What concerns quorum is in ``quorum``, addresses and ports in ``links``.
"""

from __future__ import annotations

import re
import tomllib
from collections import Counter
from collections.abc import Iterator
from difflib import get_close_matches
from enum import StrEnum
from pathlib import Path

import msgspec

from totemviz.corosync.conf import KEYS, CorosyncConf
from totemviz.corosync.conf_parser import Section
from totemviz.diagnosis.lint.fixes import Change, changed, is_accepted, told
from totemviz.diagnosis.runbooks import filled
from totemviz.ha.watchdog_mux import CLIENT_TIMEOUT_S
from totemviz.replay.logs.mixed_text import SOME_NODE
from totemviz.totem.config import COEFFICIENTS_MS, Transport, usual_consensus_ms

WATCHDOG_MS = 1000 * CLIENT_TIMEOUT_S
"""Proxmox VE resets a node with an active HA resource when its lock could not be renewed for this long."""


class Severity(StrEnum):
    """How much it matters."""

    DANGER = "danger"
    WARNING = "warning"
    NOTE = "note"


class Advice(msgspec.Struct, frozen=True):
    """``topic`` is a stable word for programs; ``text`` says what will happen and what to do; ``line`` 0 = no line.

    ``changes``: what to do, as data.
    """

    topic: str
    weight: Severity
    text: str
    line: int = 0
    changes: tuple[Change, ...] = ()


_PAGES = tomllib.loads(Path(__file__).with_name("rules.toml").read_text(encoding="utf-8"))


def page(conf: CorosyncConf, name: str, line: int = 0, *changes: Change, **values: object) -> Advice:
    """The advice of a topic, or of ``topic.case``, in the words of ``advice.toml`` with these values."""
    topic, _, case = name.partition(".")
    words = _PAGES[topic][case] if case else _PAGES[topic]
    values["changes"] = told(conf, changes)
    text = filled(words["template"], values)
    return Advice(topic, Severity(words["weight"]), " ".join(text.split()), line, changes)


def is_proxmox(conf: CorosyncConf) -> bool:
    """Whether Proxmox VE's tools wrote the file: they number each version of it, and hardly anybody else does."""
    return conf.config_version > 0


def advise(conf: CorosyncConf) -> Iterator[Advice]:
    """All advice for this file, misspelt keys first, then in the order of ``RULES``."""
    yield from _misspelt(conf)
    yield from filter(None, (rule(conf) for rule in RULES))


# ------------------------------------------------------------------------------------------------------------ timeouts


def _watchdog(conf: CorosyncConf) -> Advice | None:
    """Nobody can write while the ring is broken, so nobody renews a lock."""
    out_ms, token_ms = conf.totem.silent_death_ms, conf.totem.token_ms
    if not is_proxmox(conf) or out_ms + token_ms < WATCHDOG_MS:
        return None
    name = "watchdog" if out_ms >= WATCHDOG_MS else "watchdog.second_try"
    return page(conf, name, _line(conf, *_SLOW), *_sooner(conf), out=_s(out_ms), token=_s(token_ms))


_SLOW = "token", "token_coefficient", "consensus"


def _sooner(conf: CorosyncConf) -> tuple[Change, ...]:
    """As few timeouts as possible back to the usual ones, until a second try is in time."""
    usual = [Change(f"totem.{key}") for key in ("token", "consensus") if conf.tree.effective("totem", key)]
    usual.insert(0, Change("totem.token_coefficient", str(COEFFICIENTS_MS[1])))
    for changes in (*([one] for one in usual), usual[1:], usual):
        if is_accepted(conf, *changes):
            totem = changed(conf, changes, []).totem
            if totem.silent_death_ms + totem.token_ms < WATCHDOG_MS:
                break
    return tuple(changes)


def _token_is_not_the_timeout(conf: CorosyncConf) -> Advice | None:
    totem = conf.totem
    entry = conf.tree.effective("totem", "token")
    if entry is None or int(entry.value) == 0 or totem.token_ms == totem.token_base_ms:
        return None
    return page(conf, "token", entry.line, given=entry.value, token_ms=totem.token_ms)


def _short_token(conf: CorosyncConf) -> Advice | None:
    token_ms = conf.totem.token_ms
    if token_ms >= 3000:
        return None
    given = [Change(f"totem.{key}") for key in ("token", "consensus") if conf.tree.effective("totem", key)]
    return page(conf, "short_token", _line(conf, "token"), *given, token=_s(token_ms))


def _fixed_consensus(conf: CorosyncConf) -> Advice | None:
    totem = conf.totem
    usual_ms = usual_consensus_ms(totem.token_ms)
    entry = conf.tree.effective("totem", "consensus")
    if entry is None or int(entry.value) == 0 or totem.consensus_ms == usual_ms:
        return None
    times = {"consensus_ms": totem.consensus_ms, "token_ms": totem.token_ms, "usual_ms": usual_ms}
    if totem.consensus_ms < totem.token_ms:
        return page(conf, "consensus.below", entry.line, Change("totem.consensus"), **times)
    return page(conf, "consensus", entry.line, **times)


# ------------------------------------------------------------------------------------------------------------- network


def _one_link(conf: CorosyncConf) -> Advice | None:
    if len(conf.nodes) < 2 or len(conf.links) > 1:
        return None
    spare = int(conf.links[0] == 0)
    changes: tuple[Change, ...] = ()
    mend = "Only knet has more links."
    if conf.transport is Transport.KNET:
        own = (Change(f"nodelist.node.{place}.ring{spare}_addr", "ADDRESS") for place in range(len(conf.nodes)))
        changes = (*_links_listed(conf, spare), *_named(conf), *own)
        straight = "a cable straight between the two (a USB network adapter each will do), with addresses of its own"
        way = straight if len(conf.nodes) == 2 else "over another switch"
        mend = f"Give corosync a second one, {way}. {told(conf, changes)}"
    name = "one_link" if is_proxmox(conf) else "one_link.elsewhere"
    return page(conf, name, conf.nodes[0].line, *changes, mend=mend)


def _named(conf: CorosyncConf) -> tuple[Change, ...]:
    """With more than one link corosync finds itself in the list by its name."""
    nodes = enumerate(node for part in conf.tree.named("nodelist") for node in part.named("node"))
    return tuple(Change(f"nodelist.node.{place}.name", "NAME") for place, node in nodes if not node.get("name"))


def _links_listed(conf: CorosyncConf, *more: int) -> tuple[Change, ...]:
    """Interface sections that pvecm misses: if there is one, it wants one for each link (``PVE/Corosync.pm``)."""
    listed = [section for totem in conf.tree.named("totem") for section in totem.named("interface")]
    missing = {*conf.links, *more} - {
        section.integer("linknumber", section.integer("ringnumber")) for section in listed
    }
    if not listed or not is_proxmox(conf):
        return ()
    places = enumerate(sorted(missing), len(listed))
    return tuple(Change(f"totem.interface.{place}.linknumber", str(link)) for place, link in places)


def _without_interface(conf: CorosyncConf) -> Advice | None:
    missing = _links_listed(conf)
    return page(conf, "interface_missing", _line(conf, "version"), *missing) if missing else None


def _not_encrypted(conf: CorosyncConf) -> Advice | None:
    if conf.encrypted:
        return None
    keys = "secauth", "crypto_cipher", "crypto_hash", "transport"
    given = {key: entry.value for key in keys if (entry := conf.tree.effective("totem", key))}
    line = _line(conf, "crypto_cipher", "secauth", "transport")
    is_knet, digest = conf.transport is Transport.KNET, given.get("crypto_hash", "none")
    if is_knet and digest != "none":
        return page(conf, "encryption.signed", line, Change("totem.crypto_cipher", "aes256"), digest=digest)
    why = "." if is_knet else f": only knet can do that, not {conf.transport}."
    if given.get("secauth") == "on" and is_knet:
        why = ": crypto_cipher: none overrules secauth: on."
    elif given.get("secauth", "off") not in ("on", "off"):
        why = f": secauth: {given['secauth']} counts as off."
    key = "It needs a key, the same on every node: /etc/corosync/authkey (corosync-keygen)."
    in_the_way = ("crypto_cipher", "crypto_hash") if is_knet else ("crypto_cipher", "crypto_hash", "transport")
    gone = [key for key in in_the_way if key in given]
    changes = [*(Change(f"totem.{key}") for key in gone), Change("totem.secauth", "on"), *own_ids(conf)]
    name = "encryption.without_knet" if is_proxmox(conf) and not is_knet else "encryption"
    return page(conf, name, line, *changes, why=why, key="" if is_proxmox(conf) else key)


def own_ids(conf: CorosyncConf) -> tuple[Change, ...]:
    """Ids for the nodes that have none."""
    made = enumerate(conf.nodes)
    return tuple(Change(f"nodelist.node.{place}.nodeid", str(one.nodeid)) for place, one in made if one.nodeid_made)


def _misspelt(conf: CorosyncConf) -> Iterator[Advice]:
    """Unknown keys that are nearly a known one; those of rings are told elsewhere.

    What Proxmox VE's files do not have in the quorum section they do not need, under its right name either.
    """
    for path, section in _sections(conf):
        known = KEYS.get(re.sub(r"\.\d+", "", path), {})
        for entry in section.entries:
            if entry.key in known or entry.key.startswith("ring"):
                continue
            if close := get_close_matches(entry.key, known, 1, 0.8):
                change = Change(f"{path}.{close[0]}", entry.value, entry.key)
                is_needed = path != "quorum" or close[0] == "provider" or not is_proxmox(conf)
                if not (is_needed and is_accepted(conf, change)):
                    change = Change(f"{path}.{entry.key}")
                name = "misspelt.two_node" if change.key == "quorum.two_node" else "misspelt"
                yield page(conf, name, entry.line, change, key=entry.key)


def _sections(conf: CorosyncConf) -> Iterator[tuple[str, Section]]:
    """The sections in which a slip costs most, by their names in ``Change.key``."""
    for name in ("totem", "quorum", "nodelist"):
        inside: Counter[str] = Counter()
        for part in conf.tree.named(name):
            yield name, part
            for inner in part.sections:
                path = f"{name}.{inner.name}"
                yield f"{path}.{inside[path]}" if inner.name in ("node", "interface") else path, inner
                inside[path] += 1


def _no_nodes_shown(conf: CorosyncConf) -> Advice | None:
    """A piece of a file is judged, too; what it does not show may matter."""
    if not conf.nodes[0].name.startswith(SOME_NODE):
        return None
    return page(conf, "piece", count=len(conf.nodes))


RULES = (
    _no_nodes_shown,
    _watchdog,
    _token_is_not_the_timeout,
    _short_token,
    _fixed_consensus,
    _one_link,
    _without_interface,
    _not_encrypted,
)


def _line(conf: CorosyncConf, *keys: str) -> int:
    """Of the first of these totem keys that the file sets."""
    return next((entry.line for key in keys if (entry := conf.tree.effective("totem", key))), 0)


def _s(milliseconds: int) -> str:
    """Milliseconds as seconds, for people."""
    return f"{milliseconds / 1000:g} s"
