"""Runs a scenario and reports violated invariants: `python -m tests.invariants SCENARIO`."""

import sys
from pathlib import Path

import click

from tests.commands import run_as_main
from tests.invariants import check
from totemviz.cli.errors import EXIT_CHECK_FAILED
from totemviz.cli.options import parse_duration_option
from totemviz.cli.output import print_line
from totemviz.session.storage.serialize import extract_current_branch
from totemviz.sim.scenario_files import load_scenario
from totemviz.sim.world import World


@click.command()
@click.argument("scenario")
@click.option(
    "--for", "for_ns", callback=parse_duration_option, metavar="30s", help="Run so long; to its end if not given."
)
def check_scenario(scenario: str, for_ns: int | None) -> None:
    """Check the protocol invariants on a run of SCENARIO. Exit with code 1 if any is violated."""
    loaded, conf = load_scenario(Path(scenario))
    world = World(extract_current_branch(loaded), conf)
    world.run_until(int(loaded.stop_after) if for_ns is None else for_ns)
    violations = check(world.timeline, end_ns=world.now_ns)
    for violation in violations:
        print_line(str(violation))
    print_line(f"{len(violations)} of the invariants' sentences are false" if violations else "all invariants hold")
    sys.exit(EXIT_CHECK_FAILED if violations else 0)


if __name__ == "__main__":
    run_as_main(check_scenario)
