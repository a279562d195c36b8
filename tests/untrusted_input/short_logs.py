"""Short logs of many kinds of incidents, which the fuzzer mutates."""

import re
from pathlib import Path

CASES = {
    name: (expected, forbidden, tuple(lines.splitlines()))
    for name, expected, forbidden, lines in re.findall(
        r"== (.*)\n(.*) [|] ?(.*)\n((?:(?!== ).*\n)*)",
        Path(__file__).with_name("short_logs.txt").read_text(encoding="utf-8"),
    )
}
"""The cases in `short_logs.txt` by name, as (expected kinds, forbidden kinds, log lines)."""
