"""Writes the outputs of `totemviz export` for a simulation or a recording."""

from pathlib import Path
from typing import TYPE_CHECKING, NamedTuple

from totemviz.cli.export_request import ExportOptions, check_nodeids
from totemviz.cli.file_dispatch import show_read_progress
from totemviz.cli.headless import answer_question, create_with_warning, run_simulation
from totemviz.cli.output import print_line, print_lines, warn
from totemviz.cli.svg_export import SvgOptions, write_svg_images
from totemviz.errors import UserError
from totemviz.fileio.atomic import write_atomic
from totemviz.filetypes.detection import FileType

if TYPE_CHECKING:
    from totemviz.api.scenario_builder import ClusterOptions
    from totemviz.events.timeline import Timeline
    from totemviz.examples.recordings import ExampleRecording
    from totemviz.model.outcomes.outcome import Outcome
    from totemviz.recording.inputs import Inputs
    from totemviz.session.simulation import Simulation


def print_dissector() -> None:
    """Print the Wireshark dissector, and say where to install it."""
    from totemviz.recording.packets.decrypted_export import DISSECTOR_PATH

    print_lines(DISSECTOR_PATH.read_text(encoding="utf-8").splitlines())
    warn("Save this output as corosync3.lua in ~/.local/lib/wireshark/plugins or %APPDATA%\\Wireshark\\plugins.")
    warn("If you run Wireshark as root, use the Global Lua Plugins directory listed by tshark -G folders.")


def export_simulation(cluster: ClusterOptions, request: ExportOptions, images: SvgOptions) -> int:
    """Run a simulation, and export it even if it ends early. Return the exit code of `run_simulation`."""
    from totemviz.api.commands import format_second_run_command
    from totemviz.api.scenario_builder import build_scenario
    from totemviz.model.debugger.event_search import select_event_range
    from totemviz.recording.packets.pcapng import iter_packet_blocks, write_capture
    from totemviz.session.runs.comparison_runs import compare_with_other_model

    scenario, conf = build_scenario(cluster)
    check_nodeids(request, [node.nodeid for node in conf.nodes])
    simulation = create_with_warning(scenario, conf)
    exit_code = run_simulation(simulation, request.duration_ns, request.until)

    world = simulation.world
    event_ids = select_event_range(world.timeline, request.start, None)
    _write_simulation_files(simulation, request)
    if request.pcap is not None:
        write_capture(Path(request.pcap), iter_packet_blocks(world.timeline, event_ids))
    comparison = None
    if images.compare:
        comparison = compare_with_other_model(world.scenario, world.conf_at_start)
    outcome, exit_code = answer_question(simulation, cluster, exit_code)
    notes = _list_notes(outcome, format_second_run_command(outcome, cluster))
    write_svg_images(world.timeline, images, event_ids, comparison, [note.text for note in notes])
    _print_transcript(world.timeline, event_ids, request)
    for text, command in notes:
        warn(f"{text} To see that run, use: {command}" if command else text)
    return exit_code


class _Note(NamedTuple):
    """A line about what an export doesn't show, and the command that shows it, or ""."""

    text: str
    command: str = ""


def _list_notes(outcome: Outcome, second_run_command: str) -> list[_Note]:
    from totemviz.model.outcomes.outcome import get_caveats
    from totemviz.model.outcomes.verdict_text import describe_for_export, describe_observation

    assert outcome.verdict is not None
    lines = [describe_observation(outcome.verdict.observed_s), *get_caveats(outcome).describe()]
    notes = [_Note(describe_for_export(outcome), second_run_command), *map(_Note, lines)]
    return [note for note in notes if note.text]


def _write_simulation_files(simulation: Simulation, request: ExportOptions) -> None:
    """Write the outputs that always cover the whole run."""
    from totemviz.model.analysis.unwritten_logs import UnwrittenLogs
    from totemviz.session.export.logfiles import write_logs
    from totemviz.session.storage.serialize import describe_private_data
    from totemviz.sim.host.initial_database import CONFIG_DB
    from totemviz.sim.scenario import embed_conf

    world = simulation.world
    if request.out is not None:
        private_data = describe_private_data(embed_conf(world.scenario, world.conf_at_start))
        if private_data:
            warn(f"Warning: {request.out} contains {private_data}. Share it only with people you trust.")
        world.timeline.save(Path(request.out), private=bool(private_data))
    if request.logs is not None:
        write_logs(world.timeline, Path(request.logs), world.epoch_s)
        if UnwrittenLogs().find_ids(world.timeline):
            warn("The logs include lines that a real node wouldn't have saved, because its disk hung or failed.")
    for nodeid, name in request.databases:
        write_atomic(Path(name), world.hosts[nodeid].disk.export(CONFIG_DB, vacuum=True), private=True)


def export_recording(
    inputs: Inputs, example: ExampleRecording | None, request: ExportOptions, images: SvgOptions
) -> None:
    """Read a recording, and write the requested outputs."""
    from totemviz.events.events import RunStarted
    from totemviz.model.debugger.event_search import select_event_range
    from totemviz.session.runs.comparison_runs import compare_with_scenario

    if images.compare and example is None:
        raise UserError("--compare needs a simulation or an example recording. Use --example, or remove --compare.")
    with show_read_progress(inputs):
        timeline = inputs.timeline
    first_event_body = timeline[0].body
    if isinstance(first_event_body, RunStarted):
        check_nodeids(request, [node.nodeid for node in first_event_body.nodes])

    event_ids = select_event_range(timeline, request.start, request.until)
    if request.pcap is not None:
        _write_recorded_packets(inputs, event_ids, Path(request.pcap))
    comparison = None
    if images.compare and example is not None:
        comparison = compare_with_scenario(*example.load_scenario(), example.get_fault_time_ns(timeline))
    write_svg_images(timeline, images, event_ids, comparison)
    _print_transcript(timeline, event_ids, request)


def _write_recorded_packets(inputs: Inputs, event_ids: range, path: Path) -> None:
    from totemviz.model.debugger.event_search import get_wall_time_range
    from totemviz.recording.packets.decrypted_export import iter_decrypted_packets
    from totemviz.recording.packets.pcapng import iter_packet_blocks, write_capture

    captures = inputs.sources[FileType.CAPTURE]
    if captures:  # The timeline has neither IP addresses nor knet's own packets, so read the captures again.
        since_ns, until_ns = get_wall_time_range(inputs.timeline, event_ids)
        shift_ns = inputs.merged.capture_shift_ns
        packets = iter_decrypted_packets(captures, inputs.keys, since_ns - shift_ns, until_ns - shift_ns)
    else:
        packets = iter_packet_blocks(inputs.timeline, event_ids)
    write_capture(path, packets)
    warn(f"Wrote {path}. To get a Wireshark dissector for it, run: totemviz export --wireshark")


def _print_transcript(timeline: Timeline, event_ids: range, request: ExportOptions) -> None:
    """Print the transcript if it was requested."""
    from totemviz.session.export.transcript import TranscriptFilter, format_transcript, narrate_timeline

    if not request.has_transcript:
        return
    event_filter = TranscriptFilter(request.kinds or None, request.nodeids or None, event_ids)
    format_lines = narrate_timeline if request.narrate else format_transcript
    print_lines(format_lines(timeline, event_filter))


def print_share_string(cluster_options: ClusterOptions) -> None:
    """Print the share string of a scenario, with a warning if it contains private data or several branches."""
    from totemviz.api.scenario_builder import open_scenario
    from totemviz.session.storage.serialize import describe_private_data
    from totemviz.session.storage.share_strings import (
        MAX_ARGUMENT_CHARS,
        SHARED_CONTENT_NOTE,
        encode_share_string,
        explain_opening,
    )
    from totemviz.sim.scenario import embed_conf

    opened = open_scenario(cluster_options)
    if opened.warning:
        warn(f"Warning: {opened.warning}")
    standalone = embed_conf(opened.scenario, opened.conf)
    if private_data := describe_private_data(standalone):
        warn(f"Warning: This string contains {private_data}. Share it only with people you trust.")
    if len(standalone.saved_session.branches) > 1:
        warn(SHARED_CONTENT_NOTE)
    text = encode_share_string(standalone)
    if len(text) > MAX_ARGUMENT_CHARS:
        warn(explain_opening(text))
    print_line(text)
