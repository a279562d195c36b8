"""The paper and the program: where corosync differs from Totem's paper, each with a run that shows it.

`python -m totemviz.web.paper_differences` prints it as Markdown (`assets/paper.md`); the site has the same page.
"""

from __future__ import annotations

from collections.abc import Callable
from pathlib import Path
from textwrap import fill

import msgspec

from totemviz.lessons.resources import find_lessons_dir
from totemviz.session.serialize import SHARE_URL_FRAGMENT, encode_share_string
from totemviz.sim.scenario import Scenario, build_cluster_conf, disable_quirks, load_scenario
from totemviz.sim.scenario_docs import extract_field_docs
from totemviz.totem.config import Quirks


def runs() -> dict[str, Scenario]:
    """The run of each difference, by the name of its quirk, in the order of `Quirks`."""
    return {name: load_scenario(find_lessons_dir() / f"paper/{name}.toml")[0] for name in Quirks.__struct_fields__}


def told(link: Callable[[str, Scenario], str]) -> str:
    """The page in Markdown; `link` says how a run is opened."""
    docs = dict(extract_field_docs(Quirks))
    parts: list[str] = []
    for name, scenario in runs().items():
        paper, run = scenario.description.strip().split("\n\n")
        texts = {"Paper": paper, "corosync": docs[name], "Run": run}
        said = (f"**{who}.** {fill(text, 118)}" for who, text in texts.items())
        parts.append("\n\n".join((f"## {scenario.title}", *said, link(name, scenario))) + "\n")
    text = Path(__file__).parent / "templates" / "paper.md"
    return text.read_text(encoding="utf-8").replace("$runs", "\n".join(parts))


def command(name: str, scenario: Scenario) -> str:
    """How it is run in a terminal, with the quirk and without."""
    run = f"totemviz run lessons/paper/{name}.toml"
    return f"```\n{run}\n{run} --without {name}\n```\n\nIt stops at `{stop_of(scenario)}`."


def stop_of(scenario: Scenario) -> str:
    """The condition that is true with the quirk, and never without."""
    assert scenario.session is not None
    return scenario.session.breakpoints[0]


def address(name: str, scenario: Scenario) -> str:
    """How it is opened in a page."""
    run = msgspec.structs.replace(scenario, description="")
    other, _ = disable_quirks(run, build_cluster_conf(run), [name])
    return f"[Watch it]({SHARE_URL_FRAGMENT}{encode_share_string(run)}), [and without]({SHARE_URL_FRAGMENT}{encode_share_string(other)})."


if __name__ == "__main__":
    print(told(command), end="")
