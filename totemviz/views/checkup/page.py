"""Makes the self-contained HTML page of a checkup, which prints on one or two sheets."""

import re
from itertools import groupby
from pathlib import Path

from jinja2 import Environment, StrictUndefined

from totemviz import __version__
from totemviz.jobs import Job
from totemviz.report.pve_manual import MANUAL_SECTIONS
from totemviz.sanitize import escape_controls
from totemviz.session.checkup import report, text
from totemviz.session.checkup.checks import Check
from totemviz.session.checkup.checkup import Checkup
from totemviz.session.checkup.findings import Reach
from totemviz.session.cluster_facts import list_all_facts
from totemviz.session.runs.trials import measure_scenario_job
from totemviz.session.simulation import Simulation
from totemviz.views.drawing.palette import create_palette
from totemviz.views.drawing.theme import LIGHT
from totemviz.views.svg.timeline import build_incident_scene, render_timeline_svg

TIMELINE_COLUMNS = 120

_SPACE_BEFORE_UNIT = re.compile(r"(?<=\d) (?=s\b)")


def render_page_job(checkup: Checkup) -> Job[str]:
    """Return a job that simulates the worst run again to draw its timeline, and returns the page.

    Yields:
        An estimate of the progress, from 0 to 1.
    """
    rows = checkup.rank_rows()
    worst = rows[0].worst
    has_harm = worst is not None and worst.finding.reach is not Reach.NO_HARM
    timeline_svg = (yield from _draw_timeline_job(worst)) if worst is not None and has_harm else ""
    environment = Environment(
        autoescape=True,
        undefined=StrictUndefined,
        trim_blocks=True,
        lstrip_blocks=True,
        finalize=_prepare_text,
    )
    template = environment.from_string(Path(__file__).with_suffix(".html").read_text(encoding="utf-8"))
    return template.render(
        checkup=checkup,
        text=text,
        report=report,
        facts=list_all_facts(checkup.simulated_cluster),
        groups=[(reach, list(group)) for reach, group in groupby(rows, text.get_reach)],
        worst_row=rows[0],
        timeline_svg=timeline_svg,
        manual_sections=MANUAL_SECTIONS,
        version=__version__,
    )


def _prepare_text(value: object) -> object:
    """Escape the control characters of a text, and keep each number on one line with its unit. Markup is unchanged."""
    return _SPACE_BEFORE_UNIT.sub("\N{NO-BREAK SPACE}", escape_controls(value)) if type(value) is str else value


def _draw_timeline_job(check: Check) -> Job[str]:
    def draw(session: Simulation) -> str:
        scene = build_incident_scene(session.timeline, min(action.at for action in session.scenario.interventions))
        return render_timeline_svg(scene, TIMELINE_COLUMNS, create_palette(LIGHT))

    return measure_scenario_job(check.worst_scenario, check.conf, draw)
