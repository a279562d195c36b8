"""What people type into the fault menu."""

from __future__ import annotations

import tomllib
from pathlib import Path

import pytest

from totemviz.sim import interventions as do
from totemviz.sim.interventions import Intervention
from totemviz.sim.interventions.config import HOST_PATH
from totemviz.state.node import NodeSnapshot
from totemviz.trace.events import NodeInfo
from totemviz.tui.screens.fault_menu import ALL_FAULTS, FaultInputError
from totemviz.units import SECOND, Duration, SignedDuration

NODES = [
    NodeSnapshot(NodeInfo(nodeid, f"pve{nodeid}", 1, letter="ABC"[nodeid - 1]), token_ms=1000) for nodeid in (1, 2, 3)
]

WRONG = tomllib.loads(Path(__file__).with_name("typed_wrong.toml").read_text(encoding="utf-8"))["typed"]


def typed(key: str, text: str, node: int = 1) -> Intervention:
    """What the line of the menu with this key makes of a text."""
    return next(fault for fault in ALL_FAULTS if fault.key == key).build_intervention(node, text, NODES)


@pytest.mark.parametrize(
    ("key", "text", "made"),
    [
        ("K", "5min", do.SkewClock(node=3, offset=SignedDuration(300 * SECOND))),
        ("K", "10 minutes", do.SkewClock(node=3, offset=SignedDuration(600 * SECOND))),
        ("K", "-70s", do.SkewClock(node=3, offset=SignedDuration(-70 * SECOND))),
        ("E", "totem.token=2000", do.EditConf(node=3, key="totem.token", value="2000")),
        ("E", "quorum.two_node= here", do.EditConf(node=3, key="quorum.two_node", file=HOST_PATH)),
        ("O", "action=create_guest vmid=7 config='memory: 1'", do.CreateGuest(node=3, vmid=7, config="memory: 1")),
        ("O", "action=write path='two words'", do.WriteFile(node=3, path="two words")),
        ("O", "action=partition nodes=a,C", do.CutLinks(nodes=(1, 3))),
        ("O", "action=duplicate percent=5", do.SetPacketDuplication(percent=5.0)),
        ("O", "action=kill node=1", do.KillProcess(node=1)),
        ("O", "action=migrate_guest target=b vmid=101", do.MigrateGuest(node=3, target=2, vmid=101)),
        ("I", "30s", do.AddDiskLoad(node=3, duration=Duration(30 * SECOND))),
        ("S", "10000", do.InjectDiskFault(node=3, fault="slow", factor=10_000)),
        ("x", "", do.CutLinks(nodes=(3,))),
        ("g", "a, pve2", do.CutLinks(nodes=(1, 2))),
        ("m", "", do.DropMessage(target=3)),
        ("o", "20%", do.SetPacketLoss(percent=20.0)),
        ("w", "token=1000", do.SetTimeout(key="token", value=1000)),
        ("z", "1", do.PauseProcess(node=3, duration=Duration(SECOND), process="host")),
    ],
)
def test_what_is_typed(key: str, text: str, made: Intervention) -> None:
    assert typed(key, text, node=3) == made


def test_what_stands_in_the_line_can_be_done_and_is_what_the_menu_says() -> None:
    offered = {
        fault.key: fault.build_intervention(1, fault.default.format(half="A"), NODES)
        for fault in ALL_FAULTS
        if fault.prompt
    }
    assert offered["U"].text.startswith("reboot node 1")
    assert offered["X"].text == "let the switch fail for 2min"


@pytest.mark.parametrize(("key", "text", "told"), WRONG)
def test_what_is_typed_wrong_is_told_with_the_mend(key: str, text: str, told: str) -> None:
    with pytest.raises(FaultInputError, match=told):
        typed(key, text)
