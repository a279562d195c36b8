"""The fields of the Totem packets: their values as text, and their meanings, which are in `packet_fields.toml`."""

import re
from collections.abc import Iterable
from functools import cache
from pathlib import Path

import msgspec

from totemviz.events.multicast_dissector import decode_if_valid
from totemviz.model.narration.formatting import format_aru, format_node, format_seqs
from totemviz.model.narration.message_text import label_message
from totemviz.model.state.cluster import ClusterState
from totemviz.protocols.totem import effects as totem
from totemviz.protocols.totem import wire

EMPTY = "–"
"""The text of an empty list, a node ID of 0, or an entry that hasn't been filled in."""

COMMON = "common"
ENTRY = "memb"
TABLE_TITLES = {
    "orf_token": "Token",
    "mcast": "Message",
    "memb_join": "Join message",
    "memb_commit_token": "Commit token",
    ENTRY: "Entry in the commit token",
    COMMON: "Several types of packets",
}

_ENTRY_PREFIX = re.compile(r"^(memb\[\d+\]\.|.*'s )")
_SUFFIX = re.compile(r"[.\[].*")


class Field(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """The documentation of one field. The attributes are described in `packet_fields.toml`."""

    meaning: str
    definition: str = ""
    term: str = ""

    @property
    def explanation(self) -> str:
        """The definition, or else the meaning as a sentence."""
        return self.definition or f"{self.meaning[0].upper()}{self.meaning[1:]}."


FIELDS = msgspec.toml.decode(Path(__file__).with_suffix(".toml").read_bytes(), type=dict[str, dict[str, Field]])
"""The fields by name, for each key of `TABLE_TITLES`."""


@cache
def get_field(kind: str, name: str) -> Field:
    """Return the documentation of a field in a type of packet, such as `orf_token`.

    The name can refer to a part of a field, as in `rtr[0].seq`, or to an entry of the commit token, as in `memb[1].aru`
    or `B's aru`. An unknown name raises `KeyError`.
    """
    name, is_in_entry = _ENTRY_PREFIX.subn("", name)
    fields = FIELDS[COMMON] | FIELDS.get(ENTRY if is_in_entry else kind, {})
    return fields[_SUFFIX.sub("", name)]


def get_meaning(kind: str, name: str) -> str:
    """Return the short meaning of a field. See `get_field`."""
    return get_field(kind, name).meaning


def read_token(state: ClusterState, token: wire.Token | totem.TokenReceived | totem.TokenPassed) -> dict[str, str]:
    """Return the fields of a token, which is a packet or the report of a stage. Only a packet has `retrans_flg`."""
    rtr = [seq for _, seq in token.rtr] if isinstance(token, wire.Token) else token.rtr
    fields = {
        "seq": str(token.seq),
        "aru": format_aru(token.aru),
        "rtr": format_seqs(sorted(rtr)) if rtr else EMPTY,
        "aru_addr": format_node(state, token.aru_addr) if token.aru_addr else EMPTY,
        "fcc": str(token.fcc),
        "backlog": str(token.backlog),
        "token_seq": str(token.token_seq),
    }
    if isinstance(token, wire.Token):
        fields["retrans_flg"] = str(token.retrans_flg)
    return fields


def read_entry(entry: wire.CommitEntry) -> dict[str, str]:
    """Return the fields of a member's entry in the commit token. They are `EMPTY` until the member fills them in."""
    return {name: EMPTY if entry == wire.EMPTY_ENTRY else str(getattr(entry, name)) for name in FIELDS[ENTRY]}


def read_fields(state: ClusterState, data: bytes) -> dict[str, str]:
    """Return the fields of an encoded packet by name, with the most important first. An invalid packet has none."""
    match packet := decode_if_valid(data):
        case wire.Token():
            return read_token(state, packet)
        case wire.Mcast():
            old = decode_if_valid(packet.payload) if packet.encapsulated == wire.ENCAPSULATED else None
            label = label_message(state, state.deliveries.read_packet(data))[0]
            return {
                "seq": str(packet.seq),
                "payload": f"old {old.seq}: {label}" if isinstance(old, wire.Mcast) else label,
                "system_from": format_node(state, packet.system_from),
                "encapsulated": str(packet.encapsulated),
                "ring_id": str(packet.ring_id),
            }
        case wire.Join():
            return {"proc": _format_set(state, packet.proc), "failed": _format_set(state, packet.failed)}
        case wire.CommitToken():
            fields = {"addr": _format_set(state, packet.addr)}
            for nodeid, entry in zip(packet.addr, packet.entries, strict=True):
                owner = format_node(state, nodeid)
                fields |= {f"{owner}'s {name}": text for name, text in read_entry(entry).items()}
            return fields
        case wire.MergeDetect() | wire.HoldCancel():
            return {"ring_id": str(packet.ring_id)}
    return {}


def _format_set(state: ClusterState, nodeids: Iterable[int]) -> str:
    return " ".join(format_node(state, nodeid) for nodeid in sorted(nodeids)) or EMPTY
