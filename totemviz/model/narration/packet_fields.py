"""The fields of the Totem packets: their values as text, and their meanings, which are in `packet_fields.toml`."""

from collections.abc import Iterable
from pathlib import Path
from typing import NamedTuple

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


class FieldValue(NamedTuple):
    """The `text` of a value in one packet, and the documentation of its `field`."""

    text: str
    field: Field


def get_field(kind: str, name: str) -> Field:
    """Return the documentation of a field. `kind` is a type of packet, such as `orf_token`, or `ENTRY`.

    An unknown name raises `KeyError`.
    """
    return FIELDS.get(kind, {}).get(name) or FIELDS[COMMON][name]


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


def read_fields(state: ClusterState, data: bytes) -> dict[str, FieldValue]:
    """Return the fields of an encoded packet by label, with the most important first. An invalid packet has none.

    A label is the field's name. For an entry of the commit token, it also names the member, as in `B's aru`.
    """
    packet = decode_if_valid(data)
    if packet is None:
        return {}
    kind = wire.peek_type_name(data)
    texts = _read_own_fields(state, packet, data)
    fields = {name: FieldValue(text, get_field(kind, name)) for name, text in texts.items()}
    if isinstance(packet, wire.CommitToken):
        for nodeid, entry in zip(packet.addr, packet.entries, strict=True):
            for name, text in read_entry(entry).items():
                fields[f"{format_node(state, nodeid)}'s {name}"] = FieldValue(text, get_field(ENTRY, name))
    return fields


def _read_own_fields(state: ClusterState, packet: wire.TotemMessage, data: bytes) -> dict[str, str]:
    match packet:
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
            return {"addr": _format_set(state, packet.addr)}
        case wire.MergeDetect() | wire.HoldCancel():
            return {"ring_id": str(packet.ring_id)}


def _format_set(state: ClusterState, nodeids: Iterable[int]) -> str:
    return " ".join(format_node(state, nodeid) for nodeid in sorted(nodeids)) or EMPTY
