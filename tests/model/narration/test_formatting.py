"""Errors of simulated nodes are described with Linux numbers and messages on every host."""

import errno
import os
from random import Random

import pytest

from totemviz.model.narration.formatting import format_errno
from totemviz.sim.storage.disk import Disk
from totemviz.sim.storage.disk_profiles import DISK_PROFILES


@pytest.fixture(autouse=True)
def foreign_host(monkeypatch):
    """Imitate a host that numbers and describes errors differently, as macOS does."""
    monkeypatch.setattr(os, "strerror", lambda number: f"Unknown error: {number}")
    monkeypatch.setattr(errno, "errorcode", {57: "ENOTCONN", 103: "ENOPOLICY"})


@pytest.mark.parametrize(
    ("result", "text"),
    [
        (0, "ok"),
        (-103, "Software caused connection abort (ECONNABORTED)"),
        (-107, "Transport endpoint is not connected (ENOTCONN)"),
        (-999, "Unknown error 999 (999)"),
    ],
)
def test_system_call_results_use_linux_numbers(result, text):
    assert format_errno(result) == text


def test_a_full_disk_reports_the_linux_message():
    disk = Disk(next(iter(DISK_PROFILES.values())), Random(0))
    disk.full = True
    with pytest.raises(OSError, match=r"\[Errno 28\] No space left on device"):
        disk.write_file("ringid", b"1")
