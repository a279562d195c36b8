"""Which sessions are kept, and that none takes another's place."""

from __future__ import annotations

import os

import pytest

from totemviz.session.autosave import KEPT_MAX, Keeper, sittings
from totemviz.session.paths import kept_sessions
from totemviz.session.serialize import restore
from totemviz.session.session import Simulation
from totemviz.sim.interventions import Write
from totemviz.sim.scenario import Scenario, cluster_conf, load_scenario
from totemviz.units import SECOND


@pytest.fixture(autouse=True)
def own_folder(tmp_path, monkeypatch):
    monkeypatch.setenv("TOTEMVIZ_STATE_DIR", str(tmp_path))


def started() -> Simulation:
    scenario = Scenario(seed=3)
    session = Simulation(scenario, cluster_conf(scenario))
    session.warm_up()
    return session


def worked(session: Simulation, path: str) -> Simulation:
    session.intervene(Write(node=1, path=path))
    return session


def test_an_empty_cockpit_replaces_no_session_and_two_do_not_take_each_others():
    first, second, empty = started(), started(), started()
    keepers = [Keeper(session) for session in (first, second, empty)]
    worked(first, "first.cfg")
    worked(second, "second.cfg")
    empty.advance(SECOND)
    for keeper in keepers:
        keeper.keep(at_end=True)
    assert [sitting.done for sitting in sittings()] == [
        ("write /etc/pve/second.cfg on node 1",),
        ("write /etc/pve/first.cfg on node 1",),
    ]
    assert (keepers[2].kept, keepers[2].unkept) == (False, False)


def test_going_on_leaves_what_one_went_on_with():
    keeper = Keeper(session := worked(started(), "old.cfg"))
    session.intervene(Write(node=2))
    keeper.keep(at_end=True)
    before = kept_sessions()[0]
    again = restore(*load_scenario(before))
    keeper = Keeper(again)
    again.advance(SECOND)
    keeper.keep(at_end=True)
    assert kept_sessions() == [before], "only looked at"
    assert restore(*load_scenario(before)).now_ns == again.now_ns, "and left further on"
    worked(again, "new.cfg")
    keeper.keep(at_end=True)
    assert kept_sessions() == [keeper.path, before]
    assert [len(sitting.done) for sitting in sittings()] == [3, 2]


def test_the_last_ones_stay_and_damaged_ones_do_no_harm():
    keeper = Keeper(session := started())
    for number in range(KEPT_MAX + 3):
        path = keeper.path.with_name(f"{number:02}.toml")
        path.parent.mkdir(exist_ok=True)
        path.write_bytes(b"\xff\0 = [" if number % 2 else b'title = "old"\n')
        os.utime(path, (number, number))
    os.mkfifo(kept_sessions()[-1].with_name("pipe.toml"))
    assert sittings()[0].title == "old"
    worked(session, "new.cfg")
    keeper.keep(at_end=True)
    assert len(kept_sessions()) == KEPT_MAX
    keeper.path.unlink()  # as if it had been open while many others came and went
    keeper.keep(at_end=True)
    assert len(sittings()[0].done) == 1


def test_another_branch_on_screen_is_kept_while_one_works():
    keeper = Keeper(session := worked(started(), "first.cfg"))
    main = session.family.current
    session.cursor.move_to(5)
    worked(session, "second.cfg")
    keeper.keep()
    keeper.keep(at_end=True)  # the thread is done
    session.switch(main)
    keeper._due_s = 0.0
    keeper.keep()
    keeper._writing.acquire()
    (path,) = kept_sessions()
    assert load_scenario(path)[0].session.current == main.name
