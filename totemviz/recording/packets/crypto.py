"""Decryption of knet packets with the cluster's key, `/etc/corosync/authkey`.

A datagram consists of a salt, the knet packet encrypted with AES-CBC, and an HMAC over both (libknet: `crypto.c`,
`nsscrypto.c`). Both of libknet's crypto models produce the same bytes. The AES key is the start of the key file, and
the HMAC key is the entire file. A datagram doesn't identify its cipher, hash, or key, so each combination is tried
until the HMAC matches.

The key never leaves this module. No event, title, or message contains any part of it.
"""

import hmac
from collections.abc import Callable, Sequence
from functools import cached_property
from itertools import product
from pathlib import Path

from totemviz.errors import UserError
from totemviz.filetypes.detection import MAX_KEY_BYTES, MIN_KEY_BYTES
from totemviz.recording.packets.knet import HASH_SIZES, is_knet_packet

CIPHER_KEY_SIZES = {"aes256": 32, "aes192": 24, "aes128": 16, "none": 0}
"""The AES key size of each cipher, in bytes."""

_AES_BLOCK_SIZE = 16


def create_decryptor(key: bytes) -> Callable[[bytes], bytes]:
    """Return a function that decrypts successive datagrams as one AES-CBC stream.

    The browser build replaces this function with its own implementation.

    Args:
        key: The AES key, which is 16, 24, or 32 bytes long.

    Returns:
        A function that takes ciphertext in whole 16-byte blocks and returns the plaintext, including any padding.
    """
    from cryptography.hazmat.primitives.ciphers import Cipher, algorithms, modes  # noqa: PLC0415 - only needed with a key

    return Cipher(algorithms.AES(key), modes.CBC(bytes(_AES_BLOCK_SIZE))).decryptor().update


class _Cipher:
    """One combination of a key and a cipher."""

    def __init__(self, key: bytes, name: str) -> None:
        self._aes_key = key[: CIPHER_KEY_SIZES[name]]

    def decrypt(self, ciphertext: bytes) -> bytes:
        """Decrypt a verified packet, and strip the salt and the padding. Return empty bytes if it is invalid.

        The salt is the first block, and the last byte gives the length of the padding. In CBC mode, each block depends
        only on the previous one and the salt is discarded, so one cipher context can serve all datagrams.
        """
        if not self._aes_key:
            return ciphertext
        if not ciphertext or len(ciphertext) % _AES_BLOCK_SIZE:
            return b""
        plaintext = self._decryptor(ciphertext)
        padding_size = plaintext[-1]
        return plaintext[_AES_BLOCK_SIZE:-padding_size]

    @cached_property
    def _decryptor(self) -> Callable[[bytes], bytes]:
        return create_decryptor(self._aes_key)


class _CipherSuite:
    """One combination of a key and a hash, with all ciphers."""

    def __init__(self, key: bytes, digest: str) -> None:
        self._key = key
        self._digest = digest
        self._signature_size = HASH_SIZES[digest]
        self._ciphers = [_Cipher(key, name) for name in CIPHER_KEY_SIZES]

    def verify_and_decrypt(self, datagram: bytes) -> bytes | None:
        """Return the knet packet in a datagram, or None if the datagram doesn't match this suite."""
        signed = datagram[: -self._signature_size]
        # Unrelated traffic is tried with every suite, and most of it can be ruled out without an HMAC.
        is_plausible = len(signed) % _AES_BLOCK_SIZE == 0 or is_knet_packet(signed)
        if not is_plausible or hmac.digest(self._key, signed, self._digest) != datagram[-self._signature_size :]:
            return None
        for index, cipher in enumerate(self._ciphers):
            if is_knet_packet(packet := cipher.decrypt(signed)):
                if index > 0:  # The next datagram probably uses the same cipher.
                    self._ciphers.insert(0, self._ciphers.pop(index))
                return packet
        return None


class Keyring:
    """The keys that decrypt a cluster's traffic. There are several if the key was changed.

    Args:
        keys: The contents of each authkey file. To read the files, use `load`.
    """

    def __init__(self, keys: Sequence[bytes]) -> None:
        self._suites = [_CipherSuite(key[:MAX_KEY_BYTES], digest) for digest, key in product(HASH_SIZES, keys)]

    @classmethod
    def load(cls, paths: Sequence[Path | str]) -> Keyring:
        """Read corosync key files.

        Raises:
            UserError: A file isn't a corosync key.
            OSError: A file can't be read.
        """
        keys = []
        for path in paths:
            with open(path, "rb") as file:
                key = file.read(MAX_KEY_BYTES)
            is_pem_file = key.startswith(b"-----BEGIN")  # Proxmox VE also has a PEM file named authkey.
            if is_pem_file or len(key) < MIN_KEY_BYTES:
                raise UserError(f"{path}: This isn't a corosync key. Copy /etc/corosync/authkey from a cluster node.")
            keys.append(key)
        return cls(keys)

    def decrypt(self, datagram: bytes) -> bytes | None:
        """Verify and decrypt the payload of a UDP datagram.

        Returns:
            The plaintext knet packet, or None if no key matches. If `datagram` has no valid HMAC but already is a
            plaintext knet packet, `datagram` itself is returned.
        """
        for index, suite in enumerate(self._suites):
            if (packet := suite.verify_and_decrypt(datagram)) is not None:
                if index > 0:  # The next datagram probably uses the same suite.
                    self._suites.insert(0, self._suites.pop(index))
                return packet
        return datagram if is_knet_packet(datagram) else None
