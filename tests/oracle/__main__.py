"""Compare what the views show with the simulated daemons. The exit code is 1 if there is a mismatch."""

import argparse
import gc
import re
import sys
import time

from tests.oracle.runs import ALL_CHECKS, find_mismatches, list_runs, make_random_run

MAX_PRINTED = 3


def main(arguments: list[str]) -> int:
    parser = argparse.ArgumentParser(prog="python -m tests.oracle", description=__doc__)
    parser.add_argument("--first-seed", type=int, default=1, metavar="K", help="(default: 1)")
    parser.add_argument("--seeds", type=int, default=20, metavar="N", help="(default: 20)")
    parser.add_argument("--only", default="", metavar="REGEX", help="check only the runs whose name matches")
    parser.add_argument("--checks", default="", metavar="REGEX", help="use only the checks whose name matches")
    parser.add_argument("--varied", action="store_true", help="also add writes, and use clusters without HA")
    options = parser.parse_args(arguments)

    seeds = range(options.first_seed, options.first_seed + options.seeds)
    candidates = (make_random_run(seed, is_varied=True) for seed in seeds) if options.varied else list_runs(seeds)
    runs = [run for run in candidates if re.search(options.only, run.name, re.IGNORECASE)]
    if not runs:
        parser.error(f"no run matches {options.only!r}")
    checks = [check for check in ALL_CHECKS if re.search(options.checks, check.__name__)]
    if not checks:
        parser.error(f"no check matches {options.checks!r}")

    failed = 0
    for run in runs:
        if mismatches := list(find_mismatches(run, checks)):
            failed += 1
            cluster = f"{run.options.nodes} nodes, {run.options.host_model or 'measured'}"
            print(f"{run.name} ({cluster}): {'; '.join(run.options.fault)}")
            for mismatch in mismatches[:MAX_PRINTED]:
                print(f"    {mismatch}", flush=True)
    print(f"{failed} of {len(runs)} runs have a mismatch ({time.process_time():.0f} s of CPU time).")
    return 1 if failed else 0


if __name__ == "__main__":
    gc.set_threshold(200_000, 20, 100)  # The program and `tests/conftest.py` use the same thresholds.
    sys.exit(main(sys.argv[1:]))
