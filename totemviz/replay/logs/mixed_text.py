"""A post in a forum taken apart: words, the status of a cluster, a corosync.conf and lines of a log, in any order.

Each part is the whole text with all other lines empty, so a line keeps its number, and whoever reads a part reads it
like a file of its own.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Sequence

from totemviz.fileio.filetypes import Kind
from totemviz.logcatalog.matcher import TABLES, read, read_start
from totemviz.replay.logs.command_output import PROMPT, Refused, read_statuses
from totemviz.replay.logs.reader import cleaned
from totemviz.replay.logs.structured import FORMS
from totemviz.replay.logs.syslog_header import OTHER, head_of

_MARKS = (
    *("Quorate:", "Expected votes:", "Membership information", "Local node ID ", "LINK ID ", "quorum OK", "\nlrm "),
    *("\nservice vm:", "\nservice ct:", " Loaded: loaded (", "totem {", "totem{", "nodelist {", "nodelist{"),
)
"""A long text without any of them is a log. It is not looked through line by line."""
_WORDS_MAX = 1 << 16
"""Nobody writes more to ask a question."""
_SECTION = re.compile(r"(?:totem|nodelist|quorum|logging)[ \t]*\{")
_OPENS = re.compile(r"[\w.-]+[ \t]*\{")
_IN_CONF = re.compile(r"#.*|[\w.-]+[ \t]*\{|\}|[\w.-]+[ \t]*:.*|")
_ENDS = re.compile(r"```|\[/\w+\]|</(?:pre|code)>", re.IGNORECASE)
_CODE = re.compile(r'`([^`]{16,400})`|"(\[[A-Z]+ *\] [^"]{8,400})"')
_QUOTES = re.compile(r'["“„]([^"“”]{16,400})["“”]')
_CLOCK = re.compile(r"\b\d\d:\d\d:\d\d(?:\.\d+)?\b")
_ANYBODYS = 12
"""So few letters, as in ``ERROR: ``, anybody may have written."""
_REMARK = re.compile(r"\s+(?:←|→|<-+|//).*$")
_KERNELS = re.compile(r"\w+ [0-9a-f]{4}:[0-9a-f]{2}:[0-9a-f]{2}\.\d |\w+-fs (?:error )?\(")
NOT_SHOWN, SOME_NODE = "# not shown", "some-node-"
_NODES = [f"node {{\n name: {SOME_NODE}{n}\n nodeid: {n}\n ring0_addr: 10.0.0.{n}\n}}" for n in (1, 2, 3)]
_LEAST = {
    "totem": "totem {\n  version: 2\n  config_version: 1\n  secauth: on\n}",
    "nodelist": "\n".join(["nodelist {", *_NODES, "}"]),
    "quorum": "quorum {\n  provider: corosync_votequorum\n}",
}
"""Of a corosync.conf as Proxmox VE writes it."""
_SHELL = re.compile(r".*<<-? ?['\"]?\w+['\"]?.*|EOF|EOT|END")


def take_apart(text: str) -> dict[Kind, str]:
    """The parts by what they are; none if all of it is one thing."""
    is_small = len(text) <= _WORDS_MAX
    if not is_small and not any(mark in text for mark in _MARKS):
        return {}
    lines = text.split("\n")
    if any(is_form(lines[0]) for is_form, _ in FORMS):
        return {}
    statuses = read_statuses(lines)
    status = {number - 1 for one in statuses for number in one.numbers}
    conf = _conf(lines)
    quoted = {number - 1 for one in statuses if isinstance(one, Refused) for number in one.numbers}
    others = set(range(len(lines))) - (status - quoted) - conf
    rest = _only(lines, others)
    found = {Kind.STATUS: _only(lines, status)} if status else {}
    if conf and (status or any(_is_foreign(lines[number]) for number in others)):
        found[Kind.CONF] = _whole(cleaned(line) if number in conf else "" for number, line in enumerate(lines))
    if is_small and (said := _completed(rest.split("\n"))):
        found[Kind.LOG] = "\n".join(said.get(number, line) for number, line in enumerate(rest.split("\n")))
    elif found and Kind.LOG.fits(rest.encode("utf-8", "replace")):
        found[Kind.LOG] = rest
    if is_small:
        shown = [number for number, line in enumerate(lines) if line.strip()]
        title = shown[0] if len(shown) > 1 else -1
        words = {
            number
            for number in others
            if lines[number].strip()
            and (
                (head := head_of(cleaned(lines[number]))) is None or (number == title and not (head.stamp or head.node))
            )
        }
        found |= {Kind.TEXT: _only(lines, words)} if words else {}
    return found


def _only(lines: Sequence[str], numbers: Iterable[int]) -> str:
    kept = set(numbers)
    return "\n".join(line if number in kept else "" for number, line in enumerate(lines))


def _completed(lines: Sequence[str]) -> dict[int, str]:
    """What daemons say in a sentence, a table or a line of its own, each as a line of a log with the time before it.

    People quote the words alone, or cut the names away. What is quoted from a log that is there, too, is left out,
    and so is the title above one.
    """
    shown = [line for line in lines if line.strip()]
    if len(shown) == 1 and (said := _begun(cleaned(shown[0]).strip())):
        return {lines.index(shown[0]): said}
    heads = [head_of(cleaned(line).strip()) for line in lines]
    log = "\n".join(line for line, head in zip(lines, heads, strict=True) if head is not None and head.way)
    title = lines.index(shown[0]) if log else 0
    first = heads[title]
    found = {title: ""} if log and len(shown) > 1 and (first is None or not (first.stamp or first.node)) else {}
    for number, (line, head) in enumerate(zip(lines, heads, strict=True)):
        if not line.strip() or number in found or (head is not None and (head.way or head.process != OTHER)):
            continue
        quoted = [code or words for code, words in _CODE.findall(line)]
        own = _REMARK.sub("", head.text if head is not None else cleaned(line).strip())
        known = bool(quoted)
        quoted = quoted or _QUOTES.findall(line) or [own]
        words = (_as_logged(text.strip(), is_quoted=known) for text in quoted if text not in log)
        if said := next(filter(None, words), ""):
            clock = _CLOCK.search(line)
            stamp = head.stamp if head is not None else clock.group() if clock is not None else ""
            found[number] = f"{stamp} {said}".strip()
    return found


def _begun(text: str) -> str:
    """One line alone of which somebody remembers the beginning: marked as cut, with its daemon in front."""
    program, _, words = text.rpartition(": ") if text.partition(": ")[0] in TABLES else ("", "", text)
    for process in [program] if program else TABLES:
        if read(process, words) is not None or words.count(" ") < 2:
            return ""
        if read_start(process, words, marked=True) is not None:
            return f"{process}: {words}..."
    return ""


def _as_logged(text: str, *, is_quoted: bool) -> str:
    """The words with their daemon in front; "" if none says so.

    What nobody marked as quoted must be its words from the first one on.
    """
    if is_quoted and (head := head_of(text)) is not None and head.process != OTHER:
        return text
    for process in TABLES:
        said = read(process, text)
        if said is not None and (
            is_quoted
            or (process == "kernel" and _KERNELS.match(text))
            or (not said.meaning.startswith("{}") and len(said.meaning.replace("{}", "")) > _ANYBODYS)
        ):
            return f"{process}: {text}"
    return ""


def _whole(lines: Iterable[str]) -> str:
    """A corosync.conf of which only a part is shown, with the least that it needs behind it."""
    piece = "\n".join(lines)
    sections = set(re.findall(r"^\s*(\w+)\s*\{", piece, re.MULTILINE))
    if not (added := [text for section, text in _LEAST.items() if section not in sections]):
        return piece
    whole = "\n".join([piece, *["}"] * (piece.count("{") - piece.count("}")), NOT_SHOWN, *added])
    return whole.replace(f"{_NODES[2]}\n", "") if "two_node" in piece else whole


def _is_foreign(line: str) -> bool:
    """Does it show that a corosync.conf stands in a text? Keys, sections and a shell's lines may be in the file."""
    line = cleaned(line).strip()
    return _IN_CONF.fullmatch(line) is None and _SHELL.fullmatch(line) is None and PROMPT.match(line) is None


def _conf(lines: Sequence[str]) -> set[int]:
    """The lines of a corosync.conf, those that it would refuse among them."""
    found: set[int] = set()
    depth = 0
    for number, raw in enumerate(lines):
        line = cleaned(raw).strip()
        if depth and (_ENDS.match(raw.strip()) or PROMPT.match(line) or head_of(line) is not None):
            depth = 0
        elif depth or (_OPENS if found else _SECTION).fullmatch(line) is not None:
            found.add(number)
            depth += line.endswith("{") - (line == "}")
    return found
