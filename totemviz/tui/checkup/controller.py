"""The controller that opens checkups, and switches between a checkup and its runs, its lessons, and the sandbox."""

from collections.abc import Callable
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING
from weakref import WeakSet

from msgspec.structs import replace

from totemviz.fileio.atomic import write_atomic
from totemviz.session.checkup.checks import CheckStore, Row
from totemviz.session.checkup.checkup import Checkup
from totemviz.session.checkup.report import build_report
from totemviz.session.checkup.text import describe_finding
from totemviz.sim.scenario import Scenario, build_cluster_conf
from totemviz.tui.checkup.screen import CheckupScreen, Request
from totemviz.tui.cluster_choice import choose_cluster, open_sandbox, remember_cluster
from totemviz.tui.cluster_dialog import ClusterDialog
from totemviz.tui.files.sharing import find_unused_filename, validate_new_filename
from totemviz.tui.widgets.dialogs import PromptDialog, PromptField
from totemviz.tui.widgets.report_dialog import ReportDialog

if TYPE_CHECKING:
    from totemviz.session.session import Session
    from totemviz.tui.base_app import BaseApp
    from totemviz.tui.files.session_opener import SessionOpener
    from totemviz.tui.simulator.screen import SimulatorScreen


@dataclass(frozen=True)
class ReturnToCheckup:
    """The callback that shows a checkup again, with the row that was `chosen`, after the user has left it."""

    controller: CheckupController
    checkup: Checkup
    chosen: Row | None

    def __call__(self) -> None:
        self.controller.show(self.checkup, self.chosen)


class CheckupController:
    """Opens checkups in an app.

    Attributes:
        store: The checks of all checkups, which are kept until the app exits.
    """

    def __init__(
        self,
        app: BaseApp,
        simulator: SimulatorScreen,
        session_opener: SessionOpener,
        show_start_screen: Callable[[], None],
    ) -> None:
        self._app = app
        self._simulator = simulator
        self._workspace = simulator.workspace
        self._session_opener = session_opener
        self._show_start_screen = show_start_screen
        self._latest_cluster: Scenario | None = None
        self._covered_sessions: WeakSet[Session] = WeakSet()
        """The sessions that have been open behind a checkup, and are therefore older than the latest one."""
        self.store = CheckStore()

    def choose_cluster(self) -> None:
        """Open the cluster dialog, which leads to a checkup. If a checkup is shown, the dialog changes its cluster."""
        workspace = self._workspace
        if isinstance(self._app.screen, CheckupScreen):
            self.handle_request(self._app.screen, "change")
            return
        is_from_checkup = isinstance(workspace.return_to_origin, ReturnToCheckup)
        is_checkup_newer = workspace.session in self._covered_sessions and not workspace.screen.is_active
        initial = self._latest_cluster if is_checkup_newer else workspace.cluster or self._latest_cluster
        # From the start screen, the user starts over, without a comparison.
        previous = self._latest_cluster if is_from_checkup and workspace.screen.is_active else None
        choose_cluster(workspace, initial, lambda cluster: self.open(cluster, previous))

    def open(self, cluster: Scenario, previous_cluster: Scenario | None = None) -> None:
        """Show the checkup of a cluster, and compare it with that of `previous_cluster` if that is another one."""
        self.show(Checkup(cluster, None if previous_cluster == cluster else previous_cluster, self.store))

    def show(self, checkup: Checkup, chosen: Row | None = None) -> None:
        """Show a checkup in place of all other screens, with the `chosen` row or else the worst row selected."""
        self._latest_cluster = checkup.cluster
        self._covered_sessions.add(self._workspace.session)
        if isinstance(self._workspace.return_to_origin, ReturnToCheckup):  # It might be an earlier checkup.
            self._set_origin(ReturnToCheckup(self, checkup, chosen))
        self._workspace.playback.pause()
        while self._app.screen is not self._simulator:
            self._app.pop_screen()
        screen = CheckupScreen(checkup, chosen, self._workspace.keymap, self.handle_request)
        screen.set_reactive(CheckupScreen.palette, self._app.create_palette())
        self._app.push_screen(screen)

    def handle_request(self, screen: CheckupScreen, request: Request) -> None:
        """Do what the user has asked for on the screen of a checkup."""
        checkup = screen.checkup
        go_back = ReturnToCheckup(self, checkup, screen.chosen)
        match request:
            case "run":
                self._open_worst_run(screen.row, go_back)
            case "lesson":
                from totemviz.activities.catalog import find_lesson  # noqa: PLC0415 - slow to import

                self._simulator.lessons.start(find_lesson(screen.row.situation.lesson), go_back)
            case "sandbox":
                open_sandbox(self._workspace, checkup.cluster, partial(self._set_origin, go_back))
            case "change":
                dialog = ClusterDialog((checkup.cluster, build_cluster_conf(checkup.cluster)), "Change the cluster")
                self._workspace.show_dialog(dialog, partial(self._compare, checkup.cluster))
            case "details":
                report = build_report(checkup)
                *results, method = report.sections  # The screen already shows most of the results.
                details = ReportDialog(replace(report, sections=(method, *results)), heading="Checkup")
                self._workspace.show_dialog(details)
            case "save":
                field = PromptField("File name", find_unused_filename("checkup", ".html"))
                prompt = PromptDialog("Save a page to print or share", [field], validate_new_filename, "save")
                self._workspace.show_dialog(prompt, partial(self._save, checkup))
            case "back":
                self._app.pop_screen()
                self._show_start_screen()

    def _open_worst_run(self, row: Row, go_back: ReturnToCheckup) -> None:
        self._session_opener.open_excerpt((row.worst or row.checks[0]).worst_scenario, go_back)
        if row.worst is not None:
            self._workspace.conclusion = f"The checkup's result: {describe_finding(row.worst)}."

    def _set_origin(self, go_back: ReturnToCheckup) -> None:
        self._workspace.return_to_origin = go_back

    def _compare(self, before: Scenario, after: Scenario) -> None:
        if after != before:
            self.open(after, before)
            remember_cluster(self._workspace, after)

    def _save(self, checkup: Checkup, name: str) -> None:
        from totemviz.views.checkup.page import render_page_job  # noqa: PLC0415 - slow to import

        def report_error(error: Exception) -> None:
            reason = getattr(error, "strerror", None) or error
            self._app.notify(f"Can't write {name}: {reason}", severity="error", markup=False)

        def write(page: str) -> None:
            try:
                write_atomic(Path(name).expanduser(), page)
            except (OSError, RuntimeError, ValueError) as error:
                report_error(error)
            else:
                self._app.notify(f"Saved the page as {name}.", markup=False)

        self._workspace.run_job(render_page_job(checkup), write, "Drawing the page", on_error=report_error, delay_s=0)
