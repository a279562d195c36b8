"""The `python -m tests.conformance CAPTURE` command, which compares our code with a recorded node."""

import sys
from pathlib import Path

import click
import msgspec

from tests.commands import run_as_main
from tests.conformance.recorded_daemon import COROSYNC_3_1_QUIRKS, CURRENT_QUIRKS
from tests.conformance.table import find_captures, shadow_capture
from totemviz.cli.options import authkey_option
from totemviz.cli.output import print_json, print_line
from totemviz.errors import UserError
from totemviz.protocols.totem.config import Quirks
from totemviz.recording.packets.crypto import Keyring

MAX_LISTED_DIFFERENCES = 20
MIN_MATCH_PERCENT = 99.5
"""The lowest acceptable match rate. A capture of a busy host leaves some timing ambiguous."""


@click.command()
@click.argument("paths", metavar="CAPTURE...", nargs=-1, required=True)
@authkey_option
@click.option("--json", "as_json", is_flag=True, help="Print one JSON object for each capture.")
@click.option("--older", is_flag=True, help="Turn on the bugs that corosync 3.2.0 has fixed.")
def shadow(paths: tuple[str, ...], authkeys: tuple[str, ...], as_json: bool, older: bool) -> None:
    """Replay the node that made CAPTURE through our ring and services, and compare what both sent.

    If CAPTURE is a directory, every capture in it is compared, using the authkey and corosync.conf in the same
    directory.
    """
    keys = Keyring.load(authkeys) if authkeys else None
    files = [file for path in map(Path, paths) for file in (find_captures(path) if path.is_dir() else [path])]
    quirks = COROSYNC_3_1_QUIRKS if older else CURRENT_QUIRKS
    if len(files) == 1:
        _print_comparison(files[0], keys, quirks, as_json)
    else:
        _print_summary(files, keys, quirks)


def _print_comparison(capture: Path, keys: Keyring | None, quirks: Quirks, as_json: bool) -> None:
    ring, services = shadow_capture(capture, keys, quirks)
    if as_json:
        print_json(msgspec.to_builtins(ring) | {"services": msgspec.to_builtins(services)})
        return
    print_line(f"node {ring.node}: {ring.matched} of {ring.outbound} datagrams match, {ring.off_time} of them off time")
    if ring.not_compared:
        print_line(f"  {ring.not_compared} not compared: sent before the capture shows enough")
    if ring.resync_count:
        print_line(
            f"  {ring.resync_count}× ours lost the way, as if something was not captured, and took up the real state"
        )
    print_line(f"services: {services.matched} of {services.total} messages match")
    differences = [
        f"{difference.time_ns / 1e9:.6f} s, {difference.type} {difference.field}: "
        f"{difference.expected}, ours {difference.got}"
        for difference in ring.mismatches
    ]
    differences += [
        f"ring {difference.ring_id} seq {difference.seq:x}, {difference.type}: "
        f"{difference.expected}, ours {difference.got}"
        for difference in services.mismatches
    ]
    for line in differences[:MAX_LISTED_DIFFERENCES]:
        print_line(line)
    if len(differences) > MAX_LISTED_DIFFERENCES:
        print_line(f"… and {len(differences) - MAX_LISTED_DIFFERENCES} more; --json has them all")


def _print_summary(captures: list[Path], keys: Keyring | None, quirks: Quirks) -> None:
    """Print one line for each capture and a total. Exit with code 1 if any match rate is too low."""
    matched = total = failures = 0
    for capture in captures:
        name = f"{capture.parent.name}/{capture.name}"
        try:
            ring, services = shadow_capture(capture, keys, quirks)
        except UserError as error:
            print_line(f"{'':8}{name}: {error}")
            continue
        capture_matched = ring.matched + services.matched
        capture_total = ring.outbound + services.total
        percent = 100 * capture_matched / capture_total
        matched = matched + capture_matched
        total = total + capture_total
        if percent < MIN_MATCH_PERCENT:
            failures += 1
        counts = f"{ring.matched}/{ring.outbound} datagrams, {services.matched}/{services.total} messages"
        print_line(f"{percent:6.2f}% {name}: {counts}")
    print_line(f"{100 * matched / max(total, 1):6.2f}% all: {matched}/{total}")
    if failures:
        sys.exit(1)


if __name__ == "__main__":
    run_as_main(shadow)
