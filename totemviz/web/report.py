"""What happened, for a page: an admin's files explained as HTML, and as text for a forum; no screen is needed."""

from __future__ import annotations

import base64
import json
import os
import re
import zlib
from collections.abc import Callable, Iterator
from html import escape
from typing import Any

import msgspec

from totemviz.diagnosis.incident.outage_chart import OutageChart, build_outage_chart
from totemviz.diagnosis.report import Anonymizer, Report, render_markdown
from totemviz.errors import UserError
from totemviz.fileio.filetypes import FileType
from totemviz.replay.logs import LogError
from totemviz.session.inputs import InputOpener, Inputs
from totemviz.web import outage_chart as film

LOGS = "analyze"
"""The page about logs."""

IN_LINK = "#seen="
"""Behind the address of the page about logs: a night that somebody wants others to see."""

SEEN_BYTES_MAX = 100_000


def explained(names: list[str]) -> str:
    """What is said about these files, or texts, as JSON. `refused`: why nothing is."""
    try:
        with InputOpener() as opener:
            return json.dumps(_explained(opener.open_inputs(names)))
    except UserError as error:
        return json.dumps({"refused": str(error)})
    except OSError as error:
        return json.dumps({"refused": f"{error.filename}: {error.strerror}"})


def _explained(files: Inputs) -> dict[str, Any]:
    """The report on logs, statuses or a corosync.conf; `film`: who was away, and when, as a picture that moves;
    `named`, `anonymous`: for a forum, as Markdown and as HTML; `cockpit`: these files are to be looked at there.
    """
    if files.primary_type not in (FileType.LOG, FileType.STATUS, FileType.CONF):
        return {"cockpit": True}
    found, seen = files.build_report(), _night(files)
    return {
        "html": "".join(_html(found)),
        "film": film.picture(seen) if seen is not None else "",
        "named": _for_forum(found, seen, str),
        "anonymous": _for_forum(found, seen, Anonymizer(found.pseudonyms)),
    }


def shared(packed: list[str]) -> str:
    """What a link shows that `explained` made: a headline and its film."""
    try:
        content = zlib.decompressobj().decompress(base64.urlsafe_b64decode(packed[0]), SEEN_BYTES_MAX)
        headline, seen = msgspec.json.decode(content, type=tuple[str, OutageChart])
    except (ValueError, zlib.error, msgspec.DecodeError):
        return json.dumps({"refused": "This link is damaged: copy it again, to its end."})
    return json.dumps({"html": f"<h2>{escape(headline)}</h2>", "film": film.picture(seen)})


def _night(files: Inputs) -> OutageChart | None:
    try:
        return build_outage_chart(files.diagnosis) if files.primary_type is FileType.LOG else None
    except LogError:  # a corosync.conf beside a file that is no log
        return None


def _for_forum(found: Report, seen: OutageChart | None, hide: Callable[[str], str]) -> tuple[str, str]:
    """As Markdown and as HTML, both with a link to the page, or to the film of that night."""
    link, words = f"{LOGS}.html", "Told by totemviz"
    if seen is not None:
        content = hide(msgspec.json.encode((found.headline, seen)).decode())
        link = f"{LOGS}.html{IN_LINK}{base64.urlsafe_b64encode(zlib.compress(content.encode(), 9)).decode()}"
        words = "Watch what happened"
    address = f"{os.environ.get('TOTEMVIZ_PAGE', '')}{link}"
    text, html = "\n".join(render_markdown(found)), "".join(_html(found, short=True))
    return f"{hide(text)}\n\n[{words}]({address})", f'{hide(html)}<p><a href="{address}">{words}</a></p>'


def as_html(text: str) -> str:
    """A sentence for a page: what stands between backticks is to be typed."""
    return re.sub("`([^`]+)`", r"<code>\1</code>", escape(text))


def _html(found: Report, *, short: bool = False) -> Iterator[str]:
    """What to do comes first: who was woken up at night reads no further."""
    yield f"<h2>{as_html(found.headline)}</h2>"
    for section in sorted(found.iter_sections(short=short), key=lambda section: section.key != "advice"):
        if section.is_prose and section.items:
            yield from (f"<p>{as_html(item.text)}</p>" for item in section.items)
            continue
        yield f"<h3>{escape(section.title)}</h3><ul>" if section.title else "<ul>"
        for item in section.items:
            mark = f"<time>{escape(item.prefix)}</time> " if item.prefix.strip("-") else ""
            lines = "\n".join(item.lines)
            yield f"<li>{mark}{as_html(item.text)}{f'<pre>{escape(lines)}</pre>' if lines else ''}</li>"
        table = "\n".join(section.table)
        yield f"</ul>{f'<pre>{escape(table)}</pre>' if table else ''}"
