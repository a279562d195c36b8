"""The narration, the labels, and the start screen agree with what the lessons teach."""

from __future__ import annotations

import pytest

from tests.tui.cluster.situations import at, seek, simulate, start_write
from tests.tui.cluster.test_wording import collect_labels, get_context
from totemviz.pmxcfs.effects import ChangeCommitted
from totemviz.session.jobs import run_job
from totemviz.session.session import Session
from totemviz.sim import interventions as do
from totemviz.totem import effects as totem
from totemviz.trace import events as ev
from totemviz.tui.screens.start import _record_write
from totemviz.tui.views.cluster.narration_bar import narrate
from totemviz.tui.views.cluster.revealable_layers import ALL_LAYERS, Layer, resolve_layers
from totemviz.units import MS, SECOND


def read_narration(session: Session, layers: frozenset[Layer] = ALL_LAYERS) -> str:
    return " ".join(narrate(get_context(session), layers))


def test_lost_write_is_no_longer_reported_after_the_next_write() -> None:
    outage = [do.CutPower(at=at(4), node=node) for node in (1, 2, 3)]
    restart = [do.StartNode(at=at(5), node=node) for node in (1, 2, 3)]
    session = simulate(12, do.WriteFile(at=at(3), node=1), *outage, *restart)
    assert "lost on every node" in read_narration(session)
    session.intervene(do.WriteFile(node=1, path="qemu-server/102.conf"))
    session.advance(SECOND)
    assert "lost on every node" not in read_narration(session)


@pytest.mark.slow
def test_lost_write_is_not_confused_with_an_unflushed_write_of_the_same_name() -> None:
    commands = [do.SetExpectedVotes(at=at(13 + node), node=node, votes=1) for node in (1, 2)]
    writes = [do.WriteFile(at=at(15 + 2 * node), node=node, content=f"memory: {node}") for node in (1, 2)]
    session = simulate(40, do.CutLinks(at=at(4), nodes=(1,)), *commands, *writes, do.RestoreLinks(at=at(25)), nodes=2)
    assert "100.conf on A is lost on every node" in read_narration(session)
    assert "100.conf on B stays in RAM" in read_narration(session)


def test_node_first_lowers_the_aru_and_then_keeps_it_low() -> None:
    session = start_write(do.DropMessage(at=at(4), target=3))
    seek(session, totem.TokenPassed, lambda body: body.aru_addr == 3)
    assert "C lowers aru to" in read_narration(session)
    seek(session, totem.TokenPassed, times=3)
    assert "aru stays at" in read_narration(session)


def test_narration_gives_no_instructions_during_a_lesson() -> None:
    session = start_write()
    session.advance(100 * MS)
    assert "to see the flush" in read_narration(session)
    assert "to see the flush" not in read_narration(session, resolve_layers(["client"]))


def test_change_in_the_page_cache_has_one_name() -> None:
    labels = collect_labels(seek(start_write(), ChangeCommitted))
    assert "in page cache" in labels["disk_caches"][0]
    assert "in page cache" in labels["not_durable"][0]


def test_disk_under_load_is_called_busy_at_every_width() -> None:
    labels = collect_labels(simulate(4, do.AddDiskLoad(at=at(3), node=2, duration=at(60))))
    assert all("busy" in wording for wording in labels["disk_busy"])


def test_start_screen_shows_a_whole_write_without_fsync() -> None:
    session, frames = run_job(_record_write())
    kinds = {type(session.timeline[event_id].body) for event_id in range(frames[0], frames[-1] + 1)}
    assert ev.WriteFinished in kinds
    assert ev.FsyncStarted not in kinds
