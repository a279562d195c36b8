"""Pictures of the cockpit at the three sizes, in the dark theme; `test_looks` compares the other looks with them.

After `--snapshot-update`, look at them.
"""

from __future__ import annotations

import pytest

from tests.tui.conftest import cockpit_after, cockpit_at, cockpit_on
from tests.tui.pictures import last_words
from tests.tui.test_parts import divided, lossy, several_writes
from totemviz.tui.controllers import branches

SIZES = [(80, 24), (120, 40), (200, 60)]
each_size = pytest.mark.parametrize("size", SIZES, ids=lambda size: f"{size[0]}x{size[1]}")

STATES = {
    "token held": ("held", ()),
    "multicast": ("multicast", ()),
    "token in flight, one step": ("multicast", ("right", "full_stop")),
    "disk blocks the token": ("late", ()),
    "gather": ("gather", ()),
    "ring of two": ("end", ()),
}
PAGES = {
    "space-time": ("1",),
    "events": ("2",),
    "log": ("3",),
    "bytes": ("4",),
    "code": ("5",),
    "why": ("6",),
    "node": ("n", "8"),
    "one panel alone": ("1", "f"),
}
DIALOGS = {
    "fault": ("x",),
    "stall a disk": ("x", "s"),
    "drop": ("x", "d"),
    "write": ("w",),
    "in flight": ("X",),
    "go to": ("g",),
    "stops": ("b",),
    "find": ("slash",),
    "everything": ("ctrl+p",),
    "help": ("question_mark",),
    "lessons": ("L",),
}
LECTURE = {
    "only B has it": ("z",),
    "gather": ("]", "]", "z"),
    "commit": ("]", "]", "right", "z"),
    "recovery": ("]", "right", "right", "right", "z"),
    "operational": ("}", "right", "z"),
}
"""What becomes of the last message of a dead node."""

STORIES = (divided, lossy, several_writes)
STRING = "totemviz:a-string-as-an-example"
SIMULATED = {
    "files": ("n", "n", "n", "7"),
    "branches": ("B",),
    "two branches": ("B", "up", "v"),
    "share": ("s",),
}


@each_size
@pytest.mark.parametrize("state", STATES)
def test_main_states(all_accepted, state, size):
    mark, keys = STATES[state]
    assert not all_accepted(cockpit_at(mark), {None: keys}, size)


@each_size
def test_recording(all_accepted, size):
    assert not all_accepted(cockpit_at(40, "recording"), {None: ()}, size)


@each_size
@pytest.mark.parametrize("story", STORIES, ids=lambda story: story.__name__)
def test_links_and_writes(all_accepted, story, size):
    assert not all_accepted(cockpit_after(story()), {None: ()}, size)


@each_size
def test_pages(all_accepted, size):
    assert all_accepted(cockpit_at("gather"), PAGES, size) == []


@pytest.mark.parametrize("size", SIZES[:2], ids=["80x24", "120x40"])
def test_lecture(all_accepted, size):
    assert all_accepted(cockpit_on(last_words()), LECTURE, size) == []


@each_size
def test_dialogs(all_accepted, size):
    assert all_accepted(cockpit_at("flying"), DIALOGS, size) == []


@each_size
def test_files_and_branches(all_accepted, two_branches, monkeypatch, size):
    monkeypatch.setattr(branches, "encode_share_string", lambda kept: STRING)
    assert all_accepted(cockpit_on(two_branches), SIMULATED, size) == []
