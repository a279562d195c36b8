"""Helpers that compare pictures and screens with their snapshots."""

from syrupy.assertion import SnapshotAssertion
from syrupy.extensions.single_file import SingleFileSnapshotExtension, WriteMode

from tests.tui.harness import User


class TextSnapshot(SingleFileSnapshotExtension):
    """Stores each screen in its own text file."""

    file_extension = "txt"
    _write_mode = WriteMode.TEXT


def matches(user: User, snapshot: SnapshotAssertion, name: str) -> bool:
    return bool(f"{user.text}\n" == snapshot(name=name, extension_class=TextSnapshot))
