"""Links: what can be done to them, and what is told of them."""

from __future__ import annotations

from tests.interop.qdevice_recorder import build_conf
from tests.replay.recordings import KNET
from tests.tui.conftest import warm
from tests.tui.pictures import started
from tests.tui.test_keys import SIZE, words
from tests.tui.test_travel import click, opens, press
from totemviz.corosync.conf import parse
from totemviz.replay.loader import load_recording
from totemviz.session.session import Session, Simulation
from totemviz.sim import interventions as do
from totemviz.sim.scenario import ClusterSpec, NetworkSpec, Scenario, build_cluster_conf
from totemviz.tui.render.context import RenderContext
from totemviz.tui.render.spans import LINK_ID_BASE
from totemviz.tui.screens.fault_menu import FaultMenu
from totemviz.tui.widgets.ring.diagram import RingPanel
from totemviz.tui.widgets.ring.links import host_link_table, link_words

MS = 1_000_000
MINUTE = do.Duration(60_000 * MS)


def links(session):
    return {pair: (link.loss_percent, link.delay_ns, link.cut) for pair, link in session.world.network.links.items()}


def done(session):
    return [entry.intervention.text for entry in session.world.applied]


async def test_a_link_that_is_clicked_has_a_menu():
    app = warm()
    async with app.run_test(size=SIZE) as pilot:
        await press(pilot, "x", "o", "enter")
        assert set(links(app.session).values()) == {(5.0, 50_000, False)}
        assert "loss 5 %" in words(app, "#ring")
        panel = app.main_screen.query_one(RingPanel)
        for key, cut in (("c", True), ("h", False)):
            hit = next(hit for hit in panel.drawing.regions if (hit.kind, hit.value) == ("link", 2 * LINK_ID_BASE + 3))
            await click(pilot, panel, hit)
            await opens(pilot, app, FaultMenu)
            await press(pilot, key)
            assert links(app.session)[2, 3] == (5.0, 50_000, cut)
        assert done(app.session)[1:] == ["cut the way from node 2 to node 3", "mend the link from node 2 to node 3"]


def test_what_the_links_do_is_told_whoever_made_them_so():
    session = Simulation(scenario := Scenario(network=NetworkSpec(loss_percent=3.0)), build_cluster_conf(scenario))
    session.advance(50 * MS)
    lines = RingPanel().draw(RenderContext(session, session.cursor_time_ns), 40, 12).lines
    assert "loss 3 %" in "".join(text for text, _ in lines[-1])

    def told() -> list[str]:
        return [text for text, _ in link_words(session.cursor.state, session.network)]

    session.intervene(do.SetPacketLoss(percent=0.0, source=1))
    assert told() == [" loss 3 % B→A B–C C→A "]
    session.intervene(do.SetPacketLoss(percent=0.0))
    session.intervene(do.SetLinkDelay(delay=do.Duration(20 * MS), source=1, target=2))
    assert told() == [" delay 20 ms A→B "]
    session.intervene(do.SetLinkDelay(delay=do.Duration(50_000)))
    assert told() == []


def test_whose_cable_is_out_is_told_and_of_what_is_off_nothing_is_drawn():
    home = Simulation(Scenario(), parse(build_conf(2, "ffsplit"), "home"))
    home.warm_up()
    for deed, told in (
        (do.CutLinks(nodes=(1,)), "cut off: A"),
        (do.FailSwitch(duration=MINUTE), "cut: device ╳ A ╳ B"),
    ):
        home.intervene(deed)
        assert [text.strip() for text, _ in link_words(home.cursor.state)] == [told]
    home.intervene(do.SetQdevicePower())
    drawn = RingPanel().draw(RenderContext(home, home.cursor_time_ns), 80, 14).lines
    assert "╳" not in "".join(text for line in drawn[7:-1] for text, _ in line)


def test_the_links_of_a_recording_are_told_one_by_one():
    session = Session(load_recording([KNET]).timeline)
    session.cursor.move_to(len(session.timeline) - 1)
    lines = host_link_table(session.cursor.state, session.cursor_time_ns)
    assert any(line.startswith("◆ ") and "there and back" in line for line in lines)
    assert lines[-1] == "◆ carries the token and all messages"


def test_a_ring_is_one_until_its_nodes_notice_a_cut_and_labels_never_meet():
    session, panel, seen = started(Scenario(cluster=ClusterSpec(nodes=4))), RingPanel(), []
    session.intervene(do.CutLinks(nodes=(4,)))
    for _ in range(30):
        drawing = panel.draw(RenderContext(session, session.cursor_time_ns), 40, 12)
        names = [(x, hit.y) for hit in drawing.regions if hit.kind == "node" for x in range(hit.x, hit.x + hit.width)]
        assert len(names) == len({*names})
        seen.append("quorum" in str(drawing.lines[0]))
        session.advance(400 * MS)
    assert seen == sorted(seen)
    assert [*seen[:1], *seen[-1:]] == [False, True]


async def test_marked_nodes_are_split_off_by_one_key():
    app = warm()
    async with app.run_test(size=SIZE) as pilot:
        await press(pilot, "n", "e", "n", "e", "e", "P")
        assert done(app.session) == ["cut node 1 off from the rest"]
        assert not app.marked_nodes
