"""Generates the page that lists the differences between corosync and the Totem paper."""

from collections.abc import Callable
from pathlib import Path
from textwrap import fill

import msgspec

from totemviz.examples.paper_scenarios import load_quirk_scenarios
from totemviz.protocols.totem.config import Quirks
from totemviz.session.storage.share_strings import SHARE_URL_FRAGMENT, encode_share_string
from totemviz.sim.scenario import Scenario, build_cluster_conf, switch_off
from totemviz.sim.scenario_docs import extract_field_docs

_LINE_WIDTH = 118


def render_markdown(render_instructions: Callable[[str, Scenario], str]) -> str:
    """Return the Markdown page that lists the differences (quirks) between corosync and the Totem paper.

    Args:
        render_instructions: Receives the name of a quirk and its scenario, and returns Markdown that tells the reader
            how to run the scenario. The site passes `render_quirk_demo_links`.
    """
    quirk_docs = dict(extract_field_docs(Quirks))
    sections = []
    for name, scenario in load_quirk_scenarios().items():
        # A description has two paragraphs: what the paper says, and what the simulation shows.
        paper, simulation = scenario.description.strip().split("\n\n")
        texts = {"Paper": paper, "corosync": quirk_docs[name], "Simulation": simulation}
        paragraphs = [f"## {scenario.title}"]
        for label, text in texts.items():
            wrapped = fill(" ".join(text.split()), width=_LINE_WIDTH)
            paragraphs.append(f"**{label}.** {wrapped}")
        paragraphs.append(render_instructions(name, scenario))
        sections.append("\n\n".join(paragraphs) + "\n")
    template = Path(__file__).parent / "templates" / "paper.md"
    return template.read_text(encoding="utf-8").replace("$sections", "\n".join(sections))


def render_quirk_demo_links(quirk: str, scenario: Scenario) -> str:
    """Return Markdown links that open a demonstration scenario in the browser, with and without a corosync quirk.

    `quirk` is a field name of `Quirks`, and `scenario` is its entry in `load_quirk_scenarios`.
    """
    with_quirk = msgspec.structs.replace(scenario, description="")
    without_quirk, _ = switch_off(with_quirk, build_cluster_conf(with_quirk), [quirk])
    return (
        f"Run the simulation [with this difference]({SHARE_URL_FRAGMENT}{encode_share_string(with_quirk)}) "
        f"or [without it]({SHARE_URL_FRAGMENT}{encode_share_string(without_quirk)})."
    )
