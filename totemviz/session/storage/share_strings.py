"""Share strings, which hold a scenario and its saved session in one line of text.

A share string is the compressed TOML with a checksum, encoded as URL-safe base64.
"""

import base64
import binascii
import re
import zlib

from totemviz.protocols.corosync.conf import CorosyncConf
from totemviz.session.storage.serialize import with_origin
from totemviz.sim.scenario import (
    SavedOrigin,
    Scenario,
    ScenarioError,
    resolve_scenario,
)
from totemviz.sim.scenario_files import dump_scenario, parse_scenario
from totemviz.sim.scenario_limits import MAX_SCENARIO_BYTES

SHARE_STRING_PREFIX = "totemviz1."
SHARE_URL_FRAGMENT = "#run="
"""The text that precedes a share string in a link to the web version."""

MAX_ARGUMENT_CHARS = 128 * 1024 - 1
"""The longest argument that Linux passes to a command (`MAX_ARG_STRLEN`)."""

SHARED_CONTENT_NOTE = "A shared or saved run includes all branches, even undone actions."

CHECKSUM_BYTES = 4
SHARE_STRING_LABEL = "shared scenario"


def encode_share_string(scenario: Scenario) -> str:
    """Encode a scenario, including any saved session, as one line of URL-safe text that starts with `totemviz1.`.

    `load_scenario_from_share_string` reverses this. For the errors, see `dump_scenario`.
    """
    anonymous = with_origin(scenario, SavedOrigin())  # An autosave has a path from the user's computer.
    text = dump_scenario(anonymous, is_shared=True).encode()
    payload = _compute_checksum(text) + zlib.compress(text, zlib.Z_BEST_COMPRESSION)
    return SHARE_STRING_PREFIX + base64.urlsafe_b64encode(payload).decode().rstrip("=")


def explain_opening(share_string: str) -> str:
    """Return a sentence that says how to open a share string."""
    if len(share_string) > MAX_ARGUMENT_CHARS:
        return "The string is too long for a command line. To open the run, save the string in a file, and open that."
    return "To open this run, use `totemviz run STRING` with this string:"


def _compute_checksum(content: bytes) -> bytes:
    return zlib.crc32(content).to_bytes(CHECKSUM_BYTES, "big")


def is_share_string(text: str) -> bool:
    """Return whether `text` is a share string (an encoded scenario) or a link that contains one.

    Only the prefix `totemviz1.` is checked, so the rest might be damaged.
    """
    return text.strip().startswith(SHARE_STRING_PREFIX) or SHARE_URL_FRAGMENT + SHARE_STRING_PREFIX in text


def resembles_share_string(text: str) -> bool:
    """Return whether `text` starts like a share string of any version, such as `totemviz2.` or `totemviz:`.

    The name of a TOML file doesn't count. Use this to choose an error message after `is_share_string` has failed.
    """
    return re.match(r"totemviz\d*[.:]", text.strip()) is not None and not text.strip().lower().endswith(".toml")


def load_scenario_from_share_string(text: str) -> tuple[Scenario, CorosyncConf]:
    """Decode a share string or link, and return the scenario and its corosync configuration.

    Raises:
        ScenarioError: The string is damaged, or the scenario is invalid.
    """
    _, _, body = "".join(text.split()).rpartition(SHARE_STRING_PREFIX)
    damaged = ScenarioError(
        f"{SHARE_STRING_LABEL}: The text is damaged or incomplete. Copy all of it, from {SHARE_STRING_PREFIX} onward."
    )
    try:
        padding = "=" * (-len(body) % 4)  # Base64 needs a multiple of four characters.
        payload = base64.b64decode(body + padding, altchars=b"-_", validate=True)
        decompressor = zlib.decompressobj()
        content = decompressor.decompress(payload[CHECKSUM_BYTES:], MAX_SCENARIO_BYTES)
    except binascii.Error, ValueError, zlib.error:
        raise damaged from None
    if not decompressor.eof or _compute_checksum(content) != payload[:CHECKSUM_BYTES]:
        raise damaged
    text = content.decode("utf-8", "replace")
    return resolve_scenario(parse_scenario(text, SHARE_STRING_LABEL, is_saved=True), SHARE_STRING_LABEL, text)
