"""`totemviz run --headless`: runs a simulation without the terminal UI, and writes the results."""

from __future__ import annotations

import signal
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from itertools import count
from pathlib import Path
from typing import TYPE_CHECKING, NamedTuple

from totemviz.cli.errors import EXIT_BAD_INPUT, EXIT_CHECK_FAILED, EXIT_INTERRUPTED
from totemviz.cli.output import print_json, print_line, show_progress_bar, warn
from totemviz.cli.svg_export import SvgOptions, write_svg_images
from totemviz.errors import SimulationLimitError, UserError, suggest_names
from totemviz.fileio.atomic import check_directory_writable, check_output_path, write_atomic

if TYPE_CHECKING:
    from totemviz.analysis.outcome import Outcome
    from totemviz.api.recording import Event
    from totemviz.api.run import Run
    from totemviz.api.scenario_builder import ClusterOptions
    from totemviz.corosync.conf import CorosyncConf
    from totemviz.session.simulation import Simulation
    from totemviz.units import Duration

CHUNKS_PER_UPDATE = 10


class HeadlessOptions(NamedTuple):
    """The options of `totemviz run --headless`. None or an empty tuple means that an option wasn't given.

    Attributes:
        duration_ns: The virtual time to simulate (`--for`).
        until: The time (such as `4.7s`) or condition (such as `node(2).state == GATHER`) at which to stop.
        as_json: Whether to print the outcome and the statistics as JSON.
        transcript: Whether to print one line for each event.
        narrate: Whether to print the transcript as English sentences.
        kinds: The event kinds, such as `fsync_started`, to which the transcript is limited.
        nodeids: The IDs of the nodes to which the transcript is limited.
        why: An event kind. The chain of causes of the last event of this kind is printed.
        out: The file in which to save all events.
        logs: The directory in which to write the daemons' logs.
        database_exports: A (node ID, file name) pair for each config.db to write.
        pcap: The file in which to write a packet capture.
        figures: The SVG images to write.
        start: The time or condition at which the transcript, the capture, and the images begin (`--from`).
        force: Whether to overwrite existing files.
    """

    duration_ns: Duration | None
    until: str | None
    as_json: bool
    transcript: bool
    narrate: bool
    kinds: tuple[str, ...]
    nodeids: tuple[int, ...]
    why: str | None
    out: str | None
    logs: str | None
    database_exports: tuple[tuple[int, str], ...]
    pcap: str | None
    figures: SvgOptions
    start: str | None
    force: bool


def run_headless(cluster_options: ClusterOptions, options: HeadlessOptions) -> int:
    """Run a scenario without the terminal UI, and write the requested results.

    If the scenario is a saved session, its current branch is run. If the run is interrupted or reaches the event
    limit, the results up to that point are still written.

    Returns:
        The exit code: 0 on success, 1 if the `--until` condition never became true, 2 at the event limit, or 130 if the
        user interrupted the run.

    Raises:
        UserError: An option is invalid.
        OSError: An output file can't be written.
    """
    from totemviz.api.run import Run, create_simulation
    from totemviz.api.scenario_builder import build_scenario
    from totemviz.debugger.conditions import ConditionError
    from totemviz.session.serialize import REPLAYED_BY_TIME_WARNING

    scenario, conf = build_scenario(cluster_options)
    _check_filters(options, conf)
    _check_output_paths(options)
    simulation, started_s = create_simulation(scenario, conf), time.perf_counter()
    try:
        with _watch_progress(simulation) as on_progress:
            last_event = _simulate(Run(simulation, on_progress), options)
        exit_code = EXIT_CHECK_FAILED if options.until is not None and last_event is None else 0
    except ConditionError as error:
        raise UserError(f"--until {error}") from None
    except KeyboardInterrupt:
        warn(f"The simulation was interrupted at {simulation.world.now_ns / 1e9:.3f} s, so the results are partial.")
        exit_code = EXIT_INTERRUPTED
    except SimulationLimitError as error:
        warn(f"{error} The results are partial.")
        exit_code = EXIT_BAD_INPUT
    if simulation.world.has_diverged:
        warn(REPLAYED_BY_TIME_WARNING)
    _write_results(simulation, options, time.perf_counter() - started_s)

    if exit_code == EXIT_CHECK_FAILED:
        warn(f"“{options.until}” didn't become true within {simulation.world.now_ns / 1e9:.6f} s.")
    elif not exit_code and last_event is not None and simulation.pause_reason is not None:
        time_s = simulation.pause_reason.time_ns / 1e9
        warn(f"“{options.until}” became true at {time_s:.6f} s (event #{last_event.id + 1}).")
    return exit_code


def _simulate(run: Run, options: HeadlessOptions) -> Event | None:
    """Run for as long as the options ask, and return the event at which the `--until` condition became true."""
    if options.until is not None:
        return run.run_until(options.until, limit=options.duration_ns)
    if options.duration_ns is not None:
        run.advance(options.duration_ns)
    else:
        run.finish()
    return None


def _check_filters(options: HeadlessOptions, conf: CorosyncConf) -> None:
    """Raise `UserError` if an option refers to an unknown event kind or node."""
    from totemviz.trace.events import BODY_BY_KIND

    for option, kind in (("--why", options.why), *(("--kind", kind) for kind in options.kinds)):
        if kind is not None and kind not in BODY_BY_KIND:
            raise UserError(f"{option} {kind}: unknown event kind; {suggest_names(BODY_BY_KIND, kind)}")
    known_ids = [node.nodeid for node in conf.nodes]
    requested = [("--export-db", nodeid) for nodeid, _ in options.database_exports]
    requested += [("--node", nodeid) for nodeid in options.nodeids]
    for option, nodeid in requested:
        if nodeid not in known_ids:
            listed = ", ".join(map(str, known_ids))
            raise UserError(f"{option} {nodeid}: there is no such node. Use one of these node IDs: {listed}.")


def _check_output_paths(options: HeadlessOptions) -> None:
    """Raise `UserError` or `OSError` before the run if an output file couldn't be written after it."""
    seen: set[Path] = set()
    for name in (options.out, options.pcap, *options.figures.paths, *(name for _, name in options.database_exports)):
        if name is None:
            continue
        check_output_path(name, overwrite=options.force)
        if (path := Path(name).resolve()) in seen:
            raise UserError(f"{name} is used for two outputs. Use a different file name for each output.")
        seen.add(path)
    if options.logs is not None:
        check_directory_writable(Path(options.logs), options.logs)
        if not options.force and any(Path(options.logs).glob("*.log")):
            raise UserError(f"{options.logs} already contains log files. Use a different directory, or add --force.")


@contextmanager
def _watch_progress(simulation: Simulation) -> Iterator[Callable[[], None]]:
    """Return a context manager that shows a progress bar, and provides the callback for the `Run` that updates it.

    The callback raises `SimulationLimitError`, and also `KeyboardInterrupt`. Ctrl+C is delayed until then, because the
    results can't be written if it strikes in the middle of an event.
    """
    from totemviz.sim.scenario_limits import MAX_EVENTS

    world, interrupts, updates = simulation.world, list[int](), count()

    def on_progress() -> None:
        if interrupts:
            raise KeyboardInterrupt
        if world.event_count > MAX_EVENTS:
            raise SimulationLimitError(
                f"The simulation stopped at {world.now_ns / 1e9:.3f} s because it reached {MAX_EVENTS:,} events. "
                "Reduce --for, or use a scenario with less activity."
            )
        if next(updates) % CHUNKS_PER_UPDATE == 0:
            bar.label = f"Simulating ({world.now_ns / 1e9:.1f} s, {world.event_count:,} events)"
            bar.render_progress()

    previous_handler = signal.signal(signal.SIGINT, lambda number, _: interrupts.append(number))
    try:
        with show_progress_bar(1, "Simulating") as bar:
            bar.bar_template = "%(label)s"  # The end of the run isn't known in advance.
            yield on_progress
    finally:
        signal.signal(signal.SIGINT, previous_handler)


def _write_results(simulation: Simulation, options: HeadlessOptions, elapsed_s: float) -> None:
    """Write the requested files and print the requested text. If no text was requested, print the outcome."""
    from totemviz.api.run import Run
    from totemviz.debugger.breakpoints import select_event_range
    from totemviz.export.transcript import TranscriptFilter, format_transcript, narrate_timeline

    run, timeline = Run(simulation), simulation.timeline
    event_range = select_event_range(timeline, options.start, None)[1] if options.start else range(len(timeline))
    _write_files(simulation, options, event_range)
    if options.transcript or options.narrate:
        event_filter = TranscriptFilter(options.kinds or None, options.nodeids or None, event_range)
        for line in (narrate_timeline if options.narrate else format_transcript)(timeline, event_filter):
            print_line(line)
    if options.why is not None:
        try:
            _print_text(run.why(options.why))
        except UserError as error:  # The run has no such event, which is an answer too.
            print_line(str(error))
    if options.as_json:
        _print_json(simulation, run.outcome(), elapsed_s)
    elif not (options.transcript or options.narrate or options.why):
        _print_text(str(run.outcome()))


def _print_text(text: str) -> None:
    for line in text.split("\n"):
        print_line(line)


def _write_files(simulation: Simulation, options: HeadlessOptions, event_range: range) -> None:
    """Write the output files. `event_range` holds the IDs of the events that `--from` selects."""
    from totemviz.export.logfiles import write_logs
    from totemviz.export.pcapng import iter_packet_blocks, write_capture
    from totemviz.session.serialize import describe_private_data
    from totemviz.sim.scenario import embed_conf
    from totemviz.sim.storage.initial_database import CONFIG_DB

    world = simulation.world
    if options.out is not None:
        private_data = describe_private_data(embed_conf(world.scenario, world.conf_at_start))
        if private_data:
            warn(f"Warning: {options.out} contains {private_data}. Share it only with people you trust.")
        world.timeline.save(Path(options.out), private=bool(private_data))
    if options.logs is not None:
        write_logs(world.timeline, Path(options.logs), world.epoch_s)
    if options.pcap is not None:
        write_capture(Path(options.pcap), iter_packet_blocks(world.timeline, event_range))
    comparison = None
    if options.figures.compare:
        from totemviz.session.comparison_runs import compare_with_other_model

        comparison = compare_with_other_model(world.scenario, world.conf_at_start)
    write_svg_images(world.timeline, options.figures, event_range, comparison)
    for nodeid, name in options.database_exports:
        write_atomic(Path(name), world.hosts[nodeid].disk.export(CONFIG_DB), private=True)


def _print_json(simulation: Simulation, outcome: Outcome, elapsed_s: float) -> None:
    from msgspec.structs import asdict

    from totemviz.export.summary import summarize_run

    statistics = summarize_run(simulation.timeline, simulation.world.now_ns, elapsed_s)
    print_json({"summary": outcome.summary, "outcome": outcome, **asdict(statistics)})
