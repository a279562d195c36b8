"""Tests for the formats of queued commands, and for the checks of `ha-manager`."""

import json

import msgspec
import pytest

import totemviz
from tests.ha.harness import HaHarness
from totemviz.protocols.ha import file_formats
from totemviz.sim.host import ha_manager_commands, pve_commands

NOW_S = 1_000
NODE_STATES = {"node1": "online", "node2": "online", "node3": "unknown"}


def run_master(directory, *, queued="", pending=None):
    """Run one round of a new master, with VM 100 on node1. Return the service's status and the master's log."""
    service = {"node": "node1", "state": "started", "uid": "a"} | ({"cmd": pending} if pending else {})
    (directory / "service_config").write_text(json.dumps({"vm:100": {"node": "node1", "state": "started"}}))
    (directory / "manager_status").write_text(json.dumps({"service_status": {"vm:100": service}, "imbalance": 0.5}))
    harness = HaHarness(directory)
    for node in harness.nodes:
        harness.execute(f"power {node} on", "cmdlist")
    harness.files[file_formats.CRM_COMMANDS_PATH] = queued.encode()
    crm = harness.nodes["node1"].crm
    crm.now_s = NOW_S
    harness.run(crm, crm.daemon.run_round())
    return json.loads(harness.files[file_formats.MANAGER_STATUS_PATH])["service_status"]["vm:100"], harness.lines


def test_json_command_migrates_with_options(tmp_path):
    command = '{"node":"node2","options":{"with-conntrack-state":1},"sid":"vm:100","task":"migrate"}'
    service, log = run_master(tmp_path, queued=command)
    assert (service["target"], service["migrate-options"]) == ("node2", {"with-conntrack-state": 1})
    assert log[-1].endswith('(migrate-options = {"with-conntrack-state":1}, node = node1, target = node2)')


@pytest.mark.parametrize("command", ["{", "{}", '{"task":"x"}', '{"task":"migrate"}', '{"task":[]}'])
def test_invalid_json_command_is_logged_and_skipped(tmp_path, command):
    service, log = run_master(tmp_path, queued=f"{command}\nmigrate vm:100 node3\n")
    assert [line.startswith("err") for line in log if command in line] == [True]
    assert service["target"] == "node3"


@pytest.mark.parametrize("options", [[], [{}], [None], [{"bwlimit": 10}]])
def test_pending_move_is_read_from_old_and_new_status_files(tmp_path, options):
    service, _ = run_master(tmp_path, pending=["migrate", "node2", *options])
    assert (service["state"], service["target"]) == ("migrate", "node2")


@pytest.mark.parametrize(
    ("action", "node", "changes", "queued", "is_rejected"),
    [
        ("enable", "node2", {}, b"", False),
        ("enable", "node3", {}, b"", True),
        ("enable", "node3", {}, b"arm-ha\n", False),
        ("enable", "node3", {"timestamp": NOW_S - 31}, b"", False),
        ("enable", "node3", {"node_request": {"node3": {"maintenance": 1}}}, b"", False),
        ("enable", "node2", {"disarm": {"mode": "freeze", "state": "disarmed"}}, b"", True),
        ("disable", "node3", {}, b"", False),
        ("disable", "node4", {}, b"", True),
        ("enable", "node2", {"node_status": {}}, b"", False),
    ],
)
def test_ha_manager_rejects_a_maintenance_request_only_if_it_is_sure(action, node, changes, queued, is_rejected):
    files = {
        "nodes": b"",
        file_formats.RESOURCES_PATH: b"vm: 100\n",
        file_formats.CRM_COMMANDS_PATH: queued,
        file_formats.MANAGER_STATUS_PATH: msgspec.json.encode(
            {"timestamp": NOW_S, "node_status": NODE_STATES} | changes
        ),
    }
    process = pve_commands.ClientProcess(files.get, 1, "node1", NOW_S, 0, lambda: 0)
    first_step = next(ha_manager_commands.set_node_maintenance(process, action, node))
    assert isinstance(first_step, pve_commands.ErrorMessage) == is_rejected


@pytest.mark.slow
@pytest.mark.parametrize("command", ["crm-command disarm-ha ignore", "set vm:120 --state ignored"])
def test_guest_that_ha_ignores_is_migrated_directly(command):
    faults = [f'ha_manager node=1 command="{command}" at=5s', "migrate_guest node=2 vmid=120 target=3 at=30s"]
    run = totemviz.simulate(faults=faults).advance("30s")
    assert set(run._session.world.guests.running_on["vm:120"]) == {3}
