"""A minimal Textual app that serves as the baseline for the TUI benchmarks."""

from typing import ClassVar

from textual.app import App, ComposeResult
from textual.widgets import Footer, Static


class MinimalApp(App[None]):
    BINDINGS: ClassVar = [("right", "count", "Count"), ("q", "quit", "Quit")]
    count = 0

    def compose(self) -> ComposeResult:
        yield Static("0 of 0")
        yield Footer()

    def action_count(self) -> None:
        self.count += 1
        self.query_one(Static).update(f"{self.count} of {self.count}")


if __name__ == "__main__":
    MinimalApp().run()
