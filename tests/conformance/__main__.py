"""``python -m tests.conformance CAPTURE``: our machines in the place of a recorded node, and how they compare."""

from __future__ import annotations

import sys
from pathlib import Path

import click
import msgspec

from tests.commands import serve
from tests.conformance.table import captures_in, shadowed
from totemviz.cli.output import authkey_option, say, say_json
from totemviz.errors import UserError
from totemviz.replay.capture.crypto import Keys

SHOWN_DIFFERENCES = 20
WANTED_PERCENT = 99.5
"""A machine that is busy leaves some things open; below this ours went another way."""


@click.command()
@click.argument("paths", metavar="CAPTURE...", nargs=-1, required=True)
@authkey_option
@click.option("--json", "as_json", is_flag=True, help="Print one JSON object for each capture.")
def shadow(paths: tuple[str, ...], authkeys: tuple[str, ...], as_json: bool) -> None:
    """Put our ring and our services in the place of the node that made CAPTURE, and compare what both sent.

    Of a folder all captures are taken, each with the key and the corosync.conf that lie beside it.
    """
    keys = Keys.load(authkeys) if authkeys else None
    files = [file for path in map(Path, paths) for file in (captures_in(path) if path.is_dir() else [path])]
    if len(files) == 1:
        _tell(files[0], keys, as_json)
    else:
        _tell_all(files, keys)


def _tell(capture: Path, keys: Keys | None, as_json: bool) -> None:
    ring, services = shadowed(capture, keys)
    if as_json:
        say_json(msgspec.to_builtins(ring) | {"services": msgspec.to_builtins(services)})
        return
    say(f"node {ring.node}: {ring.matched} of {ring.outbound} datagrams match, {ring.off_time} of them off time")
    if ring.not_compared:
        say(f"  {ring.not_compared} not compared: sent before the capture shows enough")
    if ring.taken_up:
        say(f"  {ring.taken_up}× ours lost the way, as if something was not captured, and took up the real state")
    say(f"services: {services.matched} of {services.total} messages match")
    shown = [f"{d.time_ns / 1e9:.6f} s, {d.type} {d.field}: {d.expected}, ours {d.got}" for d in ring.mismatches]
    shown += [f"ring {d.ring_id} seq {d.seq:x}, {d.type}: {d.expected}, ours {d.got}" for d in services.mismatches]
    for line in shown[:SHOWN_DIFFERENCES]:
        say(line)
    if len(shown) > SHOWN_DIFFERENCES:
        say(f"… and {len(shown) - SHOWN_DIFFERENCES} more; --json has them all")


def _tell_all(captures: list[Path], keys: Keys | None) -> None:
    """A line for each, and the sum; the exit code is 1 if one agrees too little."""
    matched = total = few = 0
    for capture in captures:
        name = f"{capture.parent.name}/{capture.name}"
        try:
            ring, services = shadowed(capture, keys)
        except UserError as error:
            say(f"{'':8}{name}: {error}")
            continue
        same, all_ = ring.matched + services.matched, ring.outbound + services.total
        percent = 100 * same / all_
        matched, total, few = matched + same, total + all_, few + (percent < WANTED_PERCENT)
        told = f"{ring.matched}/{ring.outbound} datagrams, {services.matched}/{services.total} messages"
        say(f"{percent:6.2f}% {name}: {told}")
    say(f"{100 * matched / max(total, 1):6.2f}% all: {matched}/{total}")
    if few:
        sys.exit(1)


if __name__ == "__main__":
    serve(shadow)
