"""Tests for corrupt logs."""

from random import Random

import pytest

from tests.explain.reading import CASES, SAMPLE_LOGS, open_logs
from totemviz.errors import UserError
from totemviz.report.renderers import render_text
from totemviz.session.storage.input_loading import open_session

LOGS = sorted([*SAMPLE_LOGS.glob("*.log"), *CASES.iterdir()])
INVALID_NUMBERS = (b"", b"-1", b"9" * 20, b"x", b" ")


def corrupt(random: Random, data: bytes) -> bytes:
    """Randomly delete, shuffle, and duplicate parts of a log, and insert invalid bytes and numbers."""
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
                data.replace(digit, random.choice(INVALID_NUMBERS), random.randint(1, 9)),
                b"\n".join(lines),
            )
        )
    return data


@pytest.mark.slow
def test_corrupt_log_is_analyzed_or_rejected_cleanly(exhaustive):
    seed_count = 4 if exhaustive else 1
    used = 0
    for path in LOGS:
        for seed in range(seed_count):
            try:
                session = open_session(open_logs(corrupt(Random(f"{path.name} {seed}"), path.read_bytes())))
            except UserError:
                continue
            assert list(render_text(session.build_report()))
            session.cursor.move_to(len(session.timeline) - 1)
            used += 1
    assert used > seed_count * len(LOGS) / 2
