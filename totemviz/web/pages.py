"""Renders the HTML pages of the website from the files in `templates/`."""

from __future__ import annotations

from html import escape
from pathlib import Path
from string import Template

from totemviz.lessons.catalog import load_all_lessons, load_all_levels
from totemviz.lessons.tracks import TRACKS
from totemviz.session.simulation import Simulation
from totemviz.sim.interventions import CutLinks
from totemviz.sim.scenario import HaSpec, Scenario, build_cluster_conf
from totemviz.units import SECOND, Duration
from totemviz.web.ring_svg import render_ring

TEMPLATES = Path(__file__).parent / "templates"

PAGE_METADATA = {
    "index.html": (
        "totemviz: see how a Proxmox VE cluster works",
        "Step through a simulated Proxmox VE cluster in your browser, inject faults, and analyze your own logs.",
    ),
    "analyze.html": (
        "Analyze Proxmox VE cluster logs · totemviz",
        "Find out why a node rebooted or /etc/pve became read-only. Your logs never leave your browser.",
    ),
}
"""The title and the description of each page, for search engines and link previews."""


def render_pages(site_url: str = "", source_url: str = "") -> dict[str, str]:
    """Return the text of `index.html`, `analyze.html`, and any sitemap, by file name.

    The pages contain the placeholder `RELEASE`, which the caller replaces with the directory that has the scripts and
    styles.

    Args:
        site_url: The public URL of the site, with a trailing slash. If given, canonical links and a sitemap are added.
        source_url: The URL of the source repository. If given, the footer shows how to install totemviz.
    """
    contents = {
        "index.html": _render_template(
            "index.html", ring=_render_example_ring(), lessons=_render_lesson_list(), levels=_render_level_list()
        ),
        "analyze.html": _render_template("analyze.html"),
    }
    urls = {name: escape(site_url + name.removesuffix("index.html")) for name in contents}
    pages = {
        name: _render_template(
            "base.html",
            title=escape(title),
            description=escape(description),
            canonical=f'<link rel="canonical" href="{urls[name]}">' if site_url else "",
            content=contents[name],
            footer=_render_template("footer.html", source_url=escape(source_url)) if source_url else "",
        )
        for name, (title, description) in PAGE_METADATA.items()
    }
    if site_url:
        entries = "".join(f"<url><loc>{url}</loc></url>" for url in urls.values())
        pages["sitemap.xml"] = f'<urlset xmlns="http://www.sitemaps.org/schemas/sitemap/0.9">{entries}</urlset>'
    return pages


def _render_template(name: str, **values: str) -> str:
    return Template((TEMPLATES / name).read_text(encoding="utf-8")).substitute(values)


def _render_example_ring() -> str:
    """Return the picture on the front page: a three-node cluster 25 seconds after node C was isolated."""
    scenario = Scenario(ha=HaSpec((1, 2, 3)), interventions=(CutLinks(at=Duration(10 * SECOND), nodes=(3,)),))
    simulation = Simulation(scenario, build_cluster_conf(scenario))
    simulation.advance(35 * SECOND)
    return render_ring(simulation.cursor.state, simulation.cursor_time_ns)


def _render_lesson_list() -> str:
    """Return a heading and a numbered list of lessons for each track."""
    lessons, lines = load_all_lessons(), []
    for track in TRACKS.values():
        minutes = sum(lessons[name].minutes for name in track.lessons)
        lines += [f"<h3>{escape(track.title)} <small>{minutes} min</small></h3>", '<ol class="lessons">']
        lines += [
            f'<li><a href="#lesson={name}">{escape(lessons[name].summary)} '
            f"<small>{lessons[name].minutes} min</small></a></li>"
            for name in track.lessons
        ]
        lines.append("</ol>")
    return "\n".join(lines)


def _render_level_list() -> str:
    """Return the list items for the levels of "Break the protocol"."""
    return "\n".join(f'<li><a href="#lesson={level.name}">{escape(level.task)}</a></li>' for level in load_all_levels())
