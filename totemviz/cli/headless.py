"""`totemviz run --headless`: runs a simulation without the terminal UI, and writes the results."""

from __future__ import annotations

import time
from pathlib import Path
from typing import TYPE_CHECKING, NamedTuple

from totemviz.cli.errors import EXIT_BAD_INPUT, EXIT_CHECK_FAILED, EXIT_INTERRUPTED
from totemviz.cli.output import print_json, print_line, show_progress_bar, warn
from totemviz.cli.svg_export import SvgOptions, write_svg_images
from totemviz.errors import UserError, suggest_names
from totemviz.fileio.atomic import check_directory_writable, check_output_path, write_atomic

if TYPE_CHECKING:
    from totemviz.corosync.conf import CorosyncConf
    from totemviz.session.jobs import Job
    from totemviz.sim.scenario import Scenario
    from totemviz.sim.world import World

PROGRESS_STEPS = 200
CHUNKS_PER_UPDATE = 10


class HeadlessOptions(NamedTuple):
    """The options of `totemviz run --headless`. None or an empty tuple means that an option wasn't given.

    Attributes:
        duration_ns: The virtual time to simulate (`--for`).
        until: The time (such as `4.7s`) or condition (such as `node(2).state == GATHER`) at which to stop.
        as_json: Whether to print the statistics as JSON.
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

    duration_ns: int | None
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

    @property
    def needs_events(self) -> bool:
        """Whether an option needs the run's events, which must then be kept in memory.

        The summary and the database exports don't need them.
        """
        texts = (self.until, self.why, self.out, self.logs, self.pcap, self.start, *self.figures.paths)
        return self.transcript or self.narrate or any(text is not None for text in texts)


def run_headless(scenario: Scenario, conf: CorosyncConf, options: HeadlessOptions) -> int:
    """Run a scenario without the terminal UI, and write the requested results.

    If the scenario is a saved session, its current branch is run. If the run is interrupted or reaches the event
    limit, the results up to that point are still written.

    Returns:
        The exit code: 0 on success, 1 if the `--until` condition never became true, 2 at the event limit, or 130 if the
        user interrupted the run.

    Raises:
        UserError: An option is invalid, or the simulation generates events without making progress.
        OSError: An output file can't be written.
    """
    from totemviz.debugger.conditions import ConditionError, compile_condition
    from totemviz.export.summary import StatisticsOnlyTimeline
    from totemviz.session.jobs import run_world_job
    from totemviz.session.serialize import REPLAYED_BY_TIME_WARNING, extract_current_branch
    from totemviz.session.session import Simulation
    from totemviz.sim.world import World, build_node_infos

    _check_filters(options, conf)
    _check_output_paths(options)
    try:
        condition = compile_condition(options.until, build_node_infos(conf)) if options.until is not None else None
    except ConditionError as error:
        raise UserError(f"--until {error}") from None

    simulation = Simulation(extract_current_branch(scenario), conf)
    world, started_s = simulation.world, time.perf_counter()
    if not options.needs_events:
        world = World(simulation.scenario, conf, StatisticsOnlyTimeline(with_digest=options.as_json))
    end_ns = int(scenario.stop_after) if options.duration_ns is None else options.duration_ns
    job = run_world_job(world, end_ns) if condition is None else simulation.run_until_job(condition, end_ns)
    exit_code = _run_with_progress(job, world)
    if world.has_diverged:
        warn(REPLAYED_BY_TIME_WARNING)
    _write_results(world, options, time.perf_counter() - started_s)

    if exit_code or condition is None:
        return exit_code
    if simulation.pause_reason is None:
        warn(f"“{condition.text}” didn't become true within {world.now_ns / 1e9:.6f} s.")
        return EXIT_CHECK_FAILED
    time_s, position = simulation.cursor_time_ns / 1e9, simulation.cursor.position
    warn(f"“{condition.text}” became true at {time_s:.6f} s (event #{position + 1}).")
    return 0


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


def _run_with_progress(job: Job[object], world: World) -> int:
    """Run a simulation job with a progress bar. Return 0 if it completes, or the exit code if it is stopped early.

    Raises:
        UserError: The simulation generates events without making progress.
    """
    from totemviz.sim.scenario_limits import MAX_EVENTS

    try:
        with show_progress_bar(PROGRESS_STEPS, "Simulating") as bar:
            # Most of the work can fall into a few virtual milliseconds, so show the event count instead of an estimate.
            bar.show_eta = False
            for chunk, fraction in enumerate(job):
                bar.update(round(PROGRESS_STEPS * fraction) - bar.pos)
                if chunk % CHUNKS_PER_UPDATE == 0:
                    bar.label = f"Simulating ({world.event_count:,} events)"
                    bar.render_progress()
                if world.event_count > MAX_EVENTS:
                    warn(
                        f"The simulation stopped at {world.now_ns / 1e9:.3f} s because it reached {world.event_count} "
                        "events, so the results are partial. Reduce --for, or use a scenario with less activity."
                    )
                    return EXIT_BAD_INPUT
        if world.storm_message:
            raise UserError(world.storm_message)
    except KeyboardInterrupt:
        warn(f"The simulation was interrupted at {world.now_ns / 1e9:.3f} s, so the results are partial.")
        return EXIT_INTERRUPTED
    return 0


def _write_results(world: World, options: HeadlessOptions, elapsed_s: float) -> None:
    """Write the requested files and print the requested text. If no text was requested, print a summary."""
    from totemviz.analysis.causal_chain import explain_event, find_last_event
    from totemviz.debugger.breakpoints import select_event_range
    from totemviz.export.transcript import TranscriptFilter, format_transcript, narrate_timeline

    timeline = world.timeline
    event_range = select_event_range(timeline, options.start, None)[1] if options.start else range(len(timeline))
    _write_files(world, options, event_range)
    if options.transcript or options.narrate:
        event_filter = TranscriptFilter(options.kinds or None, options.nodeids or None, event_range)
        for line in (narrate_timeline if options.narrate else format_transcript)(timeline, event_filter):
            print_line(line)
    if options.why is not None:
        event_id = find_last_event(timeline, options.why)
        for line in (
            [f"This run has no {options.why} event."] if event_id is None else explain_event(timeline, event_id)
        ):
            print_line(line)
    if options.as_json or not (options.transcript or options.narrate or options.why):
        _print_summary(world, elapsed_s, as_json=options.as_json)


def _write_files(world: World, options: HeadlessOptions, event_range: range) -> None:
    """Write the output files. `event_range` holds the IDs of the events that `--from` selects."""
    from totemviz.export.logfiles import write_logs
    from totemviz.export.pcapng import iter_packet_blocks, write_capture
    from totemviz.session.serialize import describe_private_data
    from totemviz.sim.scenario import embed_conf
    from totemviz.sim.storage.initial_database import CONFIG_DB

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
    write_svg_images(world.timeline, options.figures, event_range, options.start or "", "", comparison)
    for nodeid, name in options.database_exports:
        write_atomic(Path(name), world.hosts[nodeid].disk.export(CONFIG_DB), private=True)


def _print_summary(world: World, elapsed_s: float, *, as_json: bool) -> None:
    """Print the statistics of a run and its membership changes."""
    from totemviz.export.summary import summarize_run
    from totemviz.sim.world import build_node_infos

    summary = summarize_run(world.timeline, world.now_ns, elapsed_s, with_digest=as_json)
    if as_json:
        print_json(summary)
        return
    print_line(
        f"Simulated {summary.virtual_seconds:g} s in {summary.wall_seconds:.2f} s: {summary.events} events, "
        f"{summary.token_hops} token hops, {summary.deliveries} deliveries, {summary.fsyncs} fsyncs"
    )
    labels = {node.nodeid: node.letter or node.name for node in build_node_infos(world.conf)}
    for membership in summary.memberships:
        members = " ".join(labels.get(nodeid, str(nodeid)) for nodeid in membership.members)
        label = labels.get(membership.node, str(membership.node))
        print_line(f"{membership.time_ns / 1e9:12.6f} s  {label}  membership {membership.ring_id}: {members}")
