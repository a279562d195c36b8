"""The Timeline picture on the log analyzer's page, and the link that shares it."""

import base64
import json
import re
import zlib
from pathlib import Path
from xml.etree import ElementTree as ET

import pytest

from tests.explain.reading import CASES, SAMPLE_LOGS
from totemviz.web.log_analyzer import analyze_files, render_shared_timeline_picture

ALL_LOGS = sorted([*SAMPLE_LOGS.glob("*.log"), *CASES.glob("log-*.txt")])
MAX_LINK_LENGTH = 4000


def analyze(log: Path) -> dict[str, str]:
    return json.loads(analyze_files([str(log)]))


def read_text(svg: str) -> str:
    return " ".join(ET.fromstring(svg).itertext())


def open_link(content: object) -> dict[str, str]:
    return json.loads(
        render_shared_timeline_picture(base64.urlsafe_b64encode(zlib.compress(json.dumps(content).encode())).decode())
    )


def test_picture_shows_the_steps_of_the_incident() -> None:
    text = read_text(analyze(SAMPLE_LOGS / "card-hangs.log")["charts"]["dark"])
    assert all(words in text for words in ("NIC hang", "no quorum", "fenced"))


def test_picture_shows_the_incident_that_the_summary_describes(tmp_path: Path) -> None:
    (tmp_path / "journal.txt").write_text(
        "2026-03-02T08:00:00+00:00 pve1 corosync[10]:   [TOTEM ] Retransmit List: 35\n"
        "2026-03-02T10:00:00+00:00 pve1 watchdog-mux[7]: client (PID 9) watchdog expired - disable watchdog updates\n"
    )
    assert "fenced" in read_text(analyze(tmp_path / "journal.txt")["charts"]["dark"])


def test_shared_link_has_the_picture() -> None:
    result = analyze(SAMPLE_LOGS / "card-hangs.log")
    (encoded,) = re.findall(r"#outage=([\w=-]+)", result["post"][1])
    shared = json.loads(render_shared_timeline_picture(encoded))
    assert shared["headline"] == result["headline"]
    assert shared["charts"]["dark"] == result["charts"]["dark"]
    for damaged in ("", "!", encoded[:50], "eJyLjgUAARUAuQ=="):
        assert "Copy the entire link" in json.loads(render_shared_timeline_picture(damaged))["error"]


def test_a_forged_link_cannot_inject_markup() -> None:
    style = ["#ffffff", "#000000", False]
    assert "<script>" not in open_link(["x", [[style], [[["<script>", 0]]]]])["charts"]["dark"]
    for picture in ([[['"><script>', *style[1:]]], [[["a", 0]]]], [[style], [[["a", 1]]]], [[style], [[["", 0]]]]):
        assert "error" in open_link(["x", picture])


def test_log_without_a_sequence_of_events_has_no_picture() -> None:
    assert not analyze(CASES / "log-authkey-gone.txt")["charts"]


@pytest.mark.slow
@pytest.mark.parametrize("log", ALL_LOGS, ids=lambda log: f"{log.parent.name}-{log.stem}")
def test_every_picture_is_valid_and_fits_into_a_link(log: Path) -> None:
    result = analyze(log)
    assert not result["charts"] or read_text(result["charts"]["dark"]).strip()
    assert all(len(link) < MAX_LINK_LENGTH for link in re.findall(r"#outage=[\w=-]+", result["post"][1]))


def test_picture_and_report_agree_on_how_long_a_watchdog_was_not_updated() -> None:
    result = analyze(CASES / "log-switch-outage-two-fenced.txt")
    durations = re.findall(
        r"updated for ([\d.]+) s",
        read_text(result["charts"]["dark"]) + (result["headline"] + result["details"]).partition("messages mean")[0],
    )
    assert set(durations) == {"60.0"}
