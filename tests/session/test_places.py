"""Tests that the rack's boxes predict a node's files after a power failure and after a restart of pmxcfs.

Each run is interrupted at a storage event of node C. The values in the boxes are then compared with the tree that
SQLite loads.
"""

from collections.abc import Container, Iterator

import pytest

from tests.views.cluster.situations import at, simulate
from totemviz.events import events as ev
from totemviz.jobs import run_job
from totemviz.model.steps.layers import PICTURE_LAYERS, Picture
from totemviz.protocols.pmxcfs import effects as pmxcfs
from totemviz.session.simulation import Simulation
from totemviz.sim import interventions as do
from totemviz.sim.host.threads import HostModel
from totemviz.sim.scenario import HaSpec
from totemviz.units import SECOND
from totemviz.views.cluster.scene import StoredValueLabels
from totemviz.views.cluster.scene_builder import build_scene
from totemviz.views.drawing.context import RenderContext

NODE = 3
PATH = "nodes/pve1/qemu-server/100.conf"
STORAGE_EVENTS = (pmxcfs.ChangeApplied, pmxcfs.ChangeCommitted, ev.FsyncStarted, ev.FsyncFinished, ev.DiskWrittenBack)
MAX_MOMENTS = 12
CONTENT = "cores: 4\nmemory: 2048\n"


def write(seconds: float) -> do.WriteInPlace:
    return do.WriteInPlace(at=at(seconds), node=1, path=PATH, content=CONTENT)


STORIES = {
    "write": ([write(3)], 3, 3.1),
    "flush": ([write(3)], 4, 40),
    "save": ([do.WriteFile(at=at(3), node=1, path=PATH, content=CONTENT)], 3, 3.1),
    "stall": ([do.StallDisk(at=at(3), node=NODE, duration=at(2)), write(3)], 3, 6),
    "lying disk": ([do.InjectDiskFault(at=at(3), node=NODE, fault="lies"), write(3)], 3, 3.1),
    "full disk": ([do.InjectDiskFault(at=at(3), node=NODE, fault="full"), write(3)], 3, 3.1),
    "resync": ([do.CutLinks(at=at(3), nodes=(NODE,)), write(12), do.RestoreLinks(at=at(13))], 13, 25),
    "checkpoint": (
        [
            do.WriteFile(
                at=at(3), node=1, path=PATH, content="cores: 1{n}\nmemory: 2048\n", count=130, interval=at(0.001)
            )
        ],
        3,
        5,
    ),
}
"""The interventions of each story, and the period in seconds during which the node is interrupted."""


def start(story: str, model: HostModel, seconds: float) -> Simulation:
    return simulate(seconds, *STORIES[story][0], host_model=model, ha=HaSpec(guests={"100": 1}, managed=False))


def iter_moments(story: str, model: HostModel) -> Iterator[Simulation]:
    """Yield a simulation just before the first storage event of the node, and one at each storage event."""
    _, first_s, last_s = STORIES[story]
    kinds = (ev.FsyncStarted, ev.FsyncFinished) if story == "checkpoint" else STORAGE_EVENTS
    events = (event for event in start(story, model, last_s).timeline if event.time_ns >= at(first_s))
    times_ns = sorted({event.time_ns for event in events if event.node == NODE and isinstance(event.body, kinds)})
    assert times_ns
    assert story != "write" or len(times_ns) <= MAX_MOMENTS, "a plain write is interrupted at every event"
    for time_ns in (times_ns[0] - 1, *times_ns[:MAX_MOMENTS]):
        session = start(story, model, 0)
        session.advance(time_ns)
        yield session


def read_places(session: Simulation) -> StoredValueLabels:
    context = RenderContext(session, session.cursor_time_ns)
    return build_scene(context, PICTURE_LAYERS[Picture.RACK]).nodes[NODE].values


def restart(session: Simulation, *interventions: do.Intervention) -> str:
    """Apply the interventions that are possible, and return the value in the tree that the node loads next."""
    start_id = session.cursor.position
    start_ns = session.cursor_time_ns
    for intervention in interventions:
        if not session.find_intervention_error(intervention):
            session.intervene(intervention)
    session.seek(start_id, start_ns)

    def has_loaded(event: ev.Event) -> bool:
        return event.node == NODE and isinstance(event.body, pmxcfs.TreeLoaded)

    loaded = run_job(session.walk_job(start_ns + 200 * SECOND, has_loaded))
    assert loaded is not None
    (entry,) = (row for row in loaded.body.rows if row.name == "100.conf")
    return entry.data.decode().splitlines()[0]


def list_cases(*, measured: Container[str], article: Container[str]) -> Iterator[object]:
    """Yield each story in each host model. CI runs only the given stories, and only a plain write is quick."""
    for model, kept in (HostModel.ARTICLE, article), (HostModel.MEASURED, measured):
        for story in STORIES:
            marks = [] if story == "write" else [pytest.mark.slow]
            yield pytest.param(model, story, marks=marks if story in kept else [pytest.mark.nightly])


@pytest.mark.parametrize(
    ("model", "story"),
    list(list_cases(measured=["write", "flush", "checkpoint"], article=["write", "lying disk"])),
)
def test_node_boots_with_the_value_of_its_disk_box(story: str, model: HostModel) -> None:
    for session in iter_moments(story, model):
        shown = read_places(session).disk.wordings[0]
        assert shown == restart(session, do.CutPower(node=NODE), do.RepairDisk(node=NODE), do.StartNode(node=NODE))


@pytest.mark.slow
@pytest.mark.parametrize(("model", "story"), list(list_cases(measured=["save", "full disk"], article=["write"])))
def test_restarted_pmxcfs_loads_the_value_of_its_page_cache_box(story: str, model: HostModel) -> None:
    for session in iter_moments(story, model):
        shown = read_places(session).cache
        loaded = restart(session, do.KillProcess(node=NODE, process="pmxcfs"), do.RepairDisk(node=NODE))
        assert shown.wordings[0] == loaded or (shown.kind, story, model) == ("unknown", "resync", HostModel.ARTICLE)


def test_power_cut_erases_the_boxes_in_ram() -> None:
    session = start("write", HostModel.MEASURED, 4)
    assert [value.wordings[0] for value in read_places(session)] == ["cores: 4", "cores: 4", "cores: 2"]
    session.intervene(do.CutPower(node=NODE))
    assert [value.kind for value in read_places(session)] == ["erased", "erased", "value"]
