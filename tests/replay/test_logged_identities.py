"""Tests that the views don't invent, duplicate, or confuse the nodes, processes, and rings that real logs name."""

import random
import shutil
from itertools import combinations
from pathlib import Path

import pytest

from tests.diagnosis.incident.test_timeline_events import CASES, open_files
from tests.replay.latest_lines import check_files, cut_excerpt
from tests.replay.test_log_claims import diagnose
from tests.replay.test_log_excerpts import open_lines
from tests.replay.test_read_back import fold
from tests.replay.test_shown_facts import draw_cluster, draw_lanes
from totemviz.lessons.recordings import find_recording
from totemviz.narration.event_text import describe_event
from totemviz.state.cluster import ClusterState
from totemviz.state.facts import UNKNOWN_FACT, read_guest_fact
from totemviz.totem.effects import Log
from totemviz.trace.timeline import Timeline
from totemviz.units import SECOND

KNET, TOTEM, QUORUM = (f"corosync[5]: [{tag}] " for tag in ("KNET  ", "TOTEM ", "QUORUM"))


def list_names(timeline: Timeline) -> list[str]:
    return [node.name for node in timeline[0].body.nodes]


def describe_events(timeline: Timeline) -> str:
    """Return the text of the event list, without the log lines."""
    state, texts = ClusterState(), []
    for event in timeline:
        state.apply(event)
        texts += [] if isinstance(event.body, Log) else [describe_event(event, state)]
    return "\n".join(texts)


def test_own_id_in_the_warnings_of_a_start_is_not_another_node(tmp_path: Path) -> None:
    timeline = open_lines(
        tmp_path,
        "00 pve2 corosync[5]: [MAIN  ] Corosync Cluster Engine 3.1.7 starting up",
        f"01 pve2 {KNET}host: host: 2 (passive) best link: 0 (pri: 0)",
        f"01 pve2 {KNET}host: host: 2 has no active links",
        f"03 pve2 {QUORUM}Members[2]: 1 2",
    )
    assert list_names(timeline) == ["node 1", "pve2"]


def test_host_is_not_the_node_that_joins_its_ring(tmp_path: Path) -> None:
    timeline = open_lines(tmp_path, f"00 pve1 {TOTEM}A new membership (1.12) was formed. Members joined: 3")
    assert list_names(timeline) == ["pve1", "node 3"]


@pytest.mark.parametrize("line", [f"{KNET}rx: host: 1 link: 0 is up", "corosync[5]: Config reload requested by node 1"])
def test_host_does_not_take_an_id_that_a_line_gives_to_another_node(tmp_path: Path, line: str) -> None:
    assert list_names(open_lines(tmp_path, f"00 oak {line}")) == ["node 1", "oak"]


def test_guessed_id_of_a_healthy_node_is_marked(tmp_path: Path) -> None:
    timeline = open_lines(tmp_path, f"00 oak {QUORUM}Members[2]: 1 2")
    assert "assumed to be node 1" in draw_cluster(timeline, 0)


def test_host_that_might_appear_twice_is_marked(tmp_path: Path) -> None:
    timeline = open_lines(
        tmp_path,
        f"00 oak {KNET}link: host: 2 link: 0 is down",
        "50 elm pve-ha-lrm[6]: status change wait_for_agent_lock => active",
    )
    assert "might be node 2" in draw_cluster(timeline, 0)
    assert "Might also appear under another name: elm." in draw_lanes(timeline)


@pytest.mark.parametrize("host", ["pve1.example.com ", ""])
def test_guest_does_not_run_twice_because_a_log_names_its_node_differently(tmp_path: Path, host: str) -> None:
    timeline = open_lines(
        tmp_path,
        f"00 {host}pve-ha-crm[6]: recover service 'vm:100' from fenced node 'pve3' to node 'pve1'",
        f"09 {host}pve-ha-lrm[7]: service status vm:100 started",
    )
    screen = draw_cluster(timeline, 600)
    assert screen.count("● VM 100") == 1
    assert (list_names(timeline) == ["pve1", "pve3"]) if host else ("might be pve1" in screen)


def test_guest_does_not_run_twice_because_a_log_lacks_its_stop(tmp_path: Path) -> None:
    started = "pve-ha-lrm[7]: service status vm:100 started"
    timeline = open_lines(tmp_path, f"00 pve1 {started}", f"20 pve1 {started}", f"40 pve2 {started}")
    assert "twice" not in draw_cluster(timeline, 30) + draw_cluster(timeline, 50)


@pytest.mark.parametrize(
    ("down", "up"),
    [
        ("mlx5_core 0000:01:00.0 ens1: Link down", "mlx5_core 0000:01:00.0 ens1: Link up"),
        ("r8152 2-1:1.0 enx0: carrier off", "r8152 2-1:1.0 enx0: carrier on"),
        ("vmbr0: port 1(eno1) entered disabled state", "vmbr0: port 1(eno1) entered forwarding state"),
        ("bond0: now running without any active interface!", "bond0: active interface up!"),
        ("bond0: (slave eno1): link status definitely down", "bond0: (slave eno1): link status definitely up"),
    ],
)
def test_each_kind_of_nic_failure_can_end(tmp_path: Path, down: str, up: str) -> None:
    timeline = open_lines(tmp_path, f"00 pve1 kernel: {down}", f"09 pve1 kernel: {up}")
    assert "NIC is down" in draw_cluster(timeline, 5)
    assert "NIC is down" not in draw_cluster(timeline, 10)


def test_stopped_daemons_lose_their_states(tmp_path: Path) -> None:
    timeline = open_lines(
        tmp_path,
        "00 pve1 pmxcfs[4]: [dcdb] notice: all data is up to date",
        "01 pve1 pve-ha-crm[6]: status change slave => master",
        "02 pve1 pve-ha-lrm[7]: status change wait_for_agent_lock => active",
        "10 pve1 pve-ha-lrm[7]: server stopped",
        "11 pve1 pve-ha-crm[6]: server stopped",
        "12 pve1 pmxcfs[4]: [main] notice: exit proxmox configuration filesystem (0)",
    )
    node = fold(timeline, 20 * SECOND).nodes[1]
    assert (node.crm_state, node.ha_lock, node.dcdb_mode) == ("stopped", "", "")


def test_node_id_0_is_not_everybody(tmp_path: Path) -> None:
    timeline = open_lines(tmp_path, f"00 oak {TOTEM}A new membership (127.0.0.1:92) was formed. Members joined: 0")
    assert "everybody" not in describe_events(timeline)


@pytest.mark.parametrize("end", ["1002 10\\", "1002\\", "1002 \\"])
def test_member_list_continues_on_the_next_line(tmp_path: Path, end: str) -> None:
    timeline = open_lines(tmp_path, f"00 oak {QUORUM}Members[3]: 1001 {end}", f"00 oak {QUORUM}Members[3]: 1003")
    assert [node.nodeid for node in timeline[0].body.nodes] == [1001, 1002, 1003]


@pytest.mark.parametrize(
    "line", [f"{QUORUM}Members[9]: 1 2 3...", f"{TOTEM}A new membership (1.c) was formed. Members"]
)
def test_incomplete_members_are_not_listed_or_counted(tmp_path: Path, line: str) -> None:
    timeline = open_lines(tmp_path, f"00 pve1 {line}")
    assert " with " not in describe_events(timeline) + draw_cluster(timeline, 0)


def test_debug_lines_do_not_reuse_the_old_ring_id_or_invent_join_sets(tmp_path: Path) -> None:
    timeline = open_lines(
        tmp_path,
        f"00 pve1 {TOTEM}A new membership (1.10) was formed. Members joined: 2",
        f"00 pve1 {QUORUM}Members[2]: 1 2",
        f"10 pve1 {TOTEM}entering GATHER state from 11(merge during join).",
        f"11 pve1 {TOTEM}entering COMMIT state.",
        f"12 pve1 {TOTEM}entering OPERATIONAL state.",
    )
    assert "proc none" not in draw_cluster(timeline, 10)
    assert "1.10" not in draw_cluster(timeline, 11) + describe_events(timeline).partition("enters gather")[2]


def test_refused_second_instance_does_not_stop_the_running_daemon(tmp_path: Path) -> None:
    timeline = open_lines(
        tmp_path,
        f"00 pve1 {QUORUM}Members[2]: 1 2",
        "00 pve1 pmxcfs[4]: [status] notice: node has quorum",
        "10 pve1 corosync[8]: [MAIN  ] Corosync Cluster Engine 3.1.7 starting up",
        "10 pve1 corosync[8]: [MAIN  ] Corosync Cluster Engine exiting with status 18 at main.c:1.",
        "20 pve1 pmxcfs[9]: [main] crit: unable to acquire pmxcfs lock: Resource temporarily unavailable",
        f"30 pve1 {KNET}rx: host: 2 link: 0 is up",
    )
    assert "starts on" not in describe_events(timeline)
    assert "2 members" in draw_cluster(timeline, 15)


def test_ha_states_claim_no_more_than_their_lines(tmp_path: Path) -> None:
    changes = "startup => wait_for_quorum", "wait_for_quorum => slave", "slave => master", "maintenance => active"
    text = describe_events(open_lines(tmp_path, *(f"00  status change {change}" for change in changes)))
    assert "this node becomes the HA master" in text
    assert not any(claim in text for claim in ("waiting for quorum", "another node is", "acquires"))


def test_members_that_follow_a_change_of_quorum_are_shown(tmp_path: Path) -> None:
    quorate = "This node is within the primary component and will provide service."
    timeline = open_lines(tmp_path, f"00 pve1 {QUORUM}{quorate}", f"00 pve1 {QUORUM}Members[2]: 1 2")
    assert "2 members" in draw_cluster(timeline, 1)


@pytest.mark.parametrize(
    "lines",
    [
        ["10 pve1 systemd[4567]: Reached target shutdown.target - Shutdown."],
        ["10 pve1 sudo[77]: bob : USER=root ; COMMAND=/usr/sbin/qm shutdown 100"],
        ["10 pve1 systemd-journald[3]: Journal stopped"],
        [
            "10 pve1 systemd[1]: corosync.service: Main process exited, code=killed, status=11/SEGV",
            "11 pve1 systemd[1]: Stopped corosync.service - Corosync Cluster Engine.",
        ],
    ],
)
def test_lines_that_resemble_a_shutdown_are_no_clean_stop(tmp_path: Path, lines: list[str]) -> None:
    alive = "pve1 pmxcfs[4]: [dcdb] notice: data verification successful"
    timeline = open_lines(tmp_path, f"00 {alive}", *lines, f"20 {alive}", "59 pve1 kernel: Linux version 6.8.12")
    assert "clean" not in describe_events(timeline)


def test_start_of_watchdog_mux_ends_the_reset(tmp_path: Path) -> None:
    timeline = open_lines(
        tmp_path,
        "00 pve1 kernel: softdog: Initiating system reboot",
        "40 pve1 watchdog-mux[3]: Watchdog driver 'Software Watchdog', version 0",
    )
    assert not fold(timeline, 41 * SECOND).nodes[1].is_powered_off


def test_port_that_joins_a_bridge_has_not_lost_its_link(tmp_path: Path) -> None:
    port = "00 pve1 kernel: vmbr0v20: port 1(eno1.20) entered {} state"
    assert "down" not in describe_events(open_lines(tmp_path, port.format("disabled"), port.format("forwarding")))


def test_guest_that_fails_to_migrate_is_not_down(tmp_path: Path) -> None:
    lanes = draw_lanes(open_lines(tmp_path, "00 pve1 pve-ha-lrm[7]: service vm:100 not moved (migration error)"))
    assert "can't migrate" in lanes
    assert "down" not in lanes


def test_host_with_an_unknown_id_is_not_missing_from_the_membership(tmp_path: Path) -> None:
    lines = f"00 pve1 {QUORUM}Members[2]: 1 2", "09 elm pve-ha-lrm[6]: status change wait_for_agent_lock => active"
    assert "without elm" not in draw_lanes(open_lines(tmp_path, *lines))


def test_exit_that_another_node_requested_is_not_unexpected(tmp_path: Path) -> None:
    timeline = open_lines(
        tmp_path,
        "00 pve2 corosync[5]: [CFG   ] Killed by node 1 : request",
        "00 pve2 corosync[5]: [MAIN  ] Corosync Cluster Engine exiting with status -1 at cfg.c:1.",
    )
    assert "exits (stopped)" in describe_events(timeline)
    assert "unexpected" not in describe_events(timeline)


@pytest.mark.parametrize(
    ("status", "change"), [("started", "'started' to 'migrate'"), ("stopped", "'stopped' to 'started'")]
)
def test_request_of_the_master_outdates_the_state_of_a_guest(tmp_path: Path, status: str, change: str) -> None:
    timeline = open_lines(
        tmp_path,
        f"00 pve1 pve-ha-lrm[7]: service status vm:100 {status}",
        f"09 pve1 pve-ha-crm[6]: service 'vm:100': state changed from {change}",
    )
    state = fold(timeline, 10 * SECOND)
    assert read_guest_fact(state, state.guests["vm:100"]) == UNKNOWN_FACT


@pytest.mark.slow
def test_host_of_a_log_is_not_drawn_next_to_its_id_in_a_capture(tmp_path: Path) -> None:
    directory = find_recording("power-loss").directory
    for name in ("pve1.pcap.gz", "authkey"):
        shutil.copy(directory / name, tmp_path)
    lines = (directory / "pve2.log").read_text().splitlines(keepends=True)
    (tmp_path / "pve2.log").write_text("".join(line for line in lines if "is down" in line))
    _, second, _ = open_files(tmp_path).timeline[0].body.nodes
    assert (second.name, second.is_id_assumed) == ("pve2", True)


def test_fork_at_the_start_of_pmxcfs_is_no_restart(tmp_path: Path) -> None:
    timeline = open_lines(
        tmp_path,
        "00 pve1 pmxcfs[4]: [main] notice: resolved node name 'pve1' to '192.0.2.1' for default node IP address",
        "00 pve1 pmxcfs[9]: [quorum] crit: quorum_initialize failed: 2",
    )
    assert "restarted" not in describe_events(timeline)


def test_same_members_are_shown_again_after_a_restart(tmp_path: Path) -> None:
    timeline = open_lines(tmp_path, f"00 pve1 {QUORUM}Members[2]: 1 2", "30 pve1 corosync[6]: [QUORUM] Members[2]: 1 2")
    assert "2 members" in draw_cluster(timeline, 31)


@pytest.mark.slow
def test_facts_agree_with_the_latest_line_of_real_logs_and_their_excerpts(tmp_path: Path) -> None:
    for path in sorted(CASES.glob("log-*/journal.txt")):
        assert check_files(path) == [], path.parent.name
    for seed in range(40):
        name = ("partition", "power-loss", "hung-disk", "corosync-paused")[seed % 4]
        logs = sorted(find_recording(name).directory.glob("*.log"))
        (tmp_path / "excerpt.txt").write_text(cut_excerpt(logs, random.Random(seed)))
        assert check_files(tmp_path / "excerpt.txt") == [], seed


OLD_STARTUP = (
    "corosync[5]: [MAIN  ] Corosync Cluster Engine ('2.4.3'): started and ready to provide service.",
    TOTEM + "adding new UDPU member {10.0.0.3}",
    TOTEM + "A new membership (10.0.0.2:4) was formed. Members joined: 2",
    TOTEM + "A new membership (10.0.0.1:8) was formed. Members joined: 1 3",
    QUORUM + "Members[3]: 1 2 3",
)
NEW_STARTUP = (
    "corosync[5]: [MAIN  ] Corosync Cluster Engine 3.1.7 starting up",
    QUORUM + "Sync members[1]: 2",
    QUORUM + "Sync joined[1]: 2",
    TOTEM + "A new membership (2.5) was formed. Members joined: 2",
    QUORUM + "Sync members[3]: 1 2 3",
    QUORUM + "Sync joined[2]: 1 3",
    TOTEM + "A new membership (1.9) was formed. Members joined: 1 3",
    QUORUM + "Members[3]: 1 2 3",
)


@pytest.mark.parametrize("startup", [OLD_STARTUP, NEW_STARTUP])
def test_no_part_of_a_startup_separates_the_host_from_its_id(tmp_path: Path, startup: tuple[str, ...]) -> None:
    for first, end in combinations(range(len(startup) + 1), 2):
        lines = [f"00 oak {line}" for line in startup[first:end]]
        nodes = {node.name: node for node in open_lines(tmp_path, *lines)[0].body.nodes}
        assert "node 2" not in nodes or nodes["oak"].is_id_ambiguous or 2 in nodes["oak"].might_be, lines
        diagnosis = diagnose(*(f"00:{line}" for line in lines))
        named = diagnosis.history.resolve_names(node for finding in diagnosis.events for node in finding.nodes)
        assert not {"oak", "2"} <= named, lines


def test_host_is_the_first_node_to_join_after_it_configures_its_peers(tmp_path: Path) -> None:
    timeline = open_lines(tmp_path, *(f"00 oak {line}" for line in OLD_STARTUP[1:4]))
    assert list_names(timeline) == ["node 1", "oak", "node 3"]


def test_pmxcfs_log_without_host_names_belongs_to_the_node_that_it_names(tmp_path: Path) -> None:
    (tmp_path / "debug.log").write_text(
        "1797524844.271478 [main] notice: resolved node name 'pve2' to '10.0.0.2' for default node IP address\n"
        "1797524844.425280 [status] notice: node has quorum\n"
    )
    assert list_names(open_files(tmp_path / "debug.log").timeline) == ["pve2"]


FORMED = TOTEM + "A new membership ({}) was formed. Members {}"


@pytest.mark.parametrize(
    ("lines", "names"),
    [
        ([FORMED.format("8.20", "left: 7")], ["node 7", "oak1"]),
        ([FORMED.format("10.0.0.1:8", "joined: 1 left: 1"), QUORUM + "Members[2]: 1 2"], ["node 1", "oak1"]),
        ([FORMED.format("10.0.0.1:8", "joined: 900 left: 900")], ["node 900", "oak1"]),
        ([FORMED.format("10.0.0.1:8", "joined: 900")], ["node 900", "oak1"]),
        (["pmxcfs[7]: [dcdb] notice: members: 1/7, 2/8"], ["oak1", "node 2"]),
        (
            [
                TOTEM + "The network interface [10.0.0.1] is now up.",
                FORMED.format("10.0.0.1:4", "joined: 900"),
                FORMED.format("10.0.0.1:8", "joined: 901"),
            ],
            ["oak1", "node 901"],
        ),
    ],
)
def test_short_excerpt_keeps_the_host_and_its_peer_apart(tmp_path: Path, lines: list[str], names: list[str]) -> None:
    assert list_names(open_lines(tmp_path, *(f"00 oak1 {line}" for line in lines))) == names


@pytest.mark.parametrize(
    ("line", "names"),
    [
        (f"{KNET}link: host: 3 link: 0 is down", ["oak", "fir", "node 3"]),
        ("pmxcfs[22]: [dcdb] notice: synced members: 1/11, 2/22", ["oak", "fir", "node 3"]),
        ("corosync[5]: [SERV  ] Unloading all Corosync service engines.", ["oak", "node 2", "fir"]),
    ],
)
def test_host_without_a_logged_membership_is_drawn_once(tmp_path: Path, line: str, names: list[str]) -> None:
    timeline = open_lines(
        tmp_path,
        f"05 fir {line}",
        f"05 oak {TOTEM}A new membership (1.9) was formed. Members left: 3",
        f"05 oak {QUORUM}Members[2]: 1 2",
    )
    assert list_names(timeline) == names
