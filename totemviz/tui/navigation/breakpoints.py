"""The menu in which the user adds and deletes breakpoints."""

from functools import partial

from totemviz.tui.widgets.dialogs import MenuChoice, MenuDialog, MenuItem, PromptDialog, PromptField
from totemviz.tui.workspace.state import Workspace

DELETE_KEY = "d"
BREAKPOINT_HELP = """\
Pause when this condition becomes true. Examples:
  membership_installed
  log("failed")
  node(B).state == GATHER
  token.age > 2s
  fsync(3) > 500ms"""


def show_breakpoints(workspace: Workspace) -> None:
    """Open a menu in which the user can add and delete breakpoints."""
    items = [
        MenuItem("", "Add a breakpoint"),
        *(MenuItem(text, text) for text in workspace.session.breakpoints),
    ]
    workspace.show_dialog(
        MenuDialog("Breakpoints", items, {"enter": "add", DELETE_KEY: "delete"}), partial(_edit_breakpoint, workspace)
    )


def _edit_breakpoint(workspace: Workspace, choice: MenuChoice[str]) -> None:
    """Delete the chosen breakpoint, or prompt for a new one. The prompt is prefilled with the chosen condition."""
    session = workspace.session

    def add(condition: str) -> str:
        session.add_breakpoint(condition)
        return condition

    if choice.key == DELETE_KEY:
        session.breakpoints.pop(choice.value, None)
        show_breakpoints(workspace)
    else:
        prompt = PromptDialog("Add a breakpoint", [PromptField(BREAKPOINT_HELP, choice.value)], add, "add")
        workspace.show_dialog(prompt, lambda _: show_breakpoints(workspace))
