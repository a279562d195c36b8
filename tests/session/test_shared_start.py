"""A trial that continues a shared start has the same events and outcome as one that begins at time 0."""

import multiprocessing

import pytest

from totemviz.errors import SimulationLimitError
from totemviz.jobs import run_job
from totemviz.session.runs import shared_start
from totemviz.session.runs.outcome import measure_outcome
from totemviz.session.runs.trials import Trial, _find_start, run_trial, run_trial_job, run_trials

pytestmark = pytest.mark.needs("linux")


def write_scenario(fault, at="3s", stop_after="6s", title=""):
    return f"""
        title = "{title}"
        stop_after = "{stop_after}"
        ha = {{ nodes = [1, 2, 3] }}
        interventions = [{{ at = "{at}", {fault} }}]
    """


POWER_LOSS = 'action = "power_loss", node = 3'
STALL = 'action = "stall_disk", node = 2, duration = "2s"'


def read_run(session):
    return list(session.timeline), measure_outcome(session), session.to_scenario()


@pytest.fixture(autouse=True)
def forget_earlier_starts():
    shared_start._simulate_start.cache_clear()
    yield
    shared_start._simulate_start.cache_clear()


def count_starts():
    return shared_start._simulate_start.cache_info().misses


def test_trials_with_other_faults_titles_and_timing_share_one_start():
    trials = [
        Trial(write_scenario(POWER_LOSS, title="One"), 0, read_run),
        Trial(write_scenario(STALL, stop_after="7s", title="Two"), 2, read_run),
        Trial(write_scenario(POWER_LOSS), 2, read_run),
    ]
    for trial in trials:
        assert run_trial(trial) == run_job(run_trial_job(trial))
    assert count_starts() == 1


@pytest.mark.parametrize(
    ("scenario_text", "repetition", "start_count"),
    [
        pytest.param(write_scenario(POWER_LOSS, at="0s"), 0, 0, id="fault at the start"),
        pytest.param(write_scenario(POWER_LOSS, stop_after="2s"), 0, 1, id="stop before the fault"),
        pytest.param(write_scenario(POWER_LOSS), 13, 1, id="another seed"),
    ],
)
def test_start_ends_in_time_and_has_the_seed_of_the_trial(scenario_text, repetition, start_count):
    trial = Trial(scenario_text, repetition, read_run)
    assert run_trial(trial) == run_job(run_trial_job(trial))
    assert count_starts() == start_count


def list_outcomes():
    return list(run_trials([Trial(write_scenario(POWER_LOSS), number, measure_outcome) for number in range(2)]))


def test_trials_also_run_in_a_worker_that_cannot_have_children():
    with multiprocessing.get_context("fork").Pool(1) as pool:
        assert pool.apply(list_outcomes) == list_outcomes()


def test_run_that_is_too_long_is_reported():
    with pytest.raises(SimulationLimitError, match="100 events"):
        run_trial(Trial(write_scenario(POWER_LOSS), 0, read_run, max_events=100))


def test_busy_start_ends_early(monkeypatch):
    monkeypatch.setattr(shared_start, "MAX_START_EVENTS", 2000)
    trial = Trial(write_scenario(POWER_LOSS), 0, read_run)
    assert run_trial(trial) == run_job(run_trial_job(trial))
    assert 2000 <= _find_start(trial).world.event_count < 3000


def read_run_and_storage(session):
    return list(session.timeline), session.timeline._file.name is not None


def test_only_the_forks_move_their_events_to_a_file(monkeypatch):
    monkeypatch.setattr("totemviz.events.timeline._EVENTS_PER_BLOCK", 256)
    monkeypatch.setattr("totemviz.events.timeline._MAX_CACHED_BLOCKS", 2)
    monkeypatch.setattr("totemviz.events.timeline.MAX_BLOCK_BYTES_IN_MEMORY", 1000)
    monkeypatch.setattr("totemviz.session.runs.trials.MIB", 1000)
    for fault in POWER_LOSS, STALL:
        trial = Trial(write_scenario(fault), 0, read_run_and_storage)
        expected_events, _ = run_job(run_trial_job(trial))
        assert run_trial(trial) == (expected_events, True)
