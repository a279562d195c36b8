"""Tests for `simulate`, `Run`, and `load`, through the public names only."""

import inspect
import subprocess
import sys
from collections.abc import Callable
from pathlib import Path
from xml.etree import ElementTree

import pytest

import totemviz
from tests.commands import run_totemviz
from tests.manual.api_reference import list_members, split_docstring, split_entries
from tests.paths import TESTS
from totemviz.examples.recordings import find_recording
from totemviz.session.storage.serialize import restore_session
from totemviz.sim.scenario_files import load_scenario

CONF = TESTS / "protocols/corosync/data/proxmox-5-nodes.conf"


@pytest.fixture(scope="module")
def isolated() -> totemviz.Run:
    """A run in which pve3 has lost quorum. Tests must not change it."""
    return totemviz.simulate(ha=False).inject("partition", nodes=["pve3"]).advance("10s")


def test_importing_the_package_imports_nothing_else() -> None:
    code = "import sys; before = set(sys.modules); import totemviz; assert set(sys.modules) - before == {'totemviz'}"
    subprocess.run([sys.executable, "-c", code], check=True)


@pytest.mark.parametrize("name", totemviz.__all__)
def test_docstrings_describe_every_argument_and_attribute(name: str) -> None:
    value = getattr(totemviz, name)
    if fields := getattr(value, "__struct_fields__", ()):
        assert tuple(split_entries(split_docstring(value)[1]["Attributes"])) == fields
    for member in list_members(value).values() if isinstance(value, type) else [value]:
        introduction, sections = split_docstring(member)
        assert introduction
        parameters = [] if isinstance(member, property) else [*inspect.signature(member).parameters]
        parameters = [parameter for parameter in parameters if parameter != "self"]
        if len(parameters) > 1:
            assert [entry.lstrip("*") for entry in split_entries(sections["Args"])] == parameters


@pytest.mark.slow
def test_write_is_replicated_and_fails_without_quorum() -> None:
    run = totemviz.simulate(ha=False)
    assert 0 < run.write("B", "/etc/pve/qemu-server/100.conf", "cores: 4\n") < 0.01
    run.advance("10ms").inject("partition", nodes=3)
    assert run.read(3, "nodes/pve2/qemu-server/100.conf") == run.read(2, "qemu-server/100.conf") == "cores: 4\n"
    assert run.write(1, "notes", "x") > 6  # The write waits for the new membership.
    with pytest.raises(PermissionError):
        run.advance("1s").write(3, "notes", "y")
    with pytest.raises(FileNotFoundError):
        run.read(3, "notes")
    with pytest.raises(OSError, match="pmxcfs isn't running"):
        run.inject("power_loss node=c").read(3, "notes")
    writes = run.outcome().writes
    assert (writes.by_ha, writes.succeeded, writes.failed) == (False, 2, 1)


@pytest.mark.slow
def test_events_can_be_listed_and_explained(isolated: totemviz.Run) -> None:
    lost = isolated.events("quorum_changed", node="C")[-1]
    assert (lost.node, lost.fields["quorate"], round(lost.time_s)) == ("pve3", False, 26)
    assert isolated.why(lost) == isolated.why("quorum_changed", node=3)
    assert "isolate" in isolated.why(lost).splitlines()[0]
    assert "token_received" not in {event.kind for event in isolated.events()}
    assert [step.nodes for step in isolated.chain() if step.kind == "no_quorum"] == [("pve3",)]
    assert "broken" not in isolated.guarantees().values()


@pytest.mark.parametrize(
    ("call", "message"),
    [
        (lambda run: run.advance(20), 'Use a string with a unit, such as "20s"'),
        (lambda run: run.advance("20"), "Use a number and a unit"),
        (lambda run: run.advance("-1s"), "not a duration"),
        (lambda run: run.advance("25h"), "Use at most 24h"),
        (lambda run: run.run_until(90), "not a condition"),
        (lambda run: run.run_until("node(9).quorate"), "9"),
        (lambda run: run.run_until("node_fenced", limit=60), "with a unit"),
        (lambda run: run.inject("power_loss", node=9), "no node 9; the cluster has 1, 2, 3"),
        (lambda run: run.inject("power_loss", node="pve9"), "no node “pve9”"),
        (lambda run: run.inject("power_loss"), "needs a value for node"),
        (lambda run: run.inject("power_los", node=1), "power_loss"),
        (lambda run: run.inject("power_loss", node=1, after_step=3), "has no field 'after_step'"),
        (lambda run: run.inject("power_loss", node=1, at="1min"), "acts immediately"),
        (lambda run: run.inject("fail_switch", duration=30), "30 needs a unit"),
        (lambda run: run.inject("mkdir", node=1, path="user\udce9"), "path isn't valid UTF-8"),
        (lambda run: run.inject("loss", percent=200), "use 0 to 100"),
        (lambda run: run.inject("partition", nodes=["qnetd"]), "has no QDevice"),
        (lambda run: run.inject("restart", node=1), "already running"),
        (lambda run: run.write(9, "notes", ""), "no node 9"),
        (lambda run: run.read("Z", "notes"), "no node “Z”"),
        (lambda run: run.events("fenced"), "node_fenced"),
        (lambda run: run.why("node_fenced"), "has no node_fenced event"),
        (lambda run: run.picture("ring"), "no view 'ring'"),
        (lambda run: totemviz.repeat(run, 0), "from 1 to"),
        (lambda _: totemviz.simulate(totem={"token": "10s"}), "such as 10000"),
        (lambda _: totemviz.simulate(shift=5), "with a unit"),
        (lambda _: totemviz.simulate(seed="one"), "not a seed"),
        (lambda _: totemviz.simulate(nodes=5, conf=CONF), "^nodes can't be combined with conf"),
        (lambda _: totemviz.load(CONF), "use totemviz.simulate"),
    ],
)
def test_invalid_argument_changes_nothing(
    isolated: totemviz.Run, call: Callable[[totemviz.Run], object], message: str
) -> None:
    before = isolated.time_s, len(isolated._session.timeline)
    with pytest.raises(totemviz.UserError, match=message):
        call(isolated)
    assert (isolated.time_s, len(isolated._session.timeline)) == before


@pytest.mark.slow
def test_run_until_stops_at_a_time_or_an_event() -> None:
    run = totemviz.simulate(ha=False, faults=["power_loss node=3 at=3s"])
    assert run.time_s == 3
    assert run.run_until("0s")
    assert run.run_until("4.5s")
    assert run.time_s == 4.5
    assert run.run_until("membership_installed", limit="1s") is None
    assert run.run_until("membership_installed").fields["members"] == (1, 2)
    assert run.inject("restart", node=3).run_until("node_fenced") is None
    assert run.time_s > 70


def test_options_apply_to_the_users_configuration(tmp_path: Path) -> None:
    (tmp_path / "corosync.conf").write_text(CONF.read_text().replace("quorum_votes: 2", "quorum_votes: 1"))
    options = {
        "conf": tmp_path / "corosync.conf",
        "totem": {"token": 5000},
        "qdevice": True,
        "disks": {7: "sd-card"},
        "ha": False,
    }
    run = totemviz.simulate(**options, faults="partition nodes=qnetd at=10ms")
    run.save(tmp_path / "run.toml")
    scenario, conf = load_scenario(tmp_path / "run.toml")
    assert (conf.totem.timeouts_ms["token"], scenario.disks) == (5000 + 3 * 650, {"7": "sd-card"})
    assert conf.quorum.device is not None
    assert run.outcome().qdevice_votes_for == ()


@pytest.mark.slow
def test_a_qdevice_does_not_change_the_letters_of_ten_nodes() -> None:
    run = totemviz.simulate(nodes=10, qdevice=True, ha=False, faults=["send node=1 at=1s"])
    assert list(run.outcome().letters.items()) == [(f"pve{i}", letter) for i, letter in enumerate("ABCDEFGHIJ", 1)]


@pytest.mark.slow
def test_saved_run_opens_in_the_simulator(isolated: totemviz.Run, tmp_path: Path) -> None:
    isolated.save(tmp_path / "run.toml")
    session = restore_session(*load_scenario(tmp_path / "run.toml"))
    assert (session.warning, session.cursor.at_end) == ("", True)
    assert session.timeline.digest() == isolated._session.timeline.digest()


@pytest.mark.slow
def test_notebook_shows_the_timeline_after_a_problem(isolated: totemviz.Run, tmp_path: Path) -> None:
    assert isolated._repr_svg_() == isolated.picture("timeline").svg
    healthy = totemviz.simulate(ha=False)
    healthy.picture("cluster").save(tmp_path / "cluster.svg")
    assert healthy._repr_svg_() == (tmp_path / "cluster.svg").read_text(encoding="utf-8")
    assert "pve3" in "".join(ElementTree.parse(tmp_path / "cluster.svg").getroot().itertext())


@pytest.mark.slow
def test_events_of_a_headless_run_can_be_loaded(isolated: totemviz.Run, tmp_path: Path) -> None:
    options = "--no-ha", "--fault", "partition nodes=C", "--for", "30s"
    run_totemviz("export", *options, "--out", "run.jsonl", cwd=tmp_path)
    assert run_totemviz("run", "--headless", *options).stdout == f"{isolated.outcome()}\n"
    assert totemviz.load(tmp_path / "run.jsonl").chain() == isolated.chain()


def test_recording_has_the_same_queries() -> None:
    recording = totemviz.load(find_recording("power-loss").directory)
    assert recording.nodes == ("pve1", "pve2", "pve3")
    assert "token_timeout" in [step.kind for step in recording.chain()]
    assert recording.guarantees()["same_order"] == "unknown"
    assert recording.why(recording.events("membership_installed")[-1])
    assert recording.picture("cluster").svg.startswith("<svg")


def test_node_0_in_a_new_partition_is_not_taken_for_the_qnetd_host() -> None:
    with pytest.raises(totemviz.UserError, match="there is no node 0"):
        totemviz.simulate(faults=["partition nodes=0"], qdevice=True)


def test_field_in_both_the_text_and_a_keyword_is_an_error() -> None:
    run = totemviz.simulate(faults=["power_loss node=1 at=1s"])
    with pytest.raises(totemviz.UserError, match="node"):
        run.inject("power_loss node=2", node=3)
