"""Reads the source panel from the screen."""

from tests.tui.harness import User


def read_source_panel(user: User) -> list[str]:
    """Return the rows of the panel beside the Cluster view, with single spaces, or [] if the panel is hidden."""
    panel = user.simulator.views.source
    if panel is None or not panel.display:
        return []
    region = panel.region
    return [" ".join(line[region.x : region.right - 1].split()) for line in user.lines[region.y : region.bottom]]
