"""What knet encrypted, opened with the cluster's key (``/etc/corosync/authkey``).

A datagram is a salt, the knet packet in AES-CBC, and an HMAC over both (libknet: ``crypto.c``, ``nsscrypto.c``); both
models of libknet make the same bytes. The AES key is the beginning of the file, the HMAC key is all of it. Nothing in a
datagram tells cipher, hash or key: the HMAC is the proof. The key stays here: no event, title or message has any of it.
"""

from __future__ import annotations

import hashlib
from collections.abc import Callable, Sequence
from functools import cached_property
from itertools import product
from pathlib import Path

from totemviz.errors import UserError
from totemviz.fileio.filetypes import KEY_MAX, KEY_MIN
from totemviz.replay.capture.knet import HASH_SIZES, is_knet

CIPHERS = {"aes256": 32, "aes192": 24, "aes128": 16, "none": 0}
"""Bytes of the file that are the AES key."""

_BLOCK = 16


def decryptor(key: bytes) -> Callable[[bytes], bytes]:
    """Decrypts AES in CBC mode, datagram after datagram, as if they were one. A page puts its own in this place."""
    from cryptography.hazmat.primitives.ciphers import Cipher, algorithms, modes  # noqa: PLC0415 - only with a key

    return Cipher(algorithms.AES(key), modes.CBC(bytes(_BLOCK))).decryptor().update


class _Way:
    """One key with one hash and one cipher."""

    def __init__(self, key: bytes, digest: str, cipher: str) -> None:
        self._key, self._cipher, self.encrypts = key, cipher, CIPHERS[cipher] > 0
        self._hash, self._signature_size = getattr(hashlib, digest), HASH_SIZES[digest]
        room = self._hash().block_size
        secret = (key if len(key) <= room else self._hash(key).digest()).ljust(room, b"\0")
        self._inner, self._outer = (bytes(byte ^ pad for byte in secret) for pad in (0x36, 0x5C))

    def open(self, datagram: bytes) -> bytes | None:
        """The knet packet, None if it is not signed and encrypted in this way.

        The HMAC is made by hand: one of the library's takes longer than all else here.
        """
        signed = datagram[: -self._signature_size]
        signature = self._hash(self._outer + self._hash(self._inner + signed).digest()).digest()
        if signature != datagram[-self._signature_size :]:
            return None
        packet = self.decrypted(datagram) if self.encrypts else signed
        return packet if is_knet(packet) else None

    def decrypted(self, datagram: bytes) -> bytes:
        """What is behind the salt, which is the first block, without its padding, whose last byte is its size.

        Each block needs the one before, and the salt needs none: so one context serves all datagrams.
        """
        if (len(datagram) - self._signature_size) % _BLOCK:
            return b""
        plain = self._decryptor(datagram[: -self._signature_size])
        return plain[_BLOCK : -plain[-1]] if plain else b""

    @cached_property
    def _decryptor(self) -> Callable[[bytes], bytes]:
        return decryptor(self._key[: CIPHERS[self._cipher]])


class Keys:
    """What opens encrypted traffic: one key, or several if it was changed."""

    def __init__(self, keys: Sequence[bytes]) -> None:
        self._fits = False
        self._ways = [_Way(key[:KEY_MAX], *way) for way in product(HASH_SIZES, CIPHERS) for key in keys]

    @classmethod
    def load(cls, paths: Sequence[Path | str]) -> Keys:
        """Read key files. Raises UserError if one cannot be a key of corosync, OSError if it cannot be read."""
        keys = []
        for path in paths:
            with open(path, "rb") as file:
                key = file.read(KEY_MAX)
            if key.startswith(b"-----BEGIN") or len(key) < KEY_MIN:
                raise UserError(f"{path}: not corosync's key; copy /etc/corosync/authkey of a node")
            keys.append(key)
        return cls(keys)

    def open(self, datagram: bytes) -> bytes | None:
        """The knet packet in a datagram, or the datagram itself if it is in the clear; None if no key fits."""
        for place, way in enumerate(self._ways):
            if (packet := way.open(datagram)) is not None:
                self._ways.insert(0, self._ways.pop(place))  # the next one is most likely signed so, too
                self._fits = way.encrypts
                return packet
        return datagram if is_knet(datagram) else None

    def look(self, datagram: bytes) -> bytes | None:
        """As ``open``, in half the time: that a key fits shows, too, as no other makes a packet of it.

        But damage does not show: ``open`` it before something new is believed.
        """
        if self._fits and is_knet(packet := self._ways[0].decrypted(datagram)):
            return packet
        return self.open(datagram)
