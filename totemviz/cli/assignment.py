"""`totemviz assignment`: hands out the assignments of a course, and checks the answers."""

from pathlib import Path
from typing import TYPE_CHECKING

import click

from totemviz.cli.errors import EXIT_CHECK_FAILED
from totemviz.cli.output import print_line, print_lines, show_fraction_bar
from totemviz.errors import UserError

if TYPE_CHECKING:
    from totemviz.activities.assignments import Assignment


@click.command()
@click.argument("name", metavar="[NAME | FILE.toml]", required=False)
@click.argument("answer", required=False, type=click.Path(path_type=Path))
@click.option("--solution", is_flag=True, help="Print a solution with its explanation.")
def assignment(name: str | None, answer: Path | None, solution: bool) -> int:
    """List the assignments, print one, or check an answer.

    With only a name, this command prints the task as a scenario file for you to complete. With the path of your file
    as ANSWER, it simulates that file. The exit code is 0 if the run meets all requirements, and 1 if it doesn't.
    """
    from totemviz.activities.assignments import find_assignment_path, format_handout, get_solution_path, load_assignment
    from totemviz.filetypes.small_text import read_small_text

    if solution and (name is None or answer is not None):
        raise UserError("--solution needs the name of an assignment, and no answer file.")
    if name is None:
        _print_assignment_list()
        return 0
    path = find_assignment_path(name)
    selected = load_assignment(path)
    if answer is not None:
        return _check_answer(selected, answer)
    text = read_small_text(get_solution_path(path)) if solution else format_handout(selected)
    print_lines(text.splitlines())
    return 0


def _print_assignment_list() -> None:
    from totemviz.activities.assignments import list_assignment_paths, load_assignment

    paths = list_assignment_paths()
    width = max(map(len, paths))
    for name, path in paths.items():
        print_line(f"{name:<{width}}  {load_assignment(path).title}")
    print_line()
    print_line("To start an assignment, run:  totemviz assignment NAME > answer.toml")
    print_line("To check your answer, run:    totemviz assignment NAME answer.toml")


def _check_answer(selected: Assignment, path: Path) -> int:
    """Print the verdict on an answer in one line, and return the exit code."""
    from totemviz.activities.assignments import check_answer_job
    from totemviz.jobs import run_job
    from totemviz.session.storage.scenario_input import open_scenario_file

    answer = open_scenario_file(path)
    job = check_answer_job(selected, answer.scenario, answer.conf)
    with show_fraction_bar("Simulating") as on_progress:
        problem = run_job(job, on_progress)
    if problem is not None:
        print_line(f"{path}: Not solved yet. {problem}")
        return EXIT_CHECK_FAILED
    print_line(f"{path}: Solved.")
    return 0
