"""The file that a saved run belongs to, which saving can overwrite without asking."""

import hashlib
import os
from pathlib import Path
from typing import NamedTuple

from totemviz.fileio.input_streams import decode_text
from totemviz.sim.scenario_limits import MAX_SCENARIO_BYTES


class Document(NamedTuple):
    """The absolute `path` of a saved run, and the `digest` of its text when totemviz last read or wrote it.

    The text is as `decode_text` returns it, so line ends and a byte order mark make no difference.
    """

    path: str
    digest: str

    @classmethod
    def from_text(cls, path: Path, text: str) -> Document:
        return cls(os.path.abspath(path), hashlib.sha256(text.encode()).hexdigest())

    @property
    def is_safe_to_overwrite(self) -> bool:
        """Whether the file is missing or unchanged. An editor or another instance of totemviz might have changed it."""
        if not os.path.isfile(self.path):
            return not os.path.lexists(self.path)
        try:
            with open(self.path, "rb") as file:
                text = decode_text(file.read(MAX_SCENARIO_BYTES + 1))
        except OSError:
            return False
        return self.from_text(Path(self.path), text).digest == self.digest
