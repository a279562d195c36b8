"""The file that a saved run belongs to, which saving can overwrite without asking."""

import hashlib
import os
from pathlib import Path
from typing import NamedTuple


class Document(NamedTuple):
    """The absolute `path` of a saved run, and the `digest` of its content when totemviz last read or wrote it."""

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
                return hashlib.file_digest(file, "sha256").hexdigest() == self.digest
        except OSError:
            return False
