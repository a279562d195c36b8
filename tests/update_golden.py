"""Regenerates stories, snapshots, and generated assets: `python -m tests.update_golden [NAME...]`.

Review the diff afterward, because a changed golden file means a change that users will see.
"""

import subprocess
import sys

from tests.paths import ROOT

# syrupy deletes unused snapshots reliably only in a single process.
UPDATE = ["-m", "pytest", "-m", "golden", "--snapshot-update"]
GENERATORS = {
    "stories": ([*UPDATE, "-n", "auto", "tests/stories"], None),
    "dials": (["-m", "tests.activities.dials.dial_results"], None),
    "survival": (["-m", "tests.activities.stall.survival_results"], "totemviz/activities/stall/pictures/survival.toml"),
    "talk": (["-m", "tests.examples.talk_script"], None),
    "screens": ([*UPDATE, "tests/tui", "tests/views"], None),
    "golden": ([*UPDATE, "--ignore", "tests/stories", "--ignore", "tests/tui", "--ignore", "tests/views"], None),
    "pictures": (["-m", "tests.manual.pictures"], None),
    "states": (["-m", "tests.protocols.totem.diagram", "assets/docs/images/membership-states.svg"], None),
    "ha": (["-m", "tests.ha.states"], "assets/docs/reference/ha-states.md"),
    "paper": (["-m", "tests.manual.paper_page"], "assets/docs/accuracy/totem-paper.md"),
    "manual": (["-m", "tests.manual.reference"], None),
    "timing": (["-m", "tests.sim.fidelity"], None),
    "real-and-simulated": (["-m", "tests.sim.real_and_simulated"], None),
    "packet-loss": (["-m", "tests.sim.packet_loss"], None),
    "conformance": (["-m", "tests.conformance.table"], "assets/docs/accuracy/conformance.md"),
}
"""The Python arguments and the output file (or None) of each generator. Some of them take minutes."""


def main(names: list[str]) -> int:
    """Run the named generators, or all of them, and return the number that failed."""
    if unknown := [name for name in names if name not in GENERATORS]:
        print(f"there is no {unknown[0]}; use {', '.join(GENERATORS)}", file=sys.stderr)
        return 2
    failed = []
    for name in names or GENERATORS:
        arguments, file = GENERATORS[name]
        print(f"· {name}", file=sys.stderr)
        result = subprocess.run(
            [sys.executable, *arguments],
            cwd=ROOT,
            stdout=subprocess.PIPE if file else None,
            check=False,
        )
        if file and result.returncode == 0:
            (ROOT / file).write_bytes(result.stdout)
        if result.returncode != 0:
            failed.append(name)
    if failed:
        print(f"These generators failed: {' '.join(failed)}", file=sys.stderr)
    return len(failed)


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
