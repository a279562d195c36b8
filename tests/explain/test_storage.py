"""Tests for the messages about disks, ZFS pools, network storage, and hung tasks."""

import json
import re

import pytest

from tests.explain.reading import EXPIRY, explain, make_log, open_logs
from totemviz.events.logcatalog.matcher import match_line
from totemviz.events.status import State
from totemviz.explain.incidents import RecordedIncidents

HUNG = "INFO: task {}:1201 blocked for more than 122 seconds.".format
TRACE = [
    "      Tainted: P           O       6.8.12-8-pve #1",
    '"echo 0 > /proc/sys/kernel/hung_task_timeout_secs" disables this message.',
    "task:pmxcfs          state:D stack:0     pid:1201  tgid:1195  ppid:1      flags:0x00000002",
    "Call Trace:",
    " <TASK>",
    " __schedule+0x42b/0x1500",
    " ? ext4_sync_file+0x33/0x110",
    " cv_wait_common+0x109/0x140 [spl]",
    " zil_commit_impl+0x326/0x14b0 [zfs]",
    " zfs_fsync+0xa5/0x140 [zfs]",
    " __x64_sys_fsync+0x3b/0x70",
]
QMP = "VM 110 qmp command failed - VM 110 qmp command '{}' failed - {}".format
NFS = "kernel: nfs: server 192.0.2.40 not responding, timed out"


def to_json_record(text: str) -> str:
    fields = {"__REALTIME_TIMESTAMP": "1772532002000000", "_HOSTNAME": "pve1", "SYSLOG_IDENTIFIER": "kernel"}
    return json.dumps({**fields, "MESSAGE": text})


FORMATS = {
    "journal": "Mar 03 10:00:02 pve1 kernel: {}".format,
    "dmesg": "[ 9120.100200] {}".format,
    "dmesg -T": "[Tue Mar  3 10:00:02 2026] {}".format,
    "console": str,
    "json": to_json_record,
}


def explain_kernel(form: str, *texts: str):
    return explain("\n".join(map(FORMATS[form], texts)))


def get_meaning(line: str) -> str:
    program, _, text = line.partition(": ")
    return match_line(program.partition("[")[0], text).message.meaning


@pytest.mark.parametrize("form", FORMATS)
@pytest.mark.parametrize("wording", ["blocked", "blocked in I/O wait"])
def test_hung_pmxcfs_is_linked_to_its_call_and_its_effects(form: str, wording: str) -> None:
    report = explain_kernel(form, HUNG("pmxcfs").replace("blocked", wording), *TRACE)
    for fact in ("pmxcfs:1201", "122 seconds", "fsync on ZFS", "/etc/pve hangs", "fences"):
        assert fact in report["summary"]
    assert "system disk" in report["hints"][0]
    assert not report["log_messages"] and not report["unrecognized_errors"]


@pytest.mark.parametrize("form", FORMATS)
@pytest.mark.parametrize(
    ("task", "effect"),
    [
        ("cfs_loop", "/etc/pve hangs"),
        ("server", "If the thread belongs to pmxcfs"),
        ("corosync", "can't pass the token"),
        ("corosync-qdevic", "QDevice's vote"),
        ("pve-ha-lrm", "can't update the watchdog"),
        ("pve-ha-crm", "HA master"),
        ("watchdog-mux", "10 seconds"),
        ("txg_sync", "ZFS"),
        ("jbd2/dm-1-8", "file system's writes"),
        ("kworker/u8:3", "task is kworker/u8:3."),
        ("task UPID:pve1:", "task is task UPID:pve1:."),
        ("pmxcfs-backup", "task is pmxcfs-backup."),
    ],
)
def test_hung_task_is_named_with_its_effect(form: str, task: str, effect: str) -> None:
    report = explain_kernel(form, HUNG(task), *TRACE[:2])
    assert effect in report["summary"] and report["hints"]


def test_hung_daemon_opens_the_report_among_other_hung_tasks() -> None:
    report = explain_kernel("journal", HUNG("kvm"), *TRACE, HUNG("vzdump"), HUNG("cfs_loop"), " ext4_sync_file+0x1/0x2")
    assert "cfs_loop" in report["summary"] and "fsync on ext4" in report["summary"]
    [others] = report["log_messages"]
    assert "kvm and vzdump" in others and "fsync on ZFS" in others


@pytest.mark.parametrize("end", ["blocked for more t>", "blocked in I/O wait for more than 1>"])
@pytest.mark.parametrize(("task", "effect"), [("pmxcfs", "/etc/pve hangs"), ("txg_sync", "ZFS"), ("kvm", "is kvm")])
def test_hung_task_is_named_in_a_line_that_a_pager_has_cut(task: str, effect: str, end: str) -> None:
    assert effect in explain_kernel("journal", f"INFO: task {task}:1201 {end}", *TRACE)["summary"]


@pytest.mark.parametrize("header", ["Dec 01 10:00:30 pve2", "Dec 25 10:00:00 pve1"])
def test_hung_task_of_another_node_or_day_is_named_separately(header: str) -> None:
    summary = explain(f"Dec 01 10:00:00 pve1 kernel: {HUNG('smbd')}\n{header} kernel: {HUNG('kvm')}\n")["summary"]
    assert not any("smbd" in sentence and "kvm" in sentence for sentence in summary.split(". "))
    assert "smbd" in summary and "kvm" in summary


@pytest.mark.parametrize("form", ["dmesg", "dmesg -T"])
def test_excerpt_of_dmesg_is_not_taken_for_another_hang(form: str) -> None:
    journal = "\n".join(FORMATS["journal"](HUNG(task)) for task in ("kvm", "smbd"))
    report = explain(journal, FORMATS[form](HUNG("smbd")))
    sentences = " ".join([report["summary"], *report["log_messages"]]).split(". ")
    assert any("smbd" in sentence and "kvm" in sentence for sentence in sentences)
    assert not any("another node" in sentence for sentence in sentences)


def test_call_trace_of_another_task_is_not_borrowed() -> None:
    assert "call trace" not in explain_kernel("dmesg", HUNG("cfs_loop"), HUNG("kvm"), *TRACE)["summary"]


def test_repeated_reports_are_one_hang_that_began_before_them() -> None:
    hung = f"kernel: {HUNG('cfs_loop')}"
    log = make_log({200: hung, 323: hung.replace("122", "245"), 2000: hung})
    spans = RecordedIncidents(open_logs(log).merged).state.spans
    hangs = [span for span in spans if span.state is State.PMXCFS_BLOCKED]
    assert [(span.end_ns - span.start_ns, span.next_state) for span in hangs] == [
        (245e9, State.UNKNOWN),
        (122e9, State.UNKNOWN),
    ]


def test_late_report_of_a_long_hang_opens_the_report() -> None:
    assert "/etc/pve hangs" in explain(make_log({2000: f"kernel: {HUNG('pmxcfs')}".replace("122", "1228")}))["summary"]


def test_hung_pmxcfs_explains_a_fence() -> None:
    chain = explain(make_log({200: f"kernel: {HUNG('pmxcfs')}", 210: EXPIRY}))["outcome"]["chain"]
    assert [step["kind"] for step in chain] == ["pmxcfs_blocked", "watchdog_expired", "fenced"]


# ZFS

POOL_FAULTS = [
    "kernel: WARNING: Pool '{}' has encountered an uncorrectable I/O failure and has been suspended.",
    "kernel: WARNING: MMP writes to pool '{}' have not succeeded in over 10020 ms; suspending pool. Hrtime 5",
    "kernel: zio pool={} vdev=/dev/sda3 error=5 type=2 offset=8192 size=4096 flags=1572992",
    "pvestatd[1365]: zfs error: cannot open '{}': pool I/O is currently suspended",
    "sanoid[7]: cannot create snapshot '{}/data@daily': pool I/O is currently suspended",
    "zed[900]: eid=41 class=deadman pool='{}' vdev=sda3 size=4096 offset=8192 priority=1 err=0 flags=0x180880",
    "zed[900]: eid=42 class=delay pool='{}' vdev=sda3 size=4096 offset=8192 priority=1 err=0 delay=45000ms",
    "zed[900]: eid=43 class=statechange pool='{}' vdev=sda3 vdev_state=FAULTED",
    "zed[900]: eid=44 class=io_failure pool='{}'",
    "zed[900]: eid=45 class=io pool='{}' vdev=sda3 size=4096 offset=8192 priority=1 err=5",
    "kernel: PANIC: {}: blkptr at 00000000a44c5bb3 DVA 0 has invalid OFFSET 18388167655883276288",
    "zed[900]: eid=46 class=checksum pool='{}' vdev=sda3 algorithm=fletcher4",
]


@pytest.mark.parametrize("line", POOL_FAULTS)
@pytest.mark.parametrize(("pool", "verdict"), [("rpool", "probably the system pool"), ("tank", "probably on other")])
def test_name_of_a_failed_pool_only_suggests_whether_the_cluster_needs_it(line: str, pool: str, verdict: str) -> None:
    report = explain(make_log({0: line.format(pool)}))
    assert get_meaning(line.format(pool)) in report["summary"] and verdict in report["summary"]
    assert "zpool status" in report["hints"][0]


@pytest.mark.parametrize(
    ("root", "pool", "verdict"),
    [
        ("ZFS=tank/ROOT/pve-1", "tank", "which is the system pool"),
        ("ZFS=tank/ROOT/pve-1", "rpool", "other storage"),
        ("/dev/mapper/pve-root", "rpool", "other storage"),
    ],
)
def test_boot_message_shows_the_system_pool(root: str, pool: str, verdict: str) -> None:
    log = make_log({0: f"kernel: Command line: BOOT_IMAGE=/vmlinuz root={root} ro", 900: POOL_FAULTS[0].format(pool)})
    assert verdict in explain(log)["summary"]


@pytest.mark.parametrize("end", ["pool='rpo>", "pool='rpo", "pool='rpool>"])
def test_name_of_a_pool_that_is_cut_off_suggests_nothing(end: str) -> None:
    report = explain(make_log({0: f"zed[900]: eid=12 class=deadman {end}"}))
    assert "zpool status" in report["hints"][0]
    assert "the pool rpo" not in report["summary"] and "other storage" not in report["summary"]


def test_failed_data_pool_does_not_hide_a_failed_system_pool() -> None:
    logs = make_log({0: POOL_FAULTS[5].format("tank")}), make_log({9: POOL_FAULTS[5].format("rpool")}, "pve2")
    assert "rpool on pve2" in explain(*logs)["summary"]


def test_failed_check_in_zfs_opens_the_report() -> None:
    lines = {
        0: "kernel: VERIFY3S(err, ==, ENOENT) failed (52 == 2)",
        0.1: "kernel: PANIC at dsl_dataset.c:4912:dsl_dataset_get_remap_deadlist_object()",
        1: POOL_FAULTS[3].format("tank"),
    }
    report = explain(make_log(lines))
    assert all(fact in report["summary"] for fact in ("VERIFY3S", "damaged pool", "tank"))
    assert "suspended" in report["log_messages"][0] and not report["unrecognized_errors"]


@pytest.mark.parametrize(("state", "fact"), [("SUSPENDED", "hang"), ("DEGRADED", "still works"), ("UNAVAIL", "can't")])
def test_output_of_zpool_status_is_explained(state: str, fact: str) -> None:
    assert fact in explain(f"  pool: tank\n state: {state}\nconfig:\n")["summary"]


def test_table_of_zpool_status_names_the_system_pool() -> None:
    report = explain("  pool: rpool\n state: DEGRADED\nconfig:\n\n\trpool       DEGRADED     0     0     0\n")
    assert "probably depends" in report["log_messages"][0]


# Advice and order


@pytest.mark.parametrize("form", FORMATS)
def test_disk_error_that_names_pmxcfs_blames_the_disk(form: str) -> None:
    report = explain_kernel(
        form,
        "EXT4-fs error (device dm-1): ext4_journal_check_start:84: comm pmxcfs: Detected aborted journal",
        "EXT4-fs (dm-1): Remounting filesystem read-only",
    )
    assert "didn't cause" in report["summary"] and "/etc/pve" in report["summary"]
    assert "smartctl" in report["hints"][0]


@pytest.mark.parametrize(
    "line",
    [
        "kernel: I/O error, dev sdb, sector 8",
        "kernel: nvme nvme0: controller is down; will reset",
        "kernel: watchdog: BUG: soft lockup - CPU#3 stuck for 26s! [kvm:7]",
        NFS,
        POOL_FAULTS[5].format("rpool"),
        "pmxcfs[4]: [status] notice: node lost quorum",
        "corosync[8]: [KNET  ] link: host: 2 link: 0 is down",
        "corosync[8]: [CFG   ] Configuration is not valid: x",
        "watchdog-mux[7]: client (PID 9) watchdog is about to expire",
        "pve-ha-crm[6]: node 'pve2': state changed from 'online' => 'unknown'",
    ],
)
def test_line_without_a_date_gets_the_same_advice(line: str) -> None:
    dated = [re.sub(r"^Step \d+: ", "", hint) for hint in explain(make_log({100: line}))["hints"]]
    assert dated and explain(f"pve1 {line}")["hints"] == dated


@pytest.mark.parametrize(
    "cause",
    [
        NFS,
        r"kernel: CIFS: VFS: \\nas has not responded in 180 seconds. Reconnecting...",
        "kernel: session1: session recovery timed out after 120 secs",
        "kernel: ceph: mds0 hung",
        "pvestatd[5]: storage 'nas' is not online",
        "multipathd[5]: mpatha: remaining active paths: 0",
        f"kernel: {HUNG('txg_sync')}",
        POOL_FAULTS[5].format("tank"),
    ],
)
@pytest.mark.parametrize(
    "symptom",
    [
        f"pvestatd[1365]: {QMP('query-proxmox-support', 'got timeout')}",
        f"kernel: {HUNG('kvm')}",
        "pve-ha-lrm[8]: unable to start service vm:100",
    ],
)
def test_hung_storage_opens_the_report_before_its_symptoms(symptom: str, cause: str) -> None:
    later = f"pvescheduler[5120]: {QMP('backup-cancel', 'unable to connect to VM 110 qmp socket')}"
    report = explain(make_log({22: symptom, 205: cause, 637: later}))
    assert cause.partition(": ")[2].rstrip(".") in report["summary"].partition("”")[0]
    assert report["hints"] and not report["unrecognized_errors"]


def test_step_gets_the_advice_of_its_message() -> None:
    lines = {
        0: "corosync[1]: [MAIN  ] Couldn't create ringid file '/var/lib/corosync/ringid_1': Read-only file system (30)",
        0.1: "corosync[1]: [MAIN  ] Corosync Cluster Engine exiting with status 21 at main.c:683.",
    }
    assert "df -h /var/lib/corosync" in explain(make_log(lines))["hints"][0]


def test_hung_nic_opens_the_report_before_the_storage_behind_it() -> None:
    summary = explain(make_log({0: "kernel: e1000e eno1: Detected Hardware Unit Hang:", 180: NFS}))["summary"]
    assert summary.index("NIC") < summary.index("NFS")


def test_network_storage_is_not_taken_for_the_cause_of_a_fence() -> None:
    report = explain(make_log({0: NFS, 30: EXPIRY}))
    assert report["summary"].index("fenced") < report["summary"].index("NFS")
    assert "because" not in report["summary"]


@pytest.mark.parametrize(
    ("line", "fact"),
    [
        ("corosync[1]: [MAIN  ] Couldn't write ringid file '/var/x': No space left on device (28)", "system disk"),
        ("corosync[1]: [MAIN  ] Couldn't create ringid file '/var/x': Read-only file system (30)", "system disk"),
        ("corosync[1]: [CFG   ] Configuration is not valid: x", "rejected"),
        ("corosync[1]: [CFG   ] Crypto configuration is not valid: x", "rejected"),
        ("corosync[1]: [TOTEM ] knet_link_set_config failed: Cannot assign requested address (99)", "address"),
        ("corosync[1]: [MAIN  ] Could not set SCHED_RR at priority 99: Operation not permitted (1)", "real-time"),
        ("corosync[1]: [MAIN  ] refusing new connections (fds_available:0)", "file descriptors"),
        ("corosync[1]: [KNET  ] rx: Unable to decompress packet (-1): Invalid argument", "dropped"),
        ("corosync[1]: [TOTEM ] WARNING SCTP transport is deprecated and will be removed", "UDP"),
        ("corosync[1]: [MAIN  ] Can't initialize TOTEM layer", "exits"),
        ("watchdog-mux[7]: watchdog update failed: No such device", "resets"),
        ("watchdog-mux[7]: watchdog set timeout: Invalid argument", "exits"),
        ("watchdog-mux[7]: got terminate request", "asked to stop"),
        ("watchdog-mux[7]: Loading watchdog module 'ipmi_watchdog'", "driver"),
        ("pve-ha-lrm[3]: resource agent vm:100 finished - got signal 9", "killed"),
        ("pmxcfs[4]: [dcdb] crit: unable to read cluster config file '/etc/corosync/corosync.conf' - x", "local copy"),
    ],
)
def test_failure_of_a_daemon_is_explained(line: str, fact: str) -> None:
    summary = explain(make_log({0: line}))["summary"]
    assert fact in summary and "/dev/shm" not in summary
