"""Tests that simulated nodes and guests behave as in the recordings of a real HA cluster."""

import pytest

from tests.ha import recorded
from tests.sim.fidelity import TABLE_PATH


@pytest.mark.parametrize("name", ["g-start-fails", "h-switch-off", "hang-1", "l-clock-set-back"])
def test_simulation_matches_recording(name):
    """The published table also covers the remaining recordings, with the same comparison."""
    recording = recorded.load_recording(recorded.RECORDINGS_DIRECTORY / name)
    rows = [*recorded.compare_outcomes(recording.outcome, recorded.extract_outcome(recorded.simulate(recording)))]
    assert not [row for row in rows if row.differs]
    assert set(recorded.format_table_rows(name, rows)) <= set(TABLE_PATH.read_text(encoding="utf-8").splitlines())


@pytest.mark.slow
def test_skipping_futile_lock_attempts_does_not_change_failover():
    """Failed lock attempts by standby CRMs make up two thirds of all messages."""
    recording = recorded.load_recording(recorded.RECORDINGS_DIRECTORY / "c-master-power-cut")
    without_attempts, with_attempts = (
        recorded.simulate(recording._replace(until_s=130), all_lock_attempts=all_attempts)
        for all_attempts in (False, True)
    )
    assert with_attempts.token_hops > 2 * without_attempts.token_hops
    masters = [
        [(event.node, event.time_ns / 1e9) for event in world.timeline if getattr(event.body, "new", "") == "master"]
        for world in (without_attempts, with_attempts)
    ]
    assert [node for node, _ in masters[0]] == [node for node, _ in masters[1]]
    assert masters[0][-1][1] == pytest.approx(masters[1][-1][1], abs=1), "standby CRMs try the lock every second"
