"""A corosync.conf is used only if it has the nodes that the logs and captures show."""

import re
from functools import cache

import pytest

from tests.explain.reading import EXPIRY, make_log, open_logs
from tests.paths import TESTS
from tests.recording.recordings import SHIPPED
from totemviz.explain.report import build_explain_report
from totemviz.fileio.input_streams import InputSource
from totemviz.filetypes.detection import FileType
from totemviz.report.renderers import render_json

RECORDING = SHIPPED / "hung-disk"
LOGS = tuple(path.read_text(encoding="utf-8") for path in sorted(RECORDING.glob("*.log")))
CONF = (RECORDING / "corosync.conf").read_text(encoding="utf-8")
FOREIGN_CONF = (TESTS / "protocols/corosync/data/proxmox-5-nodes.conf").read_text(encoding="utf-8")
WITHOUT_PVE3 = re.sub(r"node \{\s*name: pve3[^}]*\}", "", CONF)
OTHER_ADDRESSES = CONF.replace("10.77.0.", "10.88.0.")


def open_recording(logs, conf, *, has_capture=False):
    inputs = open_logs(*logs)
    if conf is not None:
        inputs.sources[FileType.CONF].append(InputSource("corosync.conf", content=conf.encode()))
    if has_capture:
        inputs.needs_packets = False
        inputs.sources[FileType.CAPTURE].append(InputSource(RECORDING / "pve1.pcap.gz"))
        inputs.sources[FileType.KEY].append(InputSource(RECORDING / "authkey"))
    return inputs


@cache
def explain(logs, conf, *, has_capture=False):
    return render_json(build_explain_report(open_recording(logs, conf, has_capture=has_capture)))


def list_names(inputs):
    return [node.name for node in inputs.timeline.start.nodes]


@pytest.mark.parametrize(
    ("conf", "difference"),
    [
        (FOREIGN_CONF, "pve1"),
        (CONF.replace("pve3", "ceto"), "pve3"),
        (WITHOUT_PVE3, "pve3"),
        (CONF.replace("nodeid: 3", "nodeid: 4"), "ID 3"),
        (CONF.replace("pve1", "x").replace("pve3", "pve1").replace("name: x", "name: pve3"), "ID 3"),
    ],
    ids=["other cluster", "one other name", "missing node", "other ID", "swapped IDs"],
)
def test_configuration_of_other_nodes_only_adds_a_warning(conf, difference):
    report = explain(LOGS, conf)
    [warning] = report["warnings"]
    assert warning.startswith("corosync.conf: ")
    assert difference in warning
    assert {**report, "warnings": ()} == explain(LOGS, None)


@pytest.mark.parametrize("conf", [CONF.replace("pve3", "ceto"), re.sub(r"name: pve\d", "", WITHOUT_PVE3)])
def test_node_without_a_log_must_match_too(conf):
    assert len(explain(LOGS[:1], conf)["warnings"]) == 1


@pytest.mark.parametrize("name", [r"pve\1.example.com", r"PVE\1"])
def test_other_spelling_of_the_names_changes_nothing(name):
    assert explain(LOGS, re.sub(r"pve(\d)", name, CONF)) == explain(LOGS, CONF)


def test_configuration_without_names_adds_no_node():
    inputs = open_recording(LOGS, re.sub(r"name: pve\d", "", CONF))
    assert list_names(inputs) == ["pve1", "pve2", "pve3"]
    [warning] = inputs.warnings
    assert warning.message.startswith("None of this file's node names") and not warning.is_damage


def test_nodes_without_a_log_get_their_names():
    inputs = open_recording([make_log({0: EXPIRY}, "boreas")], FOREIGN_CONF)
    assert (list_names(inputs), inputs.warnings) == (["atlas", "boreas", "ceto", "doris", "echo"], [])


def test_host_that_is_no_node_is_no_mismatch():
    other = make_log({0: "kernel: I/O error, dev sda, sector 5 op 0x1:(WRITE)"}, "backup")
    assert not explain((make_log({0: EXPIRY}), other), CONF)["warnings"]


@pytest.mark.parametrize(
    "directory", sorted(path.parent for path in SHIPPED.glob("*/corosync.conf")), ids=lambda path: path.name
)
def test_each_log_of_a_recording_matches_its_configuration(directory):
    conf = (directory / "corosync.conf").read_text(encoding="utf-8")
    for path in directory.glob("*.log"):
        assert open_recording([path.read_bytes()], conf).matching_conf is not None, path.name


@pytest.mark.slow
@pytest.mark.parametrize(
    ("logs", "conf"),
    [((), FOREIGN_CONF), ((), WITHOUT_PVE3), (LOGS, OTHER_ADDRESSES)],
    ids=["other", "missing", "logs"],
)
def test_configuration_that_the_capture_contradicts_only_adds_a_warning(logs, conf):
    report = explain(logs, conf, has_capture=True)
    assert len(report["warnings"]) == 1
    assert {**report, "warnings": ()} == explain(logs, None, has_capture=True)


def test_names_that_no_log_confirms_get_a_warning():
    log = "Dec 25 18:57:50 notice  [QUORUM] Members[2]: 1 2\n"
    assert "None of this file" in str(explain((log,), FOREIGN_CONF))
    assert "None of this file" in str(explain(LOGS, re.sub(r" name: \w+", "", CONF)))
    assert "None of this file" not in str(explain(LOGS, CONF))


def test_truncated_list_of_pmxcfs_contradicts_no_id():
    members = "pmxcfs[1003]: [dcdb] notice: members: 1/1003, 2/1003, 3/1003"
    log = make_log({0: members, 1: members[:-2]}, "pve3")
    assert not [warning for warning in explain((log,), CONF)["warnings"] if warning.startswith("corosync.conf")]
