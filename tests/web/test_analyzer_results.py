"""What the log analyzer offers for captures, configurations, and saved runs. `test_analyzer.py` uses a browser."""

import json
import shutil
from pathlib import Path

import pytest

from tests.explain.reading import SAMPLE_LOGS
from totemviz.examples.recordings import find_recording
from totemviz.sim.scenario import generate_proxmox_conf
from totemviz.web.log_analyzer import analyze_files

RECORDING = find_recording("one-write").directory
LOG = SAMPLE_LOGS / "card-hangs.log"
CAPTURE = RECORDING / "pve1.pcap.gz"


def analyze(*paths: Path | str, added: tuple[Path, ...] = ()) -> dict:
    return json.loads(analyze_files([*map(str, paths)], [*map(str, added)]))


@pytest.mark.slow
def test_capture_without_its_key_leaves_the_report_and_asks_for_the_key() -> None:
    result = analyze(LOG, CAPTURE)
    assert result["details"] == analyze(LOG)["details"]
    for each in result, analyze(CAPTURE):
        assert each["needsKey"] and not each.get("canSimulate")
        assert "/etc/corosync/authkey" in each["headline"] and "--authkey" not in each["headline"]


@pytest.mark.slow
def test_capture_with_its_key_gets_a_report() -> None:
    result = analyze(CAPTURE, RECORDING / "authkey")
    assert result["hasCapture"] and result["canSimulate"] and result["post"]
    assert not result.get("isForSimulator")


@pytest.mark.slow
def test_capture_with_a_wrong_key_leaves_the_report(tmp_path: Path) -> None:
    (tmp_path / "authkey").write_bytes(bytes(range(256)))
    result = analyze(LOG, CAPTURE, tmp_path / "authkey")
    assert result["charts"] and CAPTURE.name in result["headline"]


def test_scenario_is_for_the_simulator_only_if_it_is_added_by_itself() -> None:
    scenario = RECORDING / "scenario.toml"
    assert analyze(LOG, scenario, added=(scenario,))["isForSimulator"]
    assert analyze(LOG, scenario, added=(LOG, scenario))["post"]


@pytest.mark.parametrize("bad_line", ["  cluster_name <b>", "  token: soon"])
def test_bad_line_of_a_configuration_is_quoted_and_the_simulator_is_not_offered(bad_line: str) -> None:
    conf = generate_proxmox_conf(3)
    assert analyze(conf)["canSimulate"]
    result = analyze(conf.replace("totem {\n", f"totem {{\n{bad_line}\n"))
    assert bad_line.strip().replace("<b>", "&lt;b&gt;") in result["headline"].partition("<pre>")[2]
    assert not result["canSimulate"]


def test_timeline_has_both_color_schemes() -> None:
    charts = analyze(LOG)["charts"]
    assert charts["dark"] != charts["light"]


def test_no_input_with_a_key_is_offered_for_storage(tmp_path):
    directory = find_recording("hung-disk").directory
    archive = shutil.make_archive(tmp_path / "keys", "tar", directory, "authkey")
    log = directory / "pve3.log"
    assert analyze(log, directory / "authkey", archive)["keylessNames"] == [str(log)]


def test_a_folder_is_not_offered_for_storage_because_a_skipped_file_can_be_a_key(tmp_path):
    shutil.copy(LOG, tmp_path)
    (tmp_path / "pve-root-ca.key").write_text("-----BEGIN PRIVATE KEY-----\n")
    assert analyze(tmp_path, CAPTURE)["keylessNames"] == [str(CAPTURE)]
