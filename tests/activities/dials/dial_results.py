"""Computes the results that ship with the bundled dials: `python -m tests.activities.dials.dial_results [DIAL...]`."""

import sys

import msgspec

from totemviz.activities.dials.cache import BUNDLED_DIR, encode_run, hash_inputs
from totemviz.activities.dials.dial import find_dial, list_dial_names
from totemviz.activities.dials.experiment import DialExperiment
from totemviz.session.runs.series import complete_due_runs


def update_results(name: str) -> None:
    """Simulate every run of a bundled dial, and then replace its file of results."""
    experiment = DialExperiment(find_dial(name))
    chains = experiment.list_all_chains()
    while waiting := experiment.list_waiting_chains():
        total = sum(chain.run_count for chain in chains)
        for _ in complete_due_runs(waiting):
            count = sum(len(chain.runs) for chain in chains)
            print(f"\r{name}: simulated {count} of {total} runs.", end="", flush=True)
    print()

    runs = {
        hash_inputs(chain.list_inputs(repetition)): encode_run(run)
        for chain in chains
        for repetition, run in enumerate(chain.runs)
    }
    (BUNDLED_DIR / f"{name}.runs").write_bytes(msgspec.msgpack.encode(runs))


if __name__ == "__main__":
    for dial_name in sys.argv[1:] or list_dial_names():
        update_results(dial_name)
