"""The runs that a session can be compared with.

A comparison run is a simulation that shares the session's time axis. It can be another branch, the run without an
action, the run in the other host model, or the run before a change of the cluster.
"""

from collections.abc import Callable
from functools import partial
from typing import TYPE_CHECKING, Any, NamedTuple

from totemviz.session.branches import Branch
from totemviz.session.runs import comparison_runs as compare
from totemviz.session.session import Session
from totemviz.session.simulation import Simulation
from totemviz.sim.scenario_files import load_scenario
from totemviz.tui.widgets.dialogs import MenuItem
from totemviz.tui.workspace.state import Workspace
from totemviz.views.drawing.text import choose_label
from totemviz.views.timeline.scene import KnownFault

if TYPE_CHECKING:
    from totemviz.session.cluster_change import ClusterChange

_TITLE_RESERVE = 40
"""The columns of a run's title that its host model and its outcome need."""

_NOTICE_RESERVE = 20
"""The columns that the rest of the notice needs beyond one full line."""


class ComparisonOption(NamedTuple):
    """A menu option for a run that the session can be compared with.

    Attributes:
        title: The name in the menu.
        create: Returns the comparison run, or None if the option no longer applies.
        fault: The fault of an example recording, or None.
        key: A stable identifier for an option whose title can change. If it is "", the title identifies the option.
        has_same_cluster: Whether both runs have the same cluster. Otherwise, their packets can't be compared.
    """

    title: str
    create: Callable[[], compare.ComparisonRun | None]
    fault: KnownFault | None = None
    key: str = ""
    has_same_cluster: bool = True

    @property
    def identifier(self) -> str:
        return self.key or self.title

    @property
    def subject(self) -> str:
        """The title as a part of a sentence."""
        return self.title[0].lower() + self.title[1:]


def list_options(workspace: Workspace) -> list[ComparisonOption]:
    """Return the comparisons that need no further input, from the most to the least useful."""
    session = workspace.session
    if not isinstance(session, Simulation):
        return _list_example_options(session)
    other_model = create_model_option(session)
    previous = session.branch_tree.previous
    branches = [branch for branch in session.branches if branch not in (session.branch, previous)]
    options = [] if previous is None else [create_branch_option(session, previous)]
    options += _list_omissions(session)
    options += (create_branch_option(session, branch) for branch in branches)
    # The host models differ only in how they treat a slow disk.
    options = [other_model, *options] if session.has_disk_fault else [*options, other_model]
    if workspace.cluster_change is None:
        return options
    before = _create_before_option(workspace.cluster_change, workspace.screen.size.width)
    return [before, *options] if workspace.is_repeating else [*options, before]


def _create_before_option(change: ClusterChange, width: int) -> ComparisonOption:
    """Return the option for the run before a change, which names as many differences as `width` columns allow."""
    first, *others = change.differences
    wordings = [f"“{'; '.join(change.differences)}”"]
    if others:
        wordings.append(f"“{first}” and {len(others)} more")
    label = f"Before {choose_label(wordings, width - _TITLE_RESERVE - len('Before ')) or 'the change'}"
    title = f"The run before {choose_label(wordings, width - _NOTICE_RESERVE) or wordings[-1]}"
    create = partial(compare.SettlingRun, change.before, change.before_conf, label, -change.delay_ns)
    return ComparisonOption(title, create, key="before", has_same_cluster=False)


def create_model_option(session: Simulation) -> ComparisonOption:
    """Return the option to compare a simulation with the same run in the other host model."""
    title = f"The same run in the {session.scenario.host_model.other} model"
    return ComparisonOption(title, lambda: compare.compare_with_other_model(session.to_scenario(), session.conf))


def create_branch_option(session: Simulation, branch: Branch) -> ComparisonOption:
    """Return the option to compare a simulation with one of its branches."""
    create = partial(compare.compare_with_branch, session, branch)
    return ComparisonOption(f"The branch “{branch.name}”", create)


def _list_omissions(session: Simulation) -> list[ComparisonOption]:
    """Return the run without the user's last action, and the run without the cause of the incident."""
    options = {}
    for find in (compare.find_last_action, compare.find_root_cause):
        if (omission := find(session)) is not None:
            title = f"The same run without “{omission.description}”"
            create = partial(compare.compare_without, session, find)
            options[omission.indexes] = ComparisonOption(title, create, key=find.__name__)
    return list(options.values())


def _list_example_options(session: Session) -> list[ComparisonOption]:
    from totemviz.examples.recordings import find_recording  # noqa: PLC0415 - only for recordings

    if not session.example_name:
        return []
    example = find_recording(session.example_name)
    fault_ns = example.get_fault_time_ns(session.timeline)
    create = partial(compare.compare_with_scenario, *example.load_scenario(), fault_ns)
    event = example.find_fault_event(session.timeline)
    fault = KnownFault(example.fault, fault_ns if event is None else event.time_ns)
    title = f"A simulation of the same {'writes' if example.starts_with_write else 'fault'}"
    return [ComparisonOption(title, create, fault)]


def list_menu_items(workspace: Workspace) -> list[MenuItem[Any]]:
    """Return the options as the items of a menu. For a recording, the menu also has all demo scenarios."""
    from totemviz.examples.demos import list_demo_paths  # noqa: PLC0415 - the lesson schema is slow to import

    session = workspace.session
    items: list[MenuItem[Any]] = [MenuItem(option, option.title) for option in list_options(workspace)]
    if not isinstance(session, Simulation):
        items.append(MenuItem(None, "Demos (the fault starts at the cursor)"))
        for scenario, conf in map(load_scenario, list_demo_paths()):
            create = partial(compare.compare_with_scenario, scenario, conf, session.cursor_time_ns)
            items.append(MenuItem(ComparisonOption(f"The demo “{scenario.title}”", create), scenario.title))
    return items
