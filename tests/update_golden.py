"""Write everything anew that a program of ours has generated: ``python -m tests.update_golden``, or only some of it by name.

Then read the difference: a golden file that changed says what a user will see change.
"""

from __future__ import annotations

import os
import subprocess
import sys
from pathlib import Path

ROOT = Path(__file__).parents[1]
PYTEST = ["-m", "pytest", "-q", "-n", "auto"]
GENERATED = {
    "golden": ([*PYTEST, "-k", "golden or sentences or report", "tests"], None),
    "posts": (["-m", "tests.session.test_posts"], None),
    "stories": (["-m", "tests.diagnosis.incident.test_stories"], None),
    "screens": ([*PYTEST, "--snapshot-update", "tests/tui"], None),
    "pictures": (["-m", "tests.tui.pictures", "assets"], None),
    "states": (["-m", "tests.totem.diagram"], "assets/states.svg"),
    "ha": (["-m", "tests.ha.states"], "assets/ha-states.md"),
    "paper": (["-m", "totemviz.web.paper_differences"], "assets/paper.md"),
    "recipes": (["-m", "tests.interop.played"], "assets/recipes.md"),
    "fidelity": (["-m", "tests.sim.fidelity"], None),
    "shadowing": (["-m", "tests.conformance.table"], "assets/shadowing.md"),
}
"""Name → (arguments of Python, the file its output goes to). The last two take minutes."""


def main(names: list[str]) -> int:
    """Renew what is named, or all of it; the number of programs that failed."""
    if unknown := [name for name in names if name not in GENERATED]:
        print(f"there is no {unknown[0]}; use {', '.join(GENERATED)}", file=sys.stderr)
        return 2
    failed = 0
    for name in names or GENERATED:
        arguments, file = GENERATED[name]
        print(f"· {name}", file=sys.stderr)
        done = subprocess.run(
            [sys.executable, *arguments],
            cwd=ROOT,
            env=os.environ | {"UPDATE_GOLDEN": "1"},
            stdout=subprocess.PIPE if file else None,
            check=False,
        )
        if file and done.returncode == 0:
            (ROOT / file).write_bytes(done.stdout)
        failed += done.returncode != 0
    return failed


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
