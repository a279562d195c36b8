"""Property tests for pmxcfs with random client calls, partitions, and crashes."""

import tempfile
from collections import Counter
from pathlib import Path

import pytest
from hypothesis import example, given, settings
from hypothesis import strategies as st

from tests.protocols.pmxcfs.bus import BusHost, PmxcfsBus, multicast_payloads, open_database, start_cluster
from tests.tiers import IS_NIGHTLY
from totemviz.protocols.pmxcfs.daemon import DCDB_CLIENT
from totemviz.protocols.pmxcfs.dfsm_modes import DfsmMode
from totemviz.protocols.pmxcfs.effects import ChangeApplied, DfsmModeChanged
from totemviz.protocols.pmxcfs.memdb import FILE_SIZE_MAX_BYTES, Memdb, split_path
from totemviz.protocols.pmxcfs.process_context import PmxcfsQuirks
from totemviz.protocols.pmxcfs.tree_entry import ROOT_INODE, EntryType
from totemviz.protocols.pmxcfs.tree_index import encode_index
from totemviz.protocols.pmxcfs.vmlist import parse_guest_path
from totemviz.protocols.pmxcfs.wire import NormalMessage, decode_message

DIRECTORIES = ["nodes", "nodes/n1", "nodes/n1/lxc", "nodes/n1/qemu-server", "priv", "priv/lock"]
GUESTS = ["nodes/n1/lxc/100.conf", "nodes/n1/qemu-server/100.conf", "nodes/n1/lxc/101.conf"]
PATHS = ["a", "b", "a/x", "a/y", "b/x", "a/x/z", "priv/lock/l", *GUESTS, *DIRECTORIES[:2]]

paths = st.sampled_from(PATHS)
nodes = st.integers(1, 3)
calls = st.one_of(
    st.tuples(st.sampled_from(["create", "create", "mkdir", "delete"]), paths, st.just(""), st.just({})),
    st.tuples(
        st.just("write"),
        paths,
        st.just(""),
        st.fixed_dictionaries(
            {
                "data": st.binary(max_size=6),
                "offset": st.sampled_from([0, 0, 0, 3, 9, FILE_SIZE_MAX_BYTES]),
                "truncate": st.booleans(),
            }
        ),
    ),
    st.tuples(st.just("rename"), paths, paths, st.just({})),
    st.tuples(st.just("mtime"), paths, st.just(""), st.fixed_dictionaries({"offset": st.integers(1, 2**31)})),
)


INVARIANT_SAFE_QUIRKS = PmxcfsQuirks(synced_applies_unsynced_messages=False, rmdir_forgets_guest=False)
"""Quirks without the bugs that would violate the invariants. `test_quirks` covers those bugs."""


class ReferenceModel:
    """A simple model of /etc/pve that maps each path to its content, or to None for a directory."""

    def __init__(self) -> None:
        self.files: dict[str, bytes | None] = {}
        self.locks: dict[str, tuple[int, int]] = {}

    def apply(self, node: int, now_s: int, operation: str, path: str, to: str, options: dict) -> int:
        result = getattr(self, operation)(path, to, **options) if operation != "mtime" else None
        if operation == "mtime":
            return self.mtime(node, path, options["offset"])
        if operation in ("mkdir", "rename") and result == 0 and path != to:
            self.locks[to or path] = (node, now_s)
        return result

    def check_parent(self, path: str) -> int:
        """Return 0 if the parent of `path` is a directory, or else a negative errno."""
        directory = split_path(path)[0]
        if directory and directory not in self.files:
            return -2
        return -20 if directory and self.files[directory] is not None else 0

    def is_vmid_taken(self, path: str) -> bool:
        """Return whether another configuration already uses the VMID in `path`."""
        guest = parse_guest_path(path)
        others = [parse_guest_path(p) for p, data in self.files.items() if data is not None and p != path]
        return guest is not None and guest.vmid in [other.vmid for other in others if other]

    def has_children(self, path: str) -> bool:
        return any(other.startswith(path + "/") for other in self.files)

    def mkdir(self, path, _):
        if error := self.check_parent(path):
            return error
        if path in self.files:
            return -17
        self.files[path] = None
        return 0

    def create(self, path, _):
        if error := self.check_parent(path):
            return error
        if self.is_vmid_taken(path):
            return -17
        if path in self.files:
            return -20 if self.files[path] is None else -17
        self.files[path] = b""
        return 0

    def write(self, path, _, data, offset, truncate):
        if offset + len(data) > FILE_SIZE_MAX_BYTES:
            return -27
        if error := self.check_parent(path):
            return error
        if self.is_vmid_taken(path):
            return -17
        if path not in self.files:
            return -2
        old = self.files[path]
        if old is None:
            return -20
        end = offset + len(data)
        new = bytearray(max(end, 0 if truncate else len(old)))
        new[: len(old)] = old[: len(new)]
        new[offset:end] = data
        self.files[path] = bytes(new)
        return len(data)

    def delete(self, path, _):
        if path not in self.files:
            return -2
        if self.has_children(path):
            return -39
        del self.files[path]
        return 0

    def mtime(self, node, path, time_s):
        if error := self.check_parent(path):
            return error
        if path not in self.files:
            return -2
        if self.files[path] is None and split_path(path)[0] == "priv/lock":
            holder, taken_s = self.locks[path]
            if time_s < taken_s or node != holder:
                return -13
            self.locks[path] = (node, time_s)
        return 0

    def rename(self, path, to):
        if path == to:
            return 0  # The kernel handles this case.
        if path not in self.files:
            return -2
        data = self.files[path]
        old = parse_guest_path(path)
        new = parse_guest_path(to)
        migration = old is not None and new is not None and old.vmid == new.vmid
        if data is not None and not migration and self.is_vmid_taken(to):
            return -17
        if data is None and path.startswith("priv/lock/"):
            return -13
        if to in self.files:
            if self.has_children(to):
                return -39
        elif error := self.check_parent(to):
            return error
        if self.has_children(path):
            return -39
        if split_path(to)[0] == path:
            return -22
        del self.files[path]
        self.files[to] = data
        return 0


def check_tree(memdb: Memdb) -> None:
    """Check the structure of the tree (invariants 1, 2, 4, and 6)."""
    root = memdb.root
    assert (root.inode, root.parent, root.name, root.type) == (0, 0, "", EntryType.DIRECTORY)
    entries = [entry for inode, entry in memdb.entries.items() if inode != ROOT_INODE]
    assert len(list(memdb.walk())) == len(entries), "everything can be reached"
    for entry in entries:
        assert 0 < entry.inode <= entry.version <= root.version
        assert memdb.entries[entry.parent].is_directory
        assert entry.size == len(entry.data) <= FILE_SIZE_MAX_BYTES
        assert not (entry.is_directory and entry.data)
    assert len({entry.version for entry in entries}) == len(entries)
    assert len({(entry.parent, entry.name) for entry in entries}) == len(entries)
    guests = [parse_guest_path(path) for path, entry in memdb.walk() if not entry.is_directory]
    vmids = sorted(guest.vmid for guest in guests if guest)
    assert vmids == sorted(memdb.guests.guests)


def check_database(host: BusHost) -> None:
    """Check that a restart loads the tree that was in memory (invariants 8 and 9)."""
    memory = host.daemon.memdb.index()
    host.database.close()
    database = open_database(host.path)
    entries, _ = database.open(0)
    database.close()
    if host.daemon.version > 1:  # The index of a new database changes at the first restart.
        assert encode_index(entries) == memory


def check_history(bus: PmxcfsBus, host: BusHost) -> None:
    """Check the order in which a host applied all of its changes (invariants 3, 17, and 18).

    A message that was resent can be applied after newer messages from the same sender.
    """
    mode = ""
    counts: dict[tuple[int, int], int] = {}
    applied: set[tuple[int, int, int]] = set()
    sent = Counter(
        (other.nodeid, message) for other in bus.hosts.values() for message in multicast_payloads(other, DCDB_CLIENT)
    )
    repeated = [(node, decode_message(message)) for (node, message), times in sent.items() if times > 1]
    resent = {(node, message.count) for node, message in repeated if isinstance(message, NormalMessage)}
    for output in host.outputs:
        if isinstance(output, DfsmModeChanged) and output.machine == "dcdb":
            mode = output.mode
            if mode == "START":
                counts.clear()  # The node might adopt a different tree when it rejoins.
                applied.clear()
        elif isinstance(output, ChangeApplied):
            assert mode == "SYNCED"
            sender = output.nodeid, output.pid
            assert (*sender, output.count) not in applied
            assert counts.get(sender, 0) < output.count or (output.nodeid, output.count) in resent
            counts[sender] = max(output.count, counts.get(sender, 0))
            applied.add((*sender, output.count))


@pytest.mark.slow
@settings(max_examples=1200 if IS_NIGHTLY else 25)
@given(st.lists(st.tuples(nodes, calls, st.integers(0, 4)), max_size=40))
@example([(1, (name, GUESTS[index], "", {}), 0) for name, index in (("create", 1), ("mkdir", 0), ("delete", 0))])
def test_all_nodes_apply_the_same_operations_with_the_same_results(script):
    with tempfile.TemporaryDirectory() as directory:
        bus = start_cluster(Path(directory), 3, quirks=INVARIANT_SAFE_QUIRKS)
        model = ReferenceModel()
        for number, directory_path in enumerate(DIRECTORIES):
            bus.call_and_wait(1 + number % 3, "mkdir", directory_path)
            model.mkdir(directory_path, "")
        expected = {}
        for node, (operation, path, to, options), steps in script:
            call_id = bus.call(node, operation, path, to, **options)
            wall_s = bus.daemon(node)._process.wall_s
            expected[call_id] = node, model.apply(node, wall_s, operation, path, to, options)
            for _ in range(steps):
                bus.step()
        bus.deliver_all()
        for call_id, (node, result) in expected.items():
            assert bus.hosts[node].results[call_id] == result
        assert len(bus.indices()) == 1
        for host in bus.hosts.values():
            memdb = host.daemon.memdb
            assert {path: None if entry.is_directory else entry.data for path, entry in memdb.walk()} == model.files
            check_tree(memdb)
            check_history(bus, host)
            check_database(host)


actions = st.one_of(
    st.tuples(st.just("call"), nodes, calls),
    st.tuples(st.just("call"), nodes, calls),
    st.tuples(st.just("step"), st.integers(1, 12), st.none()),
    st.tuples(st.just("step"), st.integers(1, 12), st.none()),
    st.tuples(st.just("run"), st.sampled_from([0.02, 1, 7]), st.none()),
    st.tuples(st.just("partition"), nodes, st.none()),
    st.tuples(st.just("heal"), st.none(), st.none()),
    st.tuples(st.just("crash"), nodes, st.none()),
    st.tuples(st.just("start"), nodes, st.none()),
)


def apply_action(bus: PmxcfsBus, action: str, argument, call) -> None:
    running = argument in bus.hosts and bus.hosts[argument].daemon is not None
    match action:
        case "call" if running:
            operation, path, to, options = call
            bus.call(argument, operation, path, to, **options)
        case "step":
            for _ in range(argument):
                bus.step()
        case "run":
            bus.run(argument)
        case "partition":
            bus.partition([argument], [node for node in bus.hosts if node != argument])
        case "heal":
            bus.heal()
        case "crash" if running:
            bus.crash(argument)
        case "start" if not running:
            bus.start(argument)


CREATE = ("create", "a", "", {})
REORDERED_RESEND = [
    ("call", 1, CREATE),
    ("call", 2, CREATE),
    ("partition", 3, None),
    ("call", 1, CREATE),
    ("step", 1, None),
    ("call", 1, CREATE),
    ("call", 2, CREATE),
    ("step", 1, None),
    ("partition", 1, None),
    ("crash", 3, None),
]
"""A script in which node 2's first message is resent after its second, and the two aren't sorted."""


@pytest.mark.slow
@settings(max_examples=3000 if IS_NIGHTLY else 45)
@given(st.lists(actions, max_size=40))
@example(REORDERED_RESEND)
def test_all_trees_converge_after_any_faults(script):
    """Check invariants 13, 21 to 25, and 36 after random partitions, crashes, and writes."""
    with tempfile.TemporaryDirectory() as directory:
        bus = start_cluster(Path(directory), 3, quirks=INVARIANT_SAFE_QUIRKS)
        bus.run(6)
        for action, argument, call in script:
            apply_action(bus, action, argument, call)
        for nodeid, host in bus.hosts.items():
            if host.daemon is None:
                bus.start(nodeid)
        bus.heal()
        bus.run(20)
        for nodeid, host in bus.hosts.items():
            assert bus.daemon(nodeid).dcdb.mode is DfsmMode.SYNCED
            assert not bus.daemon(nodeid).dcdb._waiting, "no call is still blocked"
            check_tree(bus.daemon(nodeid).memdb)
            check_history(bus, host)
        assert len(bus.indices()) == 1
        assert bus.call_and_wait(1, "create", "the-end") == 0
        assert len(bus.indices()) == 1
        for host in bus.hosts.values():
            check_database(host)
