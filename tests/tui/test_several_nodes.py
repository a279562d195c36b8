"""A fault that names several nodes applies to all of them, or is refused."""

import pytest

import totemviz
from tests.tui.harness import drive
from totemviz.api.scenario_builder import ClusterOptions, build_scenario
from totemviz.errors import UserError
from totemviz.session.simulation import Simulation
from totemviz.sim import interventions as do
from totemviz.sim.world import build_node_infos
from totemviz.tui.app import TotemvizApp
from totemviz.tui.commands.palette import PaletteEntry
from totemviz.tui.faults.catalog import parse_search
from totemviz.tui.faults.menu import FaultMenu

CLUSTER = build_scenario(ClusterOptions(nodes=4, ha=False))
NODES = list(build_node_infos(CLUSTER[1]))


@pytest.mark.parametrize(
    ("text", "terms", "nodeids"),
    [
        ("reboot pve3 pve4", ["reboot"], (3, 4)),
        ("reboot a b", ["reboot"], (1, 2)),
        ("reboot A and pve3", ["reboot"], (1, 3)),
        ("reboot nodes 4,2, and a", ["reboot"], (1, 2, 4)),
        ("b and a reboot", ["reboot"], (1, 2)),
        ("reboot c pve3", ["reboot"], (3,)),
        ("reboot pve3 and 4", ["reboot"], (3, 4)),
        ("stall a 2", ["stall", "2"], (1,)),
        ("pve3 stall 2", ["stall", "2"], (3,)),
        ("run a backup on 3 4", ["run", "backup", "on"], (3, 4)),
        ("stall c 2", ["stall", "2"], (3,)),
        ("reboot pve3 pve9", ["reboot", "pve9"], (3,)),
        ("run a backup on c d", ["run", "backup", "on"], (3, 4)),
        ("add a node", ["add", "node"], ()),
        ("", [], ()),
    ],
)
def test_search_finds_all_nodes(text: str, terms: list[str], nodeids: tuple[int, ...]) -> None:
    assert parse_search(text, NODES) == (terms, nodeids)


@pytest.mark.slow
async def test_menu_applies_a_fault_to_all_named_nodes_or_to_none() -> None:
    session = Simulation(*CLUSTER)
    session.warm_up()
    async with drive(TotemvizApp(session), (80, 24)) as user:

        async def search(text: str) -> None:
            user.app.call_later(user.simulator.action_inject_fault, text)
            await user.settle()

        await search("power pve3 pve4")
        assert "C and D" in user.text
        await user.press("enter")
        first, second = session.world.applied
        assert (type(first), first.node, second.node, second.at) == (do.CutPower, 3, 4, first.at)

        for text in ("power b c", "pause b d", "drop token a b", "disarm a b", "save a b"):
            await search(text)
            await user.press("enter")
            assert isinstance(user.app.screen, FaultMenu), text
            assert str(user.app.screen.query_one("#error").visual), text
            await user.press("escape")
        assert len(session.world.applied) == 2

        await user.press("u")
        assert not session.world.applied
        await search("partition cluster b d")
        await user.press("enter", "enter")
        assert [action.nodes for action in session.world.applied] == [(2, 4)]


def test_palette_does_not_ignore_the_letters_of_nodes() -> None:
    entry = PaletteEntry("Run a backup on a node", print, "Now, in this cluster")
    assert entry.rank("backup c d") is None
    assert entry.rank("backup a b") is None
    assert entry.rank("run a b") is not None


@pytest.mark.parametrize("fields", ["node=2,3", "node=2 node=3", "node='B and pve3'"])
def test_option_says_what_to_write_for_several_nodes(fields: str) -> None:
    with pytest.raises(UserError, match="each node"):
        build_scenario(ClusterOptions(fault=(f"power_loss {fields}",)))


def test_python_refuses_several_nodes_in_a_field_for_one() -> None:
    with pytest.raises(UserError, match="each node"):
        totemviz.simulate(nodes=2, ha=False).inject("power_loss", node=[1, 2])


def test_list_of_nodes_can_be_written_as_in_the_menu() -> None:
    scenario, _ = build_scenario(ClusterOptions(nodes=4, fault=("partition nodes='C and pve4'",)))
    assert scenario.interventions[0].nodes == (3, 4)
