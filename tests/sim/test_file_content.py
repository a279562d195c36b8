"""Tests that a simulated file behaves like a byte array, and that hosts share its pages."""

from hypothesis import given
from hypothesis import strategies as st

from tests.sim.runs import run_cluster
from totemviz.sim.interventions import WriteFile
from totemviz.sim.storage.file_content import FileContent
from totemviz.units import SECOND, Duration

OFFSETS = st.integers(0, 40)


@given(st.lists(st.tuples(OFFSETS, st.none() | st.binary(max_size=12), OFFSETS, OFFSETS)))
def test_file_behaves_like_a_byte_array(steps: list[tuple[int, bytes | None, int, int]]) -> None:
    content = FileContent(b"start")
    expected = bytearray(b"start")
    for offset, data, read_offset, read_length in steps:
        copy = content.copy()
        before = bytes(expected)
        expected.extend(bytes(max(0, offset - len(expected))))
        if data is None:
            content.truncate(offset)
            del expected[offset:]
        else:
            content.write(offset, data)
            expected[offset : offset + len(data)] = data
        assert (bytes(content), len(content), bytes(copy)) == (expected, len(expected), before)
        assert content.read(read_offset, read_length) == expected[read_offset : read_offset + read_length]


def test_hosts_share_the_pages_of_their_write_ahead_logs() -> None:
    hosts = run_cluster(3, WriteFile(at=Duration(2 * SECOND), node=1)).hosts.values()
    files = [content for host in hosts for name, content in host.disk._vfs.files.items() if name.endswith("-wal")]
    pages = [piece for content in files for piece in content._pieces if len(piece) == 4096]
    assert len({id(page) for page in pages}) == len(set(pages)) < len(pages) / 2
