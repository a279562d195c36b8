"""Compare what the views show with the simulated daemons. The exit code is 1 if there is a mismatch."""

from __future__ import annotations

import argparse
import gc
import re
import sys
import time
import traceback

from tests.oracle.runner import EventLimitError, Mismatch, find_mismatches, list_checks
from tests.oracle.runs import STANDARD_SEEDS, Run, list_runs, make_varied_run


def report(run: Run, mismatches: list[Mismatch]) -> None:
    """Print the run's actions, and the first occurrence of each kind of mismatch."""
    print(f"{run.name}: {'; '.join(map(str, run.actions))}".removesuffix(": "))
    kinds: dict[tuple[str, str], list[Mismatch]] = {}
    for mismatch in mismatches:
        kinds.setdefault((mismatch.check, re.sub(r"[\d.]+", "", mismatch.text)[:40]), []).append(mismatch)
    for first, *others in kinds.values():
        print(f"    {first}{f' (and {len(others)} more)' if others else ''}", flush=True)


def main(arguments: list[str]) -> int:
    parser = argparse.ArgumentParser(prog="python -m tests.oracle", description=__doc__)
    parser.add_argument("--first-seed", type=int, default=STANDARD_SEEDS.start, metavar="K", help="(default: 1)")
    parser.add_argument("--seeds", type=int, default=len(STANDARD_SEEDS), metavar="N", help="(default: 20)")
    parser.add_argument("--only", default="", metavar="REGEX", help="check only the runs whose name matches")
    parser.add_argument("--checks", default="", metavar="REGEX", help="use only the checks whose name matches")
    parser.add_argument("--varied", action="store_true", help="also vary the parameters, the writes, and the cluster")
    options = parser.parse_args(arguments)
    seeds = range(options.first_seed, options.first_seed + options.seeds)
    candidates = map(make_varied_run, seeds) if options.varied else list_runs(seeds)
    runs = [run for run in candidates if re.search(options.only, run.name, re.IGNORECASE)]
    if not runs:
        parser.error(f"no run matches {options.only!r}")
    checks = [check for check in list_checks() if re.search(options.checks, f"{check.__module__}.{check.__name__}")]
    if not checks:
        parser.error(f"no check matches {options.checks!r}")
    failed = 0
    for run in runs:
        mismatches: list[Mismatch] = []
        try:
            mismatches += find_mismatches(run, checks)
        except EventLimitError as error:
            print(f"{run.name}: {error}", flush=True)
        except Exception:  # Name the run, and continue with the others.
            mismatches.append(Mismatch("crash", 0, traceback.format_exc()))
        if mismatches:
            failed += 1
            report(run, mismatches)
    print(f"{failed} of {len(runs)} runs have a mismatch ({time.process_time():.0f} s of CPU time).")
    return 1 if failed else 0


if __name__ == "__main__":
    gc.set_threshold(200_000, 20, 100)  # The program and `tests/conftest.py` use the same thresholds.
    sys.exit(main(sys.argv[1:]))
