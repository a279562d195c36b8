"""A read in /etc/pve needs only the node's own pmxcfs."""

import pytest

from totemviz.api.scenario_builder import ClusterOptions, build_scenario
from totemviz.events.events import FileRead, Intervened
from totemviz.session.simulation import Simulation
from totemviz.units import SECOND

PATH = "nodes/pve1/qemu-server/110.conf"


@pytest.mark.parametrize(
    ("fault", "succeeds"),
    [
        ("kill node=2 process=corosync", True),
        ("partition nodes=2", True),
        ("pause node=2 process=pmxcfs duration=9s", False),
        ("kill_permanently node=2 process=pmxcfs", False),
        ("power_loss node=2", False),
    ],
)
def test_read_succeeds_only_if_pmxcfs_responds(fault: str, succeeds: bool) -> None:
    faults = f"{fault} at=3s", f"read node=2 path={PATH} at=4s"
    simulation = Simulation(*build_scenario(ClusterOptions(nodes=2, fault=faults)))
    simulation.advance(5 * SECOND)
    reads = [event.body for event in simulation.timeline if isinstance(event.body, FileRead)]
    content = simulation.world.hosts[1].processes.read_file(PATH)
    assert reads == ([FileRead(PATH, content)] if succeeds else [])


@pytest.mark.parametrize(
    ("argument", "paths"),
    [
        ("", ["corosync.conf"]),
        ("path=qemu-server/110.conf", [PATH]),
        (f"path=/etc/pve/{PATH}", [PATH]),
        ("path=.members", []),
        ("path=nodes", []),
        ("path=''", []),
    ],
)
def test_read_follows_links_and_accepts_only_simulated_files(argument: str, paths: list[str]) -> None:
    simulation = Simulation(*build_scenario(ClusterOptions(nodes=2, fault=(f"read node=1 {argument} at=3s",))))
    simulation.advance(4 * SECOND)
    bodies = [event.body for event in simulation.timeline]
    assert [body.path for body in bodies if isinstance(body, FileRead)] == paths
    assert [body.has_no_effect for body in bodies if isinstance(body, Intervened)] == [not paths]
