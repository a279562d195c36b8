"""Formats the `totemviz run` commands that reproduce a repeated run, or a situation of a checkup."""

import shlex

from totemviz.api.scenario_builder import ClusterOptions
from totemviz.model.outcomes.outcome import Outcome

_FIELDS_WITHOUT_OPTION = ("scenario", "prefix")


def format_second_run_command(outcome: Outcome, cluster: ClusterOptions) -> str:
    """Return the shell command that opens the second run of an outcome in the terminal UI, or "" if there is none."""
    verdict = outcome.verdict
    if verdict is None or outcome.second_run is None:
        return ""
    seed = cluster.seed if verdict.seed is None else verdict.seed
    return format_command(cluster._replace(seed=seed, shift=outcome.second_run_shift), verdict.added_faults)


def format_command(options: ClusterOptions, added_faults: tuple[str, ...]) -> str:
    """Return the shell command that opens a run in the terminal UI, with `added_faults` after its own faults."""
    would_ask_about_ha = options.ha is None and options.conf is not None and options.scenario is None
    if would_ask_about_ha:
        options = options._replace(ha=True)
    options = options._replace(fault=options.fault + added_faults)
    words = ["totemviz", "run"]
    if options.scenario:
        words.append(options.scenario)
    for name, value in options._asdict().items():
        if name not in _FIELDS_WITHOUT_OPTION:
            words += _format_option(name, value)
    return shlex.join(words)


def _format_option(name: str, value: object) -> list[str]:
    """Return the command-line arguments that set a field of `ClusterOptions`."""
    option = f"--{name.replace('_', '-')}"
    if name == "ha" and value is False:
        return ["--no-ha"]
    if value is None or value is False:
        return []
    if value is True:
        return [option]
    items = value if isinstance(value, tuple) else (value,)
    return [word for item in items for word in (option, str(item))]
