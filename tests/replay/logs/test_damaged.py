"""Damaged logs: what is readable is used, or the file is refused in one line; and a run's own logs read back."""

from __future__ import annotations

from pathlib import Path
from random import Random

import pytest

from tests.diagnosis import explained
from tests.sim.runs import run_file
from totemviz.diagnosis.incident.report import report
from totemviz.diagnosis.report import as_text
from totemviz.errors import UserError
from totemviz.export.logfiles import write_logs
from totemviz.pmxcfs.context import EPOCH_S
from totemviz.replay.logs import read_logs
from totemviz.replay.logs.history import history
from totemviz.replay.logs.to_timeline import log_timeline
from totemviz.totem.effects import MembershipInstalled
from totemviz.trace.timeline import Timeline

STORIES = sorted((Path(__file__).parents[2] / "diagnosis" / "incident" / "stories").glob("*.log"))
NUMBERS = (b"", b"-1", b"9" * 20, b"x", b" ")


def damaged(random: Random, data: bytes) -> bytes:
    """Cut, mixed, doubled, with strange bytes and impossible numbers."""
    for _ in range(random.randint(1, 10)):
        start, end = sorted((random.randrange(len(data) + 1), random.randrange(len(data) + 1)))
        lines = data.split(b"\n")
        random.shuffle(lines)
        digit = str(random.randrange(10)).encode()
        data = random.choice(
            (
                data[:start] + data[min(end, start + 40) :],
                data[:start] + random.randbytes(5) + data[start:],
                data[:end] + data[start : start + 2000],
                data.replace(digit, random.choice(NUMBERS), random.randint(1, 9)),
                b"\n".join(lines),
            )
        )
    return data


def test_what_is_readable_of_a_damaged_log_is_used(tmp_path):
    path, used = tmp_path / "log", 0
    for seed in range(100):
        random = Random(seed)
        path.write_bytes(damaged(random, random.choice(STORIES).read_bytes()))
        try:
            account = explained(path)
        except UserError:
            continue
        assert list(as_text(report(account)))
        assert len(log_timeline(account.history))
        used += 1
    assert used > 66


def memberships(timeline: Timeline) -> list[object]:
    bodies = ((event.node, event.body) for event in timeline if isinstance(event.body, MembershipInstalled))
    return sorted((node, body.ring_id, body.members) for node, body in bodies)


@pytest.mark.parametrize("name", ["partition", "split-five", "kill-restart"])
def test_the_logs_of_a_run_have_its_memberships(tmp_path, name):
    run = run_file(name).timeline
    assert memberships(log_timeline(history(read_logs(write_logs(run, tmp_path, EPOCH_S))))) == memberships(run)
