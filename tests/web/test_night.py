"""The picture of a night: who was away, from when to when. It shows what the findings say, whatever the log."""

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
from totemviz.web import report
from totemviz.web.outage_chart import MOST, picture

DIAGNOSIS = Path(__file__).parents[1] / "diagnosis"
STORIES = DIAGNOSIS / "incident" / "stories"
LOGS = sorted([*STORIES.glob("*.log"), *DIAGNOSIS.glob("cases/log-*/*.txt")])


def away(story: str) -> dict[str, list[tuple[str, int, int | None]]]:
    """Each node's spells of a story, in seconds from its first one."""
    seen = build_outage_chart(diagnose_logs(STORIES / story))
    assert seen is not None
    first_s = min(spell.since_ns for spells in seen.nodes.values() for spell in spells) // 10**9
    return {
        node: [(fate, since // 10**9 - first_s, until and until // 10**9 - first_s) for fate, since, until in spells]
        for node, spells in seen.nodes.items()
    }


def test_who_was_away_is_drawn_from_when_to_when() -> None:
    assert away("card-hangs.log") == {
        "2": [],
        "3": [],
        "alpha": [(NodeCondition.CUT_OFF, 0, 61), (NodeCondition.RESET, 61, None)],
    }
    assert away("guest-paused.log") == {"beta": [(NodeCondition.STILL, 0, 12)]}
    assert away("planned-reboot.log") == {"3": [(NodeCondition.OFF, 0, 173)], "alpha": []}


def test_a_link_shows_the_film_and_nobodys_names() -> None:
    given = json.loads(report.explained([str(STORIES / "card-hangs.log")]))
    for (_, html), name in ((given["named"], "alpha"), (given["anonymous"], "node-a")):
        (packed,) = re.findall(r"#seen=([\w=-]+)", html)
        seen = json.loads(report.shared([packed]))
        assert seen["html"] in given["html"].replace("alpha", name)
        assert {one for one in ("alpha", "node-a") if one in seen["film"]} == {name}
    for damaged in ("", "!", packed[:50], "eJyLjgUAARUAuQ=="):
        assert "copy it again" in json.loads(report.shared([damaged]))["refused"]


def test_a_log_of_a_start_alone_has_no_picture() -> None:
    assert build_outage_chart(diagnose_logs(STORIES / "stale-conf.log")) is None


@pytest.mark.parametrize("log", LOGS, ids=lambda log: f"{log.parent.name}-{log.stem}")
def test_any_night_can_be_drawn(log: Path) -> None:
    with InputOpener() as opener:
        seen = build_outage_chart(opener.open_inputs([str(log)]).diagnosis)
    if seen is None:
        return
    for spells in seen.nodes.values():
        assert all(one.until_ns is not None and one.until_ns <= after.since_ns for one, after in pairwise(spells))
    bars = ET.fromstring(picture(seen)).findall(".//i")
    assert 0 < len(bars) <= MOST * max(map(len, seen.nodes.values()))
    assert all(float(re.findall(r"width:([\d.]+)%", bar.get("style", ""))[0]) > 0 for bar in bars)
