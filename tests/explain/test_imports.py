"""A report loads only what its input needs."""

import subprocess
import sys

from tests.recording.recordings import SHIPPED

PRINT_CATALOG_LOADS = """
import sys

from totemviz.cli.root import cli
from totemviz.events.logcatalog.matcher import list_messages

cli.main(["explain", *sys.argv[1:]], standalone_mode=False)
print(list_messages.cache_info().misses)
"""


def test_a_report_on_a_capture_does_not_load_the_log_catalog() -> None:
    recording = SHIPPED / "power-loss"
    arguments = [str(recording / "pve1.pcap.gz"), "--authkey", str(recording / "authkey")]
    output = subprocess.check_output([sys.executable, "-c", PRINT_CATALOG_LOADS, *arguments], text=True)
    assert output.splitlines()[-1] == "0"
