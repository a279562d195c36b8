"""The Python side of the website's log analyzer, which renders a report as HTML and as a forum post.

The input is a log or a corosync.conf file. The report for a log includes a timeline chart.
"""

import base64
import json
import os
import re
import zlib
from collections.abc import Iterator, Sequence
from html import escape
from typing import Any

import msgspec

from totemviz.errors import UserError
from totemviz.explain.report import build_explain_report
from totemviz.filetypes.detection import FileType
from totemviz.lint.report import lint_inputs
from totemviz.recording.input_files import InputOpener
from totemviz.recording.inputs import Inputs
from totemviz.report.document import Report
from totemviz.report.renderers import render_markdown
from totemviz.views.drawing.theme import DARK, LIGHT, Theme
from totemviz.web.timeline_picture import TimelinePicture, draw_incident_picture, render_picture_svg

ANALYZER_PAGE = "analyze.html"

CHART_FRAGMENT = "#outage="
"""The start of the URL fragment that holds a shared timeline picture."""

MAX_SHARED_CHART_BYTES = 100_000
"""Maximum decompressed size of the chart in a link."""

_TABLE_ATTRIBUTES = ' class="table" tabindex="0"'
"""A table scrolls instead of wrapping, and the keyboard can scroll it."""


def analyze_files(names: list[str], prefers_light: bool = False) -> str:
    """Analyze the inputs in `names`, as `totemviz explain` does, and return the result as a JSON object.

    The timeline is dark, unless `prefers_light` is true. The object has one of three forms:

    - `error` is a message that says why the input can't be analyzed.
    - `openInSimulator` is true, because the input is a capture, a scenario, or a saved run.
    - `html` is the report, and `chart` is the timeline as SVG, or "" if there is none. `post` is the report for a
      forum, as a pair of Markdown and HTML.
    """
    try:
        with InputOpener() as opener:
            return json.dumps(_analyze(opener.open_inputs(names), LIGHT if prefers_light else DARK))
    except UserError as error:
        return json.dumps({"error": str(error)})
    except OSError as error:
        return json.dumps({"error": f"{error.filename}: {error.strerror}"})


def render_shared_timeline_picture(encoded: str) -> str:
    """Render the timeline picture that a shared link contains.

    Args:
        encoded: The part of the link after `#outage=`, which is compressed JSON in URL-safe base64.

    Returns:
        A JSON object with `html` (the headline) and `chart` (an SVG image), or with `error` if the link is damaged.
    """
    try:
        content = zlib.decompressobj().decompress(base64.urlsafe_b64decode(encoded), MAX_SHARED_CHART_BYTES)
        headline, picture = msgspec.json.decode(content, type=tuple[str, TimelinePicture])
        svg = render_picture_svg(picture)
    except ValueError, zlib.error, msgspec.DecodeError:
        return json.dumps({"error": "This link is incomplete or damaged. Copy the entire link and try again."})
    return json.dumps({"html": f"<h2>{_render_inline(headline)}</h2>", "chart": svg})


def _analyze(inputs: Inputs, theme: Theme) -> dict[str, Any]:
    if inputs.primary_type is FileType.CONF:
        report = lint_inputs(inputs)
        chart = None
    elif inputs.primary_type is FileType.LOG:
        report = build_explain_report(inputs)
        chart = draw_incident_picture(inputs.merged, theme)
    else:
        return {"openInSimulator": True}
    return {
        "html": "".join(_render_report(report)),
        "chart": render_picture_svg(chart) if chart is not None else "",
        "post": _render_forum_post(report, chart),
    }


def _render_forum_post(report: Report, chart: TimelinePicture | None) -> tuple[str, str]:
    """Return the report as Markdown and as HTML, with a link to the analyzer that includes the chart, if any."""
    site_url = os.environ.get("TOTEMVIZ_PAGE", "")
    url = site_url + ANALYZER_PAGE
    label = "Analyzed with totemviz"
    if chart is not None:
        content = msgspec.json.encode((report.headline, chart))
        url += CHART_FRAGMENT + base64.urlsafe_b64encode(zlib.compress(content, zlib.Z_BEST_COMPRESSION)).decode()
        label = "View the timeline of this outage"
    markdown = "\n".join(render_markdown(report))
    html = "".join(_render_report(report, short=True))
    return f"{markdown}\n\n[{label}]({url})", f'{html}<p><a href="{url}">{label}</a></p>'


def _render_report(report: Report, *, short: bool = False) -> Iterator[str]:
    """Yield the HTML of a report."""
    yield f"<h2>{_render_inline(report.headline)}</h2>"
    for section in report.iter_sections(short=short):
        if section.is_prose and section.items:
            yield from (f"<p>{_render_inline(item.text)}</p>" for item in section.items)
            continue
        if section.title:
            yield f"<h3>{escape(section.title)}</h3>"
        yield "<ul>"
        for item in section.items:
            is_plain_bullet = not item.prefix.strip("-")
            timestamp = "" if is_plain_bullet else f"<time>{escape(item.prefix)}</time> "
            yield f"<li>{timestamp}{_render_inline(item.text)}{_render_preformatted(item.lines)}</li>"
        yield f"</ul>{_render_preformatted(section.table, _TABLE_ATTRIBUTES)}"


def _render_inline(text: str) -> str:
    """Escape text for HTML, and turn the parts in backticks into `<code>` elements. Line breaks are kept."""
    return re.sub("`([^`]+)`", r"<code>\1</code>", escape(text)).replace("\n", "<br>")


def _render_preformatted(lines: Sequence[str], attributes: str = "") -> str:
    text = "\n".join(lines)
    return f"<pre{attributes}>{escape(text)}</pre>" if text else ""
