"""Computes the results that ship with the bundled dials: `python -m tests.lessons.dial_results`."""

from __future__ import annotations

import shutil

from totemviz.lessons.dials.cache import BUNDLED_DIR, encode_run, get_file_name
from totemviz.lessons.dials.dial import find_dial, list_dial_names
from totemviz.lessons.dials.experiment import Chain, DialExperiment, complete_chains
from totemviz.version import DIGEST_FILE, get_code_digest


def list_bundled_chains() -> list[Chain]:
    """Return the chains of all bundled dials, without any results."""
    return [chain for name in list_dial_names() for chain in DialExperiment(find_dial(name)).list_all_chains()]


def main() -> None:
    """Simulate every run, and then replace the old results."""
    digest = get_code_digest()
    chains = list_bundled_chains()
    total = sum(chain.run_count for chain in chains)
    for count, _ in enumerate(complete_chains(chains), start=1):
        print(f"\rSimulated {count} of {total} runs.", end="", flush=True)
    print()

    shutil.rmtree(BUNDLED_DIR, ignore_errors=True)
    BUNDLED_DIR.mkdir()
    for chain in chains:
        for repetition, run in enumerate(chain.runs):
            (BUNDLED_DIR / get_file_name(chain.list_inputs(repetition))).write_bytes(encode_run(run))
    (BUNDLED_DIR / DIGEST_FILE).write_text(digest, encoding="utf-8")


if __name__ == "__main__":
    main()
