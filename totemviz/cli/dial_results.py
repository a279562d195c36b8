"""`totemviz dial --headless`: runs every position of a dial, and prints a table or JSON."""

from __future__ import annotations

from collections.abc import Sequence

from totemviz.cli.output import print_json, print_line
from totemviz.cli.repeated_runs import collect_results
from totemviz.formatting import format_duration
from totemviz.lessons.dials.disks import find_slowest_write_ns, judge_disk
from totemviz.lessons.dials.dominoes import DialRun
from totemviz.lessons.dials.experiment import Chain, Experiment
from totemviz.lessons.dials.text import describe_next_limit, describe_worst_fall
from totemviz.model.analysis.outcome import describe_omissions
from totemviz.session.serialize import encode_share_string
from totemviz.session.trials import run_trials
from totemviz.units import SECOND


def print_dial_results(experiment: Experiment, *, as_json: bool) -> int:
    """Run all positions of a dial, print the results, and return the exit code of `collect_results`."""
    # Every position gets its first run before any gets its second, in case the user doesn't wait for the end.
    plan = [(chain, repetition) for repetition in range(experiment.run_count) for chain in experiment.list_all_chains()]
    trials = [chain.create_trial(repetition) for chain, repetition in plan]
    runs, exit_code = collect_results(run_trials(trials), len(trials))
    for (chain, _), run in zip(plan, runs, strict=False):
        chain.runs.append(run)
    chains = [chain for chain in experiment.list_all_chains() if chain.runs]
    file = experiment.dial.file
    if as_json:
        print_json({"title": file.title, "field": file.field, "positions": list(map(_convert_chain, chains))})
    elif chains:
        _print_tables(experiment, chains)
    return exit_code


def _print_tables(experiment: Experiment, chains: Sequence[Chain]) -> None:
    outcome = chains[0].runs[0].outcome
    for line in describe_omissions(outcome):
        print_line(line)
    print_line(experiment.dial.file.summary or experiment.dial.file.title)
    for model in experiment.dial.chains:
        rows = [_describe_chain(chain) for chain in chains if chain.model is model]
        if rows:
            print_line()
            print_line(f"{model.value.capitalize()} model")
            _print_table([list(rows[0]), *(list(row.values()) for row in rows)])
    print_line()
    if experiment.run_count > 1:
        print_line("The limits depend on timing, so each row shows the worst of its runs.")
    print_line(f"Nodes: {', '.join(f'{letter} = {name}' for name, letter in outcome.letters.items())}")


def _describe_chain(chain: Chain) -> dict[str, str]:
    """Return a row of the table, by the headings of its columns."""
    run = chain.worst_run
    assert run is not None
    row = {"Value": chain.position.label, "Worst consequence": describe_worst_fall(chain, run)}
    if not chain.dial.file.disk_verdicts:
        return row | {"Next limit": describe_next_limit(chain, run)}
    write_ns = find_slowest_write_ns(chain)
    return row | {
        "Slowest write": "failed" if write_ns is None else format_duration(write_ns),
        "Verdict": judge_disk(chain) or "",
    }


def _print_table(rows: Sequence[Sequence[str]]) -> None:
    widths = [max(map(len, column)) for column in zip(*rows, strict=True)]
    for row in rows:
        cells = (cell.ljust(width) for cell, width in zip(row, widths, strict=True))
        print_line(f"  {'  '.join(cells)}".rstrip())


def _convert_chain(chain: Chain) -> dict[str, object]:
    return {
        "value": chain.position.value,
        "host_model": chain.model,
        "verdict": judge_disk(chain) if chain.dial.file.disk_verdicts else None,
        "runs": [_convert_run(chain, run) for run in chain.runs],
    }


def _convert_run(chain: Chain, run: DialRun) -> dict[str, object]:
    dominoes = [
        {
            "state": domino.state,
            "fell_after_s": None if domino.span is None else (domino.span.start_ns - run.start_ns) / SECOND,
            "margin_s": None if domino.margin_ns is None else domino.margin_ns / SECOND,
        }
        for domino in run.dominoes
    ]
    return {"dominoes": dominoes, "outcome": run.outcome, "scenario": encode_share_string(chain.create_scenario(run))}
