"""The dialog that hands a link to a user with a touch screen."""

from textual.app import ComposeResult
from textual.content import Content
from textual.widget import Widget
from textual.widgets import Label

from totemviz.tui.widgets.dialogs import Dialog


class LinkField(Widget):
    """A `link` that the web page shows in full, with a Copy button. The terminal draws nothing for it."""

    def __init__(self, link: str) -> None:
        super().__init__()
        self.link = link

    def render(self) -> str:
        return ""


class LinkDialog(Dialog[bool | None]):
    """A dialog with a link to copy. Its result is True if the user chooses its other action, and otherwise None.

    Args:
        heading: The title of the dialog.
        explanation: The text above the link.
        link: The text to copy, which can be much longer than the screen.
        verb: The caption of the other action, such as "save as a file", or "" if there is none.
    """

    def __init__(self, heading: str, explanation: str, link: str, verb: str = "") -> None:
        super().__init__(heading, {"s": verb, "escape": "close"} if verb else {"escape": "close"})
        self._explanation = explanation
        self._link = link

    def compose_content(self) -> ComposeResult:
        yield Label(Content(self._explanation))
        yield LinkField(self._link)

    def key_s(self) -> None:
        self.dismiss(True)
