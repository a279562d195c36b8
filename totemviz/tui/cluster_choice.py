"""Lets the user choose a cluster, remembers it, and opens its checkup or its sandbox."""

from collections.abc import Callable
from contextlib import suppress

from totemviz.errors import UserError
from totemviz.session.simulation import Simulation
from totemviz.session.storage.last_cluster import load_last_cluster, save_last_cluster
from totemviz.sim.scenario import Scenario, build_cluster_conf
from totemviz.tui.cluster_dialog import ClusterDialog
from totemviz.tui.widgets import dialogs
from totemviz.tui.workspace.state import Workspace


def choose_cluster(workspace: Workspace, open_checkup: Callable[[Scenario], None]) -> None:
    """Let the user choose a cluster, and then remember it and open its checkup.

    The dialog begins with the workspace's cluster, or else with the last one.
    """

    def on_chosen(cluster: Scenario) -> None:
        open_checkup(cluster)
        remember_cluster(workspace, cluster)

    initial = None
    if workspace.cluster is not None:
        initial = workspace.cluster, workspace.simulation.conf
    else:
        with suppress(UserError):  # `remember_cluster` reports the error, because the file then can't be replaced.
            initial = load_last_cluster()
    workspace.playback.pause()
    workspace.show_dialog(ClusterDialog(initial), on_chosen)


def remember_cluster(workspace: Workspace, cluster: Scenario) -> None:
    """Make a cluster the one that the dialog begins with after a restart, or warn the user that this has failed."""
    try:
        save_last_cluster(cluster)
    except UserError as error:
        workspace.screen.notify(f"This cluster won't be remembered. {error}", severity="warning", markup=False)


def open_sandbox(workspace: Workspace, cluster: Scenario, on_opened: Callable[[], None]) -> None:
    """Start a cluster in the simulator, and then call `on_opened`.

    Both simulations are autosaved, even if they have no changes. The previous session stays open until the new cluster
    is up, so canceling changes nothing.
    """
    simulation = Simulation(cluster, build_cluster_conf(cluster))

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
        fault, palette, resume = map(workspace.keymap.describe, ("fault", "palette", "resume"))
        choice = workspace.keymap.choose_wording(keys="type a fault, such as “backup.”", touch="choose a fault.")
        workspace.show_notice(f"Press {fault} and {choice} For dials, press {palette}.")
        if previous is not None and not previous.error:
            workspace.screen.notify(f"To return to the previous run, press {resume}.")
        on_opened()

    workspace.run_job(
        simulation.warm_up_job(),
        show,
        "Starting the cluster",
        on_cancel=cancel,
        delay_s=dialogs.PROGRESS_DELAY_S / 4,  # Escape can't cancel the start until the dialog has appeared.
    )
