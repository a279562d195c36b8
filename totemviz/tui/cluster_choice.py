"""Lets the user choose a cluster, remembers it, and opens its checkup, its sandbox, or a repeat of the faults."""

from collections.abc import Callable
from contextlib import suppress
from functools import partial

from msgspec.structs import replace

from totemviz.errors import UserError
from totemviz.formatting import format_count
from totemviz.jobs import Job
from totemviz.model.steps.step import Moment
from totemviz.session.actions import AppliedActions
from totemviz.session.cluster_change import ClusterChange, plan_cluster_change
from totemviz.session.runs.comparison_runs import find_first_fault_ns
from totemviz.session.simulation import Simulation
from totemviz.session.storage.last_cluster import load_last_cluster, save_last_cluster
from totemviz.sim.scenario import Scenario, build_cluster_conf
from totemviz.tui.cluster_dialog import ClusterDialog
from totemviz.tui.widgets import dialogs
from totemviz.tui.widgets.dialogs import MenuDialog, MenuItem
from totemviz.tui.workspace.state import Workspace


def choose_cluster(workspace: Workspace, initial: Scenario | None, open_checkup: Callable[[Scenario], None]) -> None:
    """Let the user choose a cluster, and then remember it and open its checkup.

    The dialog begins with the `initial` cluster, or else with the remembered one. If the user changes the cluster of a
    simulation that is on the screen and has actions, a menu offers to repeat them instead.
    """
    is_over_simulation = workspace.screen.is_active and workspace.cluster is not None

    def on_chosen(cluster: Scenario) -> None:
        change = plan_cluster_change(workspace.simulation, cluster) if is_over_simulation else None
        if change is None:
            open_checkup(cluster)
        else:
            _offer_repeat(workspace, cluster, change, open_checkup)
        remember_cluster(workspace, cluster)

    shown = None if initial is None else (initial, build_cluster_conf(initial))
    with suppress(UserError):  # `remember_cluster` reports the error, because the file then can't be replaced.
        shown = shown or load_last_cluster()
    workspace.playback.pause()
    workspace.show_dialog(ClusterDialog(shown), on_chosen)


def _offer_repeat(
    workspace: Workspace, cluster: Scenario, change: ClusterChange, open_checkup: Callable[[Scenario], None]
) -> None:
    """Ask whether to repeat the faults on the changed cluster, run its checkup, or start it without the faults."""
    return_to_origin = workspace.return_to_origin

    def keep_origin() -> None:
        workspace.return_to_origin = return_to_origin

    items: list[MenuItem[Callable[[], None]]] = [
        MenuItem(partial(open_checkup, cluster), "Run a checkup", "Try everyday faults on the changed cluster."),
        MenuItem(partial(open_sandbox, workspace, cluster, keep_origin), "Start without the faults"),
    ]
    if change.after.interventions:
        detail = _describe_left_out(change) or "You can then compare the two runs."
        items.insert(0, MenuItem(partial(_repeat, workspace, change, keep_origin), "Repeat the same faults", detail))
    else:
        items.insert(0, MenuItem(None, _describe_left_out(change)))
    menu = MenuDialog("You changed the cluster", items, {"enter": "choose"}, is_stacked=True)
    workspace.show_dialog(menu, lambda choice: choice.value())


def _describe_left_out(change: ClusterChange) -> str:
    if not change.left_out:
        return ""
    first, *others = change.left_out
    rest = f" and {format_count(len(others), 'other action')}" if others else ""
    return f"“{first}”{rest} can't be repeated on this cluster."


def _repeat(workspace: Workspace, change: ClusterChange, on_opened: Callable[[], None]) -> None:
    """Start the changed cluster with the earlier run's actions, show the first fault, and then call `on_opened`."""
    simulation = Simulation(change.after, build_cluster_conf(change.after))
    fault_ns = find_first_fault_ns(change.after.interventions)

    def show_fault() -> None:
        workspace.cluster_change = change
        applied = [action for action in simulation.world.applied if action.at == fault_ns]
        if applied:  # An event storm can end the run before the fault.
            workspace.show_action(AppliedActions(applied, Moment(fault_ns, applied[0].after_event), 0, []))
        play, compare = map(workspace.keymap.describe, ("play", "compare.next"))
        advice = f"Press {play} to run, and {compare} to compare with the run before the change."
        workspace.show_notice(f"{_describe_left_out(change)} {advice}".strip())
        on_opened()

    _start(workspace, simulation, simulation.advance_job(fault_ns), show_fault)


def remember_cluster(workspace: Workspace, cluster: Scenario) -> None:
    """Make a cluster the one that the dialog begins with after a restart, or warn the user that this has failed.

    The simulator's own switches aren't a part of the user's cluster, and the dialog couldn't reset them.
    """
    default = Scenario()
    switches = {name: getattr(default, name) for name in ("host_model", "rules", "quirks", "pmxcfs_quirks")}
    try:
        save_last_cluster(replace(cluster, **switches))
    except UserError as error:
        workspace.screen.notify(f"This cluster won't be remembered. {error}", severity="warning", markup=False)


def open_sandbox(workspace: Workspace, cluster: Scenario, on_opened: Callable[[], None]) -> None:
    """Start a cluster in the simulator, and then call `on_opened`."""
    simulation = Simulation(cluster, build_cluster_conf(cluster))

    def show_advice() -> None:
        fault, palette = map(workspace.keymap.describe, ("fault", "palette"))
        choice = workspace.keymap.choose_wording(keys="twice to find a fault, such as “backup.”", touch="for a fault.")
        workspace.show_notice(f"Press {fault} {choice} For dials, press {palette}.")
        on_opened()

    _start(workspace, simulation, simulation.warm_up_job(), show_advice)


def _start(workspace: Workspace, simulation: Simulation, job: Job[object], on_opened: Callable[[], None]) -> None:
    """Run the job that starts a simulation, show that simulation, and then call `on_opened`.

    Both simulations are autosaved, even if they have no changes. The previous session stays open until the new cluster
    is up, so canceling changes nothing.
    """

    def cancel() -> None:
        simulation.world.close_disks()
        workspace.show_notice("Canceled. Nothing has changed.")

    def show(_: object) -> None:
        previous = workspace.autosaver
        if previous is not None:
            previous.keeps_unchanged = True
        workspace.open(simulation, boot=False)
        assert workspace.autosaver is not None
        workspace.autosaver.keeps_unchanged = True
        if previous is not None and not previous.error:
            workspace.screen.notify(f"To return to the previous run, press {workspace.keymap.describe('resume')}.")
        on_opened()

    workspace.run_job(
        job,
        show,
        "Starting the cluster",
        on_cancel=cancel,
        delay_s=dialogs.PROGRESS_DELAY_S / 4,  # Escape can't cancel the start until the dialog has appeared.
    )
