"""Tests for the disks that users describe with the figures of pveperf and dd."""

import pytest

from tests.commands import run_totemviz
from totemviz.sim.storage.disk_profiles import get_profile, parse_pveperf


@pytest.mark.parametrize(
    ("rate", "speed"),
    [(1, 12), (80, 12), (81, 90), (118, 90), (250, 110), (480, 110), (481, 300), (900, 1000), (9000, 1000)],
)
def test_unknown_write_speed_gets_a_cautious_guess(rate, speed):
    disk = get_profile(str(rate))
    assert (disk.transfer_mb_per_second, disk.is_speed_guessed) == (speed, True)


@pytest.mark.parametrize(
    ("text", "speed"),
    [("12.5 MB/s", 12.5), ("9,5 MB/s", 9.5), ("281 MB/s", 281), ("1.2 GB/s", 1200), ("850 kB/s", 0.85), ("20", 20)],
)
def test_option_and_dialog_accept_the_speed_that_dd_prints(text, speed):
    disk = get_profile(f"33.18 and {text}")
    assert (disk.fsync_per_second, disk.transfer_mb_per_second, disk.is_speed_guessed) == (33, speed, False)
    assert parse_pveperf("BUFFERED READS:    84.20 MB/sec\nFSYNCS/SECOND:     33.18\nDNS EXT: 20 ms", text) == disk
    assert get_profile(disk.name) == disk, "a saved run stores the name"


@pytest.mark.parametrize(
    ("rate", "speed", "cause"),
    [
        ("1,850", "300", "comma"),
        ("0", "300", "fsync rate"),
        ("250", "1,200 MB/s", "write speed"),
        ("250", "0 MB/s", "write speed"),
        ("250", "", "write speed"),
    ],
)
def test_invalid_figure_is_named(rate, speed, cause):
    with pytest.raises(ValueError, match=cause):
        parse_pveperf(rate, speed)
    result = run_totemviz("run", "--disk", f"{rate} and {speed}", "--headless")
    assert result.returncode == 2
    assert cause in result.stderr
