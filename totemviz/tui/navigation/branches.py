"""The controller for undo, redo, and what-if branches."""

from collections.abc import Callable

from totemviz.model.analysis.why import choose_topic, find_root_action
from totemviz.model.narration.event_text import describe_intervention
from totemviz.session.branches import Branch
from totemviz.session.undo import redo, start_over_job, undo_job, what_if_job
from totemviz.session.variants import switch_host_model_job
from totemviz.sim.host.threads import HostModel
from totemviz.sim.interventions import InjectDiskFault
from totemviz.tui.widgets.dialogs import MenuChoice, MenuDialog, MenuItem
from totemviz.tui.workspace.state import Workspace
from totemviz.units import SECOND

HOST_MODEL_DESCRIPTIONS = {
    HostModel.ARTICLE: "It assumes that every write calls fsync, and that corosync waits for it.",
    HostModel.MEASURED: "As in lab tests, most writes need no fsync, and corosync doesn't wait for pmxcfs.",
}
HUNG_DISK_REMARK = "In both models, a disk that keeps hanging gets an HA node fenced, because pmxcfs blocks."
COMPARE_KEY = "c"
DELETE_KEY = "d"


class BranchController:
    """The controller for undo, redo, and the commands that create and switch the branches of a simulation.

    A branch is a variant of the run, with its own interventions. Results and errors are shown to the user. The session
    must be a simulation. The callback `compare` shows another branch beside the current one, and a notice.
    """

    def __init__(self, workspace: Workspace) -> None:
        self.workspace = workspace

    def undo(self) -> None:
        """Undo the user's last fault or write by switching to a variant of the run without it, and show a notice."""
        workspace = self.workspace
        workspace.playback.pause()
        if workspace.lesson is not None and workspace.lesson.is_undo_offered:
            from totemviz.activities.lessons.model_run import restart_task_job  # noqa: PLC0415 - only for lessons

            notice = "Your extra actions have been undone, and the step has restarted."
            workspace.run_job(restart_task_job(workspace.lesson), lambda _: workspace.show_notice(notice))
            return
        if workspace.lesson is not None:
            workspace.lesson.guide.seek_for_intervention()
        workspace.run_job(
            undo_job(workspace.simulation),
            lambda undone: workspace.show_notice(f"Undone: {undone}."),
        )

    def start_over(self, on_done: Callable[[], None]) -> None:
        """Switch to a clean cluster on a new branch, call `on_done`, and show a notice."""
        workspace = self.workspace
        workspace.playback.pause()
        left_branch = workspace.session.branch

        def on_started(_: None) -> None:
            on_done()
            has_switched = workspace.session.branch is not left_branch
            advice = f" To go back, press {workspace.keymap.describe('redo')}." if has_switched else ""
            workspace.show_notice(f"This is a clean cluster.{advice}")

        workspace.run_job(start_over_job(workspace.simulation), on_started, "Starting the cluster")

    def redo(self) -> None:
        """Return to the state before the last undo, or show a notice if there is nothing to redo."""
        self.workspace.playback.pause()
        try:
            redo(self.workspace.simulation)
        except ValueError as error:
            self.workspace.show_error(error)
        else:
            self.workspace.show_notice("Your change has been restored.")

    def branch_without_cause(self, compare: Callable[[Branch, str], None]) -> None:
        """Rerun the simulation without the intervention that caused the current event, and compare the runs.

        The rerun becomes the current branch. If no intervention caused the event, a notice says so.
        """
        workspace = self.workspace
        session = self.workspace.simulation
        workspace.playback.pause()
        session.history.update(session.now_ns)
        time_ns, event_id = session.moment
        topic = choose_topic(session.history, event_id, time_ns, workspace.picked_event_id, workspace.playback.step)
        cause = find_root_action(session.history, topic)
        if cause is None:
            workspace.show_notice("No fault or write caused this event, so there is no cause to remove.")
            return
        original = session.branch
        notice = f"This is the same run without “{describe_intervention(cause, workspace.state)}”."

        def on_branched(branch: Branch) -> None:
            if (lesson := workspace.guiding_lesson) is not None:
                lesson.attach(session)  # The lesson continues on the new branch.
                workspace.show_notice(notice)
            else:
                compare(original, notice)

        workspace.run_job(what_if_job(session, cause.id), on_branched)

    def switch_host_model(self, compare: Callable[[Branch, str], None]) -> None:
        """Rerun the simulation up to the current time in the other host model, and switch to that new branch.

        In the measured model, corosync doesn't wait for pmxcfs, and in the article model, it does. If the run has any
        interventions, the two runs are compared.
        """
        workspace = self.workspace
        session = self.workspace.simulation
        workspace.playback.pause()
        other = session.world.scenario.host_model.other
        original = session.branch
        actions = session.world.applied
        has_hung_disk = any(isinstance(action, InjectDiskFault) and action.fault == "stuck" for action in actions)
        remark = HUNG_DISK_REMARK if has_hung_disk and session.world.ha_daemons else HOST_MODEL_DESCRIPTIONS[other]
        notice = f"This is the same run in the {other.value} model. {remark}"

        def on_branched(branch: Branch) -> None:
            workspace.show_notice(notice)
            if actions:
                compare(original, notice)

        workspace.run_job(switch_host_model_job(session, other), on_branched)

    def show_branch_menu(self, compare: Callable[[Branch, str], None]) -> None:
        """Pause playback, and open a menu in which the user can switch to, compare, or delete a branch."""
        session = self.workspace.simulation
        self.workspace.playback.pause()
        items = []
        for depth, branch in session.branch_tree.walk():
            indent = "   " * (depth - 1) + "└─ " if depth else ""
            label = f"{indent}{'●' if branch is session.branch else '○'} {branch.name}"
            items.append(MenuItem(branch, label, f"simulated up to {branch.world.now_ns / SECOND:.3f} s"))
        keys = {"enter": "switch", COMPARE_KEY: "compare", DELETE_KEY: "delete"}
        menu = MenuDialog("Branches", items, keys, session.branch)
        self.workspace.show_dialog(menu, lambda choice: self._handle_branch_choice(choice, compare))

    def _handle_branch_choice(self, choice: MenuChoice[Branch], compare: Callable[[Branch, str], None]) -> None:
        session = self.workspace.simulation
        branch = choice.value
        if choice.key == "enter":
            session.switch_branch(branch)
            self.workspace.show_notice(f"You are on the branch “{branch.name}”.")
        elif choice.key == DELETE_KEY and session.talk.uses(branch):
            self.workspace.show_notice(f"“{branch.name}” has chapters of your talk. Delete those first.")
        elif choice.key == DELETE_KEY:
            try:
                session.branch_tree.remove(branch)
            except ValueError as error:
                self.workspace.show_error(error)
            else:
                self.show_branch_menu(compare)
        elif branch is session.branch:
            self.workspace.show_notice("That is the current branch. Choose another branch to compare it with.")
        else:
            compare(branch, "")
