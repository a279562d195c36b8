"""`totemviz run --runs N`: repeats a scenario, and prints the range of its outcomes."""

from collections.abc import Generator
from contextlib import closing
from functools import partial

from msgspec import to_builtins

from totemviz.api.commands import format_command
from totemviz.api.repeated_runs import (
    OutcomeGroup,
    create_question,
    format_outcomes,
    group_repetitions,
    iter_repetitions,
)
from totemviz.api.run import Run
from totemviz.api.scenario_builder import ClusterOptions, build_scenario
from totemviz.cli.errors import EXIT_BAD_INPUT, EXIT_INTERRUPTED
from totemviz.cli.headless import create_with_warning, repeat_close_call
from totemviz.cli.output import print_json, print_lines, show_progress_bar, warn
from totemviz.errors import SimulationLimitError


def print_repeated_runs(options: ClusterOptions, count: int, duration_ns: int | None, *, as_json: bool) -> int:
    """Run a scenario `count` times and print the grouped outcomes. After Ctrl+C, print those of the finished runs.

    Returns:
        The exit code of `collect_results`.

    Raises:
        UserError: An option is invalid.
    """
    run = Run(create_with_warning(*build_scenario(options)), shift=options.shift)
    question = create_question(run, duration_ns)
    outcomes, exit_code = collect_results(iter_repetitions(question, count), count)
    if outcomes:
        finished_count = len(outcomes)
        outcomes, exit_code = repeat_close_call(question, outcomes, exit_code)
        result = group_repetitions(question, outcomes, finished_count, run._shift_ns)
        format_example = partial(_format_example, options)
        if as_json:
            fields = to_builtins(result)
            for group_fields, group in zip(fields["groups"], result.groups, strict=True):
                group_fields["command"] = format_example(group)
            if result.additional_run is not None:
                fields["additional_run"]["command"] = format_example(result.additional_run)
            print_json(fields)
        else:
            print_lines(format_outcomes(result, format_example))
    return exit_code


def collect_results[T](runs: Generator[T], count: int) -> tuple[list[T], int]:
    """Wait for `count` runs with a progress bar, and return the results of those that finish, and an exit code.

    The exit code is 130 if the user interrupts the runs, 2 if a run reaches a limit of the simulator, and otherwise 0.
    """
    results = []
    stop_message = ""
    exit_code = 0
    with show_progress_bar(count, "Simulating") as bar, closing(runs):
        bar.show_pos = True
        try:
            for result in runs:
                results.append(result)
                bar.update(1)
        except KeyboardInterrupt:
            stop_message = f"Interrupted after {len(results)} of {count} runs."
            exit_code = EXIT_INTERRUPTED
        except SimulationLimitError as error:
            stop_message = f"{error} Stopped after {len(results)} of {count} runs."
            exit_code = EXIT_BAD_INPUT
    if stop_message:
        warn(stop_message)
    return results, exit_code


def _format_example(options: ClusterOptions, group: OutcomeGroup) -> str:
    """Return the shell command that opens the first run of a group in the terminal UI."""
    is_shifted = group.shift != "0s"
    options = options._replace(seed=group.seed, shift=group.shift if is_shifted else None)
    return format_command(options, group.added_faults)
