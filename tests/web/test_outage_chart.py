"""The outage chart, which shows when each node was unavailable."""

from __future__ import annotations

import json
import re
from itertools import pairwise
from pathlib import Path
from xml.etree import ElementTree as ET

import pytest

from tests.diagnosis import diagnose_logs
from totemviz.diagnosis.incident.finding import NodeCondition
from totemviz.diagnosis.incident.outage_chart import build_outage_chart
from totemviz.session.inputs import InputOpener
from totemviz.web.outage_chart import MAX_CHART_NODES, render_outage_chart
from totemviz.web.report import analyze_files, render_shared_chart

DIAGNOSIS_TESTS = Path(__file__).parents[1] / "diagnosis"
EXAMPLE_LOGS = DIAGNOSIS_TESTS / "incident" / "golden"
ALL_LOGS = sorted([*EXAMPLE_LOGS.glob("*.log"), *DIAGNOSIS_TESTS.glob("cases/log-*/*.txt")])


def read_outages(log_name: str) -> dict[str, list[tuple[str, int, int | None]]]:
    """Return the (condition, start, end) of each outage by node. Times are seconds since the first outage."""
    chart = build_outage_chart(diagnose_logs(EXAMPLE_LOGS / log_name))
    assert chart is not None
    first_s = min(interval.since_ns for intervals in chart.nodes.values() for interval in intervals) // 10**9
    return {
        node: [
            (condition, start_ns // 10**9 - first_s, end_ns and end_ns // 10**9 - first_s)
            for condition, start_ns, end_ns in intervals
        ]
        for node, intervals in chart.nodes.items()
    }


def test_chart_has_the_start_and_end_of_each_outage() -> None:
    assert read_outages("card-hangs.log") == {
        "2": [],
        "3": [],
        "alpha": [(NodeCondition.ISOLATED, 0, 61), (NodeCondition.FENCED, 61, None)],
    }
    assert read_outages("guest-paused.log") == {"beta": [(NodeCondition.PAUSED, 0, 12)]}
    assert read_outages("planned-reboot.log") == {"3": [(NodeCondition.OFFLINE, 0, 173)], "alpha": []}


def test_shared_link_has_the_chart_and_hides_names_if_anonymous() -> None:
    result = json.loads(analyze_files([str(EXAMPLE_LOGS / "card-hangs.log")]))
    for (_, html), expected_name in ((result["post"], "alpha"), (result["anonymousPost"], "node-a")):
        (encoded,) = re.findall(r"#outage=([\w=-]+)", html)
        shared = json.loads(render_shared_chart(encoded))
        assert shared["html"] in result["html"].replace("alpha", expected_name)
        assert {name for name in ("alpha", "node-a") if name in shared["chart"]} == {expected_name}
    for damaged in ("", "!", encoded[:50], "eJyLjgUAARUAuQ=="):
        assert "Copy the entire link" in json.loads(render_shared_chart(damaged))["error"]


def test_log_of_a_failed_start_has_no_chart() -> None:
    assert build_outage_chart(diagnose_logs(EXAMPLE_LOGS / "stale-conf.log")) is None


@pytest.mark.parametrize("log", ALL_LOGS, ids=lambda log: f"{log.parent.name}-{log.stem}")
def test_bars_are_visible_and_do_not_overlap(log: Path) -> None:
    with InputOpener() as opener:
        chart = build_outage_chart(opener.open_inputs([str(log)]).diagnosis)
    if chart is None:
        return
    for intervals in chart.nodes.values():
        for earlier, later in pairwise(intervals):
            assert earlier.until_ns is not None and earlier.until_ns <= later.since_ns
    bars = ET.fromstring(render_outage_chart(chart)).findall(".//i")
    assert 0 < len(bars) <= MAX_CHART_NODES * max(map(len, chart.nodes.values()))
    assert all(float(re.findall(r"width:([\d.]+)%", bar.get("style", ""))[0]) > 0 for bar in bars)
