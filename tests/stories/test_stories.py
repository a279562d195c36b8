"""Runs every story."""

from pathlib import Path

import pytest

from tests.stories.runner import check_story

DIRECTORY = Path(__file__).parent
QUICK_PATTERNS = (
    "protocol/*",
    "recordings/*",
    "demos/[3568]-*",
    "clusters/qdevice-keeps-quorum.txt",
    "clusters/qdevice-partition.txt",
    "clusters/two-nodes.txt",
    "faults/add-node.txt",
    "faults/edit-conf.txt",
    "faults/ha-manager.txt",
    "faults/heavy-loss.txt",
    "faults/reboot.txt",
    "faults/repair-guests.txt",
    "faults/shutdown-without-quorum.txt",
    "faults/switch-off-while-disarmed.txt",
    "faults/zfs-full-disk.txt",
    "pairs/expected-votes-during-rejoin.txt",
    "pairs/hung-disk-and-restart.txt",
    "pairs/qnetd-and-node-off.txt",
    "pairs/qnetd-off-and-countdown.txt",
)
"""The stories in the quick tier, which cover the most for their CPU time. CI runs all stories."""


def list_stories():
    for path in sorted(DIRECTORY.glob("*/*.txt")):
        is_quick = any(map(path.match, QUICK_PATTERNS))
        yield pytest.param(path, id=f"{path.parent.name}/{path.stem}", marks=[] if is_quick else [pytest.mark.slow])


@pytest.mark.parametrize("path", list(list_stories()))
def test_story(path: Path, update_snapshots: bool) -> None:
    if problems := check_story(path, update=update_snapshots):
        pytest.fail("\n".join(problems), pytrace=False)
