"""Tests that the disk race answers as `totemviz run` does, and says what it assumes."""

import json

import pytest
from msgspec.structs import replace

from tests.commands import run_totemviz
from tests.tiers import mark_all_but
from totemviz.activities.dials.cache import RunCache
from totemviz.activities.dials.chain import Chain
from totemviz.activities.dials.dial import find_dial
from totemviz.activities.dials.disks import is_fenced
from totemviz.activities.dials.experiment import DialExperiment
from totemviz.activities.dials.text import describe_disk
from totemviz.api.scenario_builder import ClusterOptions, build_scenario
from totemviz.formatting import format_duration

DIAL = find_dial("system-disk")
BACKUP = "disk_load node=3"
BORDERLINE_DISK = "40 fsyncs/s and 13 MB/s"
"""One more write in the scenario decides whether this disk gets its node fenced."""


def create_chain(disk: str) -> Chain:
    experiment = DialExperiment(DIAL, cache=RunCache())
    experiment.set_own_value(disk)
    return experiment.chain


@pytest.mark.parametrize("disk", [*DIAL.file.values, BORDERLINE_DISK])
def test_race_has_the_scenario_of_the_run_command(disk: str) -> None:
    scenario, _ = build_scenario(ClusterOptions(disk=(f"3={disk}",), fault=(BACKUP,)))
    assert replace(create_chain(disk).scenario, title="", idle_writes=False) == scenario  # HA replaces idle writes.


@pytest.mark.slow
@pytest.mark.parametrize("disk", mark_all_but(["sata-ssd"], [*DIAL.file.values, BORDERLINE_DISK], pytest.mark.nightly))
def test_race_has_the_result_of_the_run_command(disk: str) -> None:
    chain = create_chain(disk)
    while not chain.is_final:
        chain.advance()
    outcome = json.loads(run_totemviz("run", "--disk", f"3={disk}", "--fault", BACKUP, "--json").stdout)["outcome"]
    assert is_fenced(chain) == bool(outcome["verdict"]["fenced"])
    assert len(chain.runs) == outcome["verdict"]["runs"]
    hang_ns = chain.runs[0].longest_hang_ns
    assert bool(hang_ns) == ("pmxcfs_blocked" in outcome["states_s"])
    if hang_ns:
        assert format_duration(hang_ns) in outcome["summary"]
        assert format_duration(hang_ns) in describe_disk(chain)


@pytest.mark.parametrize(
    ("disk", "speed", "can_fence"), [("hdd-2.5", 90, False), ("sd-card", 15, True), ("usb-stick", 12, True)]
)
def test_note_of_the_lesson_has_the_assumptions_and_the_risk(disk: str, speed: int, can_fence: bool) -> None:
    note = describe_disk(create_chain(disk))
    assert all(fact in note for fact in ("ext4", f"{speed} MB/s", "write-ahead log"))
    assert ("fenced" in note) == ("other timing" in note) == can_fence


def test_note_quotes_the_hang_of_the_run_that_was_fenced() -> None:
    chain = create_chain("usb-stick")
    first, *_, fenced = chain.runs
    assert (first.outcome.fenced, fenced.outcome.fenced) == ((), ("pve3",))
    assert all(format_duration(run.longest_hang_ns) in describe_disk(chain) for run in (first, fenced))
