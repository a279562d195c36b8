"""A Hatchling build hook that records the Git commit in each built package."""

import sys
from pathlib import Path
from tempfile import TemporaryDirectory

from hatchling.builders.hooks.plugin.interface import BuildHookInterface


class CommitStampHook(BuildHookInterface):
    """Adds a file with the current commit. Outside a Git checkout, the file from the source package is kept."""

    def initialize(self, version, build_data):
        """Add the file, unless this is an editable install."""
        sys.path.insert(0, self.root)
        from totemviz.version import COMMIT_FILE, read_commit  # noqa: PLC0415 - needs the path that was just added

        if version != "editable" and Path(self.root, ".git").exists() and (commit := read_commit()):
            self._stamp_dir = TemporaryDirectory()  # The directory exists for as long as the hook does.
            file = Path(self._stamp_dir.name, COMMIT_FILE)
            file.write_text(f"{commit}\n")
            build_data["force_include"][str(file)] = f"totemviz/{COMMIT_FILE}"
