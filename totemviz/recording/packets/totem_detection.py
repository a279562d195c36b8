"""Detection of Totem packets that have no knet header, including those of corosync 1 and 2."""

import re

from totemviz.recording.packets import knet

_TOTEM_HEADER = re.compile(
    rb"""
    (?:\x70\xc0|\xc0\x70)  # The magic number, in either byte order
    \x03                   # The version
    [\x00-\x05]            # The message type
    [\x00-\x02]            # The encapsulation
    """,
    re.VERBOSE,
)

_LEGACY_MESSAGE_HEADER = re.compile(rb"..(?:\x22\xff|\xff\x22)", re.DOTALL)
"""Two bytes, and then a byte order mark (`totemsrp.c: struct message_header`)."""

_LEGACY_CRYPTO_HEADER = re.compile(rb"(?:\xfe\xfe|\xff\xff|[\x00-\x07]{2})\x00\x00")
"""The four unencrypted bytes before each packet of corosync 2 (`totemcrypto.c: struct crypto_config_header`)."""

_LEGACY_CIPHER_NUMBERS = (b"\0", b"\1")
"""The last byte of an encrypted packet of corosync 1 (`totemudp.c: ucast_sendmsg`)."""


def is_bare_totem_message(payload: bytes) -> bool:
    """Return whether a UDP payload is a totemsrp message of corosync 3 without a knet header.

    The magic number alone isn't enough, because 1 in 32,768 encrypted datagrams starts with it.
    """
    return _TOTEM_HEADER.match(payload) is not None


def is_legacy_packet(payload: bytes) -> bool:
    """Return whether a UDP payload resembles a packet of corosync 1 or 2.

    One in 128 encrypted knet packets passes this check too, so the result is meaningful only if most packets pass.
    """
    if _LEGACY_MESSAGE_HEADER.match(payload):
        return True
    if _LEGACY_CRYPTO_HEADER.match(payload) and not knet.is_knet_packet(payload):
        return True
    return payload.endswith(_LEGACY_CIPHER_NUMBERS) and _looks_encrypted(payload)


def _looks_encrypted(payload: bytes) -> bool:
    """Return whether a payload has as many different byte values as random data is likely to have."""
    max_values = min(len(payload), 256)
    return len(set(payload)) > max_values // 2
