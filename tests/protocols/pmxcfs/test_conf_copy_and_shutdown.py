"""Tests for copying corosync.conf to the host, and for the shutdown of pmxcfs."""

from tests.protocols.pmxcfs.bus import open_database, output_positions, start_cluster
from totemviz.protocols.pmxcfs.daemon import Pmxcfs
from totemviz.protocols.pmxcfs.effects import CorosyncConfWritten, CorosyncReload, CpgCall, PmxcfsExited
from totemviz.protocols.pmxcfs.status import ClusterInfo
from totemviz.protocols.totem.effects import Log


def make_conf(version: int) -> bytes:
    return b"totem {\n  cluster_name: t\n  config_version: %d\n}\n" % version


# corosync.conf


def test_changed_corosync_conf_reaches_all_nodes_and_writer_reloads(tmp_path):
    bus = start_cluster(tmp_path, 3, corosync_conf=make_conf(1))
    bus.call_and_wait(1, "create", "corosync.conf.new")
    bus.call_and_wait(1, "write", "corosync.conf.new", data=make_conf(2))
    since = output_positions(bus)
    call_id = bus.call(1, "rename", "corosync.conf.new", "corosync.conf")
    bus.deliver_all()
    for host in bus.hosts.values():
        assert host.conf.content == make_conf(2)
        assert "wrote new corosync config '/etc/corosync/corosync.conf' (version = 2)" in host.log(
            "dcdb", since[host.nodeid]
        )
        assert CorosyncConfWritten(2) in host.outputs[since[host.nodeid] :]
    assert call_id not in bus.hosts[1].results, "the client is blocked while the event loop sleeps"
    bus.run(1)
    assert bus.hosts[1].results[call_id] == 0
    assert [CorosyncReload() in host.outputs[since[n] :] for n, host in bus.hosts.items()] == [True, False, False]


def test_older_corosync_conf_is_not_copied(tmp_path):
    bus = start_cluster(tmp_path, 1, corosync_conf=make_conf(5))
    bus.call_and_wait(1, "write", "corosync.conf", data=make_conf(4))
    assert bus.hosts[1].conf.content == make_conf(5)
    assert bus.hosts[1].log("dcdb")[-1] == "local corosync.conf is newer"
    bus.call_and_wait(1, "write", "corosync.conf", data=b"no version at all", truncate=True)
    assert bus.hosts[1].log("dcdb")[-1] == "unable to parse cluster config_version"


def test_corosync_conf_from_sync_is_copied_without_reload(tmp_path):
    bus = start_cluster(tmp_path, 3, corosync_conf=make_conf(1))
    bus.partition([1, 2], [3])
    bus.deliver_all()
    bus.call_and_wait(1, "write", "corosync.conf", data=make_conf(7))
    bus.run(2)
    since = output_positions(bus)
    bus.heal()
    bus.run(1)
    assert bus.hosts[3].conf.content == make_conf(7)
    assert CorosyncReload() not in bus.hosts[3].outputs[since[3] :]


def test_missing_corosync_conf_is_copied_at_startup(tmp_path):
    bus = start_cluster(tmp_path, 1, corosync_conf=make_conf(1))
    bus.crash(1)
    bus.hosts[1].conf.content = None
    bus.start(1)
    assert bus.hosts[1].conf.content == make_conf(1)
    bus.crash(1)
    bus.hosts[1].conf.content = make_conf(0)
    since = output_positions(bus)
    bus.start(1)
    bus.run(0.5)
    assert CorosyncReload() not in bus.hosts[1].outputs[since[1] :], "version 0 counts as unset"
    assert "members: 1/1003" in bus.hosts[1].log("dcdb", since[1])


# Shutdown


def test_clean_shutdown(tmp_path):
    bus = start_cluster(tmp_path, 2)
    host = bus.hosts[2]
    waiting = bus.call(2, "create", "never-delivered")
    since = len(host.outputs)
    bus._handle(host, bus.daemon(2).stop(bus.now_ns))
    effects = [output for output in host.outputs[since:] if not isinstance(output, Log)]
    names = [getattr(effect, "call", type(effect).__name__) for effect in effects]
    assert names == ["FuseReply", "leave", "finalize", "leave", "finalize", "PmxcfsExited"]
    assert host.log("main", since) == ["teardown filesystem", "exit proxmox configuration filesystem (0)"]
    assert host.results[waiting] == -5, "the other node might still apply the write"
    assert host.log("status", since) == [], "the loss of quorum isn't logged"
    assert bus.daemon(2)._database._connection is None
    host.daemon = None
    bus.deliver_all()
    assert bus.daemon(1).status_data.online == (1,)
    assert {CpgCall, PmxcfsExited} <= {type(output) for output in host.outputs}


def test_process_that_failed_to_start_stops_immediately(tmp_path):
    (tmp_path / "config.db").write_bytes(b"this is no database, whatever its name says" * 100)
    daemon = Pmxcfs(1, 1, "pve1", open_database(tmp_path / "config.db"), ClusterInfo)
    texts = [output.text for output in daemon.start(0) if isinstance(output, Log)]
    assert texts[1] == "init database failed: file is not a database"
    assert texts[-1] == "exit proxmox configuration filesystem (-1)"
    assert daemon.stop(1) == [PmxcfsExited()]
