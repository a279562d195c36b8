"""The Python side of the website's log analyzer, which renders a report as HTML and as a forum post.

The input consists of logs and captures, whose report includes a timeline chart, or of corosync.conf files.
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
from totemviz.protocols.corosync.conf import ConfError, parse
from totemviz.protocols.corosync.conf_parser import replace_invalid_bytes
from totemviz.protocols.corosync.conf_versions import require_current_version
from totemviz.recording.capture_problems import MissingKeyError
from totemviz.recording.input_files import InputOpener
from totemviz.recording.inputs import Inputs
from totemviz.report.document import Report
from totemviz.report.renderers import render_markdown
from totemviz.sanitize import escape_controls
from totemviz.views.drawing.theme import DARK, LIGHT
from totemviz.web.timeline_picture import TimelinePicture, draw_incident_pictures, render_picture_svg

ANALYZER_PAGE = "analyze.html"

CHART_FRAGMENT = "#outage="
"""The start of the URL fragment that holds a shared timeline picture."""

MAX_SHARED_CHART_BYTES = 100_000
"""Maximum decompressed size of the chart in a link."""

MAX_QUOTED_CHARS = 200

_TABLE_ATTRIBUTES = ' class="table" tabindex="0"'
"""A table scrolls instead of wrapping, and the keyboard can scroll it."""

_SIMULATOR_TYPES = (FileType.RUN, FileType.LESSON, FileType.DIAL, FileType.SCENARIO)
"""The types of input that have no report."""

_KEY_REQUEST = "The capture is encrypted. To include it, add `/etc/corosync/authkey` from a cluster node."


def analyze_files(names: list[str], added_names: Sequence[str] = ()) -> str:
    """Analyze the inputs in `names`, as `totemviz explain` does, and return the result as a JSON object.

    The object has either an `error`, which says why the input can't be analyzed, or some of these keys:

    - `headline` and `details` are the HTML before and after the chart and the buttons.
    - `charts` has the timeline as SVG, for the `light` and the `dark` color scheme.
    - `post` is the report for a forum, as a pair of Markdown and HTML.
    - `canSimulate`, `hasCapture`, and `needsKey` describe the inputs.
    - `isForSimulator` is true if there is no report, because the input is a saved run, for example. If the visitor has
      just added the inputs in `added_names`, they alone decide this.

    In both cases, `keylessNames` lists the single files that aren't an authkey. The page stores only those.
    """
    with InputOpener() as opener:
        try:
            result = _analyze(opener, names, added_names)
        except UserError as error:
            result = {"error": str(error)}
        except OSError as error:
            result = {"error": f"{error.filename}: {error.strerror}"}
        return json.dumps(result | {"keylessNames": [name for name in names if _is_keyless(opener, name)]})


def _analyze(opener: InputOpener, names: list[str], added_names: Sequence[str]) -> dict[str, Any]:
    file_type = opener.open_inputs(added_names or names).primary_type
    if file_type in _SIMULATOR_TYPES:
        headline = _render_heading(f"This is {file_type.description}.")
        return {"headline": headline, "canSimulate": True, "isForSimulator": True}
    inputs = opener.open_inputs(names)
    return _analyze_confs(inputs) if inputs.primary_type is FileType.CONF else _analyze_recording(inputs)


def _is_keyless(opener: InputOpener, name: str) -> bool:
    """Return whether an input is a single file other than an authkey. A folder or an archive can hide any key."""
    try:
        sources = opener.open_inputs([name]).sources
    except UserError, OSError:
        return False
    names = [source.name for group in sources.values() for source in group]
    return names == [name] and not sources[FileType.KEY]


def render_shared_timeline_picture(encoded: str) -> str:
    """Render the timeline picture that a shared link contains.

    Args:
        encoded: The part of the link after `#outage=`, which is compressed JSON in URL-safe base64.

    Returns:
        A JSON object as from `analyze_files`, with a `headline` and one of the `charts`, or with an `error`.
    """
    try:
        content = zlib.decompressobj().decompress(base64.urlsafe_b64decode(encoded), MAX_SHARED_CHART_BYTES)
        headline, picture = msgspec.json.decode(content, type=tuple[str, TimelinePicture])
        svg = render_picture_svg(picture)
    except ValueError, zlib.error, msgspec.DecodeError:
        return json.dumps({"error": "This link is incomplete or damaged. Copy the entire link and try again."})
    return json.dumps({"headline": _render_heading(headline), "charts": {"dark": svg}})


def _analyze_confs(inputs: Inputs) -> dict[str, Any]:
    """Return the result for corosync.conf files. The text area has no line numbers, so a bad line is quoted."""
    bad_lines = [*_iter_bad_lines(inputs)]
    try:
        result = _describe_report(lint_inputs(inputs))
    except ConfError as error:
        result = {"headline": _render_heading(str(error))}
    return result | {"headline": result["headline"] + _render_preformatted(bad_lines), "canSimulate": not bad_lines}


def _iter_bad_lines(inputs: Inputs) -> Iterator[str]:
    """Yield the line at which corosync would reject each file, with its place."""
    for source, text in inputs.conf_texts.items():
        try:
            require_current_version(parse(text, source.name))
        except ConfError as error:
            line = "".join(replace_invalid_bytes(text).split("\n")[error.line - 1 : error.line])
            yield f"{source.name}, line {error.line}: {escape_controls(line.strip())[:MAX_QUOTED_CHARS]}"


def _analyze_recording(inputs: Inputs) -> dict[str, Any]:
    """Return the result for logs and captures. If the captures can't be read, it says why, and has the logs' report."""
    inputs.needs_packets = False
    try:
        has_capture = inputs.capture is not None
    except UserError as error:
        needs_key = isinstance(error, MissingKeyError)
        problem = _KEY_REQUEST if needs_key else str(error)
        if not inputs.sources[FileType.LOG]:
            return {"headline": _render_heading(problem), "needsKey": needs_key}
        inputs.sources[FileType.CAPTURE].clear()
        result = _analyze_recording(inputs)
        headline = f"{result['headline']}<p><b>{_render_inline(problem)}</b></p>"
        return result | {"headline": headline, "needsKey": needs_key, "canSimulate": False}
    report = build_explain_report(inputs)
    pictures = draw_incident_pictures(inputs.merged, {"dark": DARK, "light": LIGHT})
    charts = {scheme: render_picture_svg(picture) for scheme, picture in pictures.items()}
    result = _describe_report(report, pictures.get("dark"))
    return result | {"charts": charts or None, "canSimulate": True, "hasCapture": has_capture}


def _describe_report(report: Report, chart: TimelinePicture | None = None) -> dict[str, Any]:
    return {
        "headline": _render_heading(report.headline),
        "details": "".join(_render_sections(report)),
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
    html = _render_heading(report.headline) + "".join(_render_sections(report, short=True))
    return f"{markdown}\n\n[{label}]({url})", f'{html}<p><a href="{url}">{label}</a></p>'


def _render_heading(text: str) -> str:
    return f"<h2>{_render_inline(text)}</h2>"


def _render_sections(report: Report, *, short: bool = False) -> Iterator[str]:
    """Yield the HTML of a report, except for its headline."""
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
