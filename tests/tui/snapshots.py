"""Helpers that compare pictures and screens with their snapshots."""

from collections.abc import Iterable

from syrupy.assertion import SnapshotAssertion
from syrupy.extensions.single_file import SingleFileSnapshotExtension, WriteMode

from tests.tui.harness import User


class TextSnapshot(SingleFileSnapshotExtension):
    """Stores each screen in its own text file."""

    file_extension = "txt"
    _write_mode = WriteMode.TEXT


def matches(user: User, snapshot: SnapshotAssertion, name: str) -> bool:
    return bool(f"{user.text}\n" == snapshot(name=name, extension_class=TextSnapshot))


async def assert_matches_at_sizes(
    user: User, snapshot: SnapshotAssertion, name: str, sizes: Iterable[tuple[int, int]]
) -> None:
    """Compare the screen with one snapshot for each size, so that the sizes share the run that led to it."""
    changed = []
    for width, height in sizes:
        await user.resize(width, height)
        if not matches(user, snapshot, f"{width}x{height}-{name}"):
            changed.append(user.text)
    assert not changed, "\n".join(changed)
