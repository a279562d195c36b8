"""Prints `assets/docs/accuracy/totem-paper.md`, which has commands where the website has links."""

from totemviz.examples.paper_scenarios import PAPER_PREFIX
from totemviz.sim.scenario import Scenario
from totemviz.web.paper_differences import render_markdown


def render_quirk_demo_commands(quirk: str, _scenario: Scenario) -> str:
    """Return Markdown with the shell command that runs the demonstration scenario of a corosync quirk.

    `quirk` is a field name of `Quirks`. The introduction of the page says how to turn the quirk off.
    """
    return f"Run `totemviz run {PAPER_PREFIX}{quirk}`."


def get_breakpoint(scenario: Scenario) -> str:
    """Return the text of the first breakpoint that is saved in a scenario from `load_quirk_scenarios`.

    This condition becomes true only if the corosync quirk that the scenario demonstrates is enabled.
    """
    assert scenario.session is not None
    return scenario.session.breakpoints[0]


if __name__ == "__main__":
    print(render_markdown(render_quirk_demo_commands), end="")
