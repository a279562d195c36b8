"""The menu of the differences between corosync and the Totem paper.

Each difference is called a quirk. Each quirk has a scenario that can run with either corosync's behavior or the
paper's.
"""

import textwrap
from collections.abc import Callable
from functools import partial

from totemviz.examples.paper_scenarios import load_quirk_scenarios, simulate_difference_job
from totemviz.session.simulation import Simulation
from totemviz.tui.widgets.dialogs import MenuChoice, MenuDialog, MenuItem, TextDialog
from totemviz.tui.workspace.state import Workspace

MAX_TEXT_WIDTH = 76

_CONTINUE = "continue"
_KEYS = {"enter": "with the quirk", "p": "without the quirk"}


class PaperDifferenceController:
    """Lists the differences (quirks), and opens the scenario of each one with or without its quirk."""

    def __init__(self, workspace: Workspace) -> None:
        self.workspace = workspace
        self._last_quirk: str | None = None

    def show_menu(self, continue_course: Callable[[], None] | None = None) -> None:
        """Open the menu at the quirk that was chosen last. If `continue_course` is given, the last item calls it."""
        scenarios = load_quirk_scenarios()
        items = [MenuItem(quirk, scenario.title) for quirk, scenario in scenarios.items()]
        if continue_course is not None:
            items.append(MenuItem(_CONTINUE, "→ Continue the course"))

        def on_choice(choice: MenuChoice[str]) -> None:
            if continue_course is not None and choice.value == _CONTINUE:
                continue_course()
                return
            self._last_quirk = choice.value
            has_quirk = choice.key == "enter"
            job = simulate_difference_job(choice.value, scenarios[choice.value], has_quirk=has_quirk)
            self.workspace.run_job(job, partial(self._open, has_quirk=has_quirk), "Simulating the scenario")

        self.workspace.playback.pause()
        heading = f"{len(scenarios)} differences between corosync and the Totem paper"
        self.workspace.show_dialog(MenuDialog(heading, items, _KEYS, self._last_quirk), on_choice)

    def _open(self, session: Simulation, *, has_quirk: bool) -> None:
        workspace = self.workspace
        scenario = session.scenario
        workspace.open(session, boot=False, is_example=True)
        workspace.show_notice(f"To return to the list, press {workspace.keymap.describe('paper')}.")
        # The description has two paragraphs: what the paper says, and what the simulation shows.
        paper, simulation = scenario.description.replace("`", "").strip().split("\n\n")
        if has_quirk:
            status = "This run has corosync's quirk. It is paused where the difference appears."
        else:
            status = "This run doesn't have the quirk. It is paused at the time when the difference would appear."
        paragraphs = f"Paper: {paper}", f"Simulation: {simulation}", status
        width = min(MAX_TEXT_WIDTH, workspace.text_width)
        text = "\n\n".join(textwrap.fill(" ".join(paragraph.split()), width) for paragraph in paragraphs)
        workspace.show_dialog(TextDialog(scenario.title, text.splitlines()))
