"""A report doesn't depend on the packets and token visits that `totemviz explain` leaves out of the timeline."""

import pytest

from tests.recording.recordings import SHIPPED
from tests.tiers import mark_all_but
from totemviz.explain.report import build_explain_report
from totemviz.recording.input_files import InputOpener

NAMES = sorted(path.name for path in SHIPPED.iterdir() if path.is_dir())


@pytest.mark.slow
@pytest.mark.parametrize("name", mark_all_but({"hung-disk", "lost-write", "packet-loss"}, NAMES, pytest.mark.nightly))
def test_outline_gives_the_same_report(name: str) -> None:
    paths = [str(path) for pattern in ("*.pcap.gz", "authkey", "*.conf") for path in (SHIPPED / name).glob(pattern)]
    with InputOpener() as opener:
        full = opener.open_inputs(paths)
        outline = opener.open_inputs(paths)
        outline.needs_packets = False
        assert build_explain_report(outline) == build_explain_report(full)
        assert len(outline.timeline) < len(full.timeline) / 2
