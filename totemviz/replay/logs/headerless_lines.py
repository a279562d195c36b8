"""Recognition of log messages that people paste without their header, shorten, or quote in a sentence.

A message is accepted only if it matches the catalog, and only if its context shows that it isn't ordinary prose.
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence

from totemviz.logcatalog.matcher import (
    PACEMAKER_PROGRAMS,
    TEMPLATES_BY_PROGRAM,
    LineMatch,
    match_line,
    match_truncated_line,
)
from totemviz.replay.logs.line_reader import clean_line
from totemviz.replay.logs.line_writer import find_line_writer
from totemviz.replay.logs.syslog_header import UNRELATED_PROCESS, SplitLogLine, split_log_line

_QUOTATION = re.compile(r'`([^`]{1,400})`|["“„«]([^"“”„«»]{1,400})["“”»]')
_MIN_QUOTATION_LENGTH = 15
_MIN_UNMARKED_LENGTH = 32
"""A line of this length that is the start of a known message is that message, even without quotes or an ellipsis."""
_MAX_QUOTATIONS = 8
_NEGATION = re.compile(r"(?:\b(?:no|not|never|without|neither|nor)|n['’]t)\b[^.,;:!?]{0,40}$", re.IGNORECASE)
"""Matches the text before a quotation if the author says that the message did not appear."""
_TIME_OF_DAY = re.compile(r"(?<![\d:])(\d\d:\d\d:\d\d(?:\.\d{1,9})?)(?:Z| ?UTC)?\b")
_MAX_STAMP_LENGTH = 48
_SEPARATORS = " |-–—:,]"
_IMPLIED_PROGRAMS = [program for program in TEMPLATES_BY_PROGRAM if program not in PACEMAKER_PROGRAMS]
"""The programs that a message without a header can come from. A quoted "Quorum lost" doesn't imply Pacemaker."""
_PROGRAMS_BY_SOURCE_FILE = {"watchdog-mux.c": "watchdog-mux", "LRM.pm": "pve-ha-lrm"}
"""The HA daemons share one catalog, so only the upstream source of a message shows which of them wrote it."""
_LIST_MARKER = re.compile(r"(?:[-+#]|\d{1,2}[.)]) +")
_TRAILING_REMARK = re.compile(r" (?:←|→|<-+|//| #).*$")
_ELLIPSIS = re.compile(r" ?(?:\.\.\.|…)$")
_MAX_GENERIC_LITERAL_LENGTH = 12
"""A template with at most this much literal text, such as `ERROR: `, could match any program."""
_DEVICE_PREFIX = re.compile(r"(?:[^ ]+ ){0,3}[^ ]*(?::|:? \[\w+\]) ?(?:[^ ]+ ){0,4}[^ ]*|[\w-]+ |[\w -]{0,2}")
"""The start of a kernel message before its fixed words, such as `e1000e 0000:00:1f.6 eno1: NIC `."""
_PROSE_WORD = re.compile(r"\b(?:I|the|a|my|our|if|that|when|why|no|not|is|was|are|maybe)\b(?![:.])", re.IGNORECASE)


def restore_headerless_lines(lines: Sequence[str]) -> dict[int, str]:
    """Rewrite the log messages that are pasted without a header, or quoted in a sentence, as proper log lines.

    Only known messages are rewritten. Each gets the name of its daemon as a header, such as `corosync: `.

    Args:
        lines: The lines of a text, such as a forum post.

    Returns:
        The replacement text for each line that needs one, by line index. The text has several lines if a sentence
        quotes several messages, and is "" for a title above a log.
    """
    texts = [clean_line(line).strip() for line in lines]
    nonblank = [number for number, text in enumerate(texts) if text]
    if len(nonblank) == 1 and (restored := _restore_truncated_line(texts[nonblank[0]])):
        return {nonblank[0]: restored}
    headers = [split_log_line(text) for text in texts]
    log = "\n".join(
        text
        for text, header in zip(texts, headers, strict=True)
        if header is not None and header.channel and not _might_lack_program(header)
    )
    replacements = {}
    for number in nonblank:
        header = headers[number]
        if header is None and find_line_writer(texts[number]) is not None:
            continue
        if number == nonblank[0] and _is_title(number, texts, headers):
            replacements[number] = ""
        elif header is None or _might_lack_program(header):
            # A quotation can continue on the next line of a paragraph.
            next_line = "".join(lines[number + 1 : number + 2]) if lines[number].count('"') % 2 else ""
            sentence = f"{lines[number].rstrip()} {clean_line(next_line)}"
            if restored := "\n".join(_restore_messages(texts[number], sentence, header, log)):
                replacements[number] = restored
    return replacements


def _is_title(number: int, texts: Sequence[str], headers: Sequence[SplitLogLine | None]) -> bool:
    """Return whether a line stands apart from a log that has full headers, and has no such header itself."""
    has_header = [header is not None and bool(header.channel and (header.stamp or header.node)) for header in headers]
    return any(has_header) and not has_header[number] and not texts[number + 1]


def _might_lack_program(header: SplitLogLine) -> bool:
    """Return whether a line names no program, or starts with a device that only looks like a host and a program."""
    return header.process == UNRELATED_PROCESS and (
        not header.channel or (header.stamp_format == "clock" and not header.pid)
    )


def _restore_messages(text: str, sentence: str, header: SplitLogLine | None, log: str) -> Iterator[str]:
    """Yield a log line for the message that a line consists of, or else for each message that it quotes."""
    stamp, message = "", text[marker.end() :] if (marker := _LIST_MARKER.match(text)) else text
    if header is not None and header.stamp:
        stamp, message = header.stamp, text.partition(header.stamp)[2]
    elif clock := _TIME_OF_DAY.search(text, 0, _MAX_STAMP_LENGTH):  # The date is in an unknown format.
        stamp, message = clock[1], text[clock.end() :]
    message = _TRAILING_REMARK.sub("", message.lstrip(_SEPARATORS))
    if message not in log and (restored := _restore_message(message, is_quoted=False)):
        yield f"{stamp} {restored}".strip()
        return
    if not stamp and (clock := _TIME_OF_DAY.search(text)):
        stamp = clock[1]
    for quotation in [*_QUOTATION.finditer(sentence)][:_MAX_QUOTATIONS]:
        message = clean_line(quotation[1] or quotation[2]).strip().rstrip(",")
        if len(message) < _MIN_QUOTATION_LENGTH or message in log:
            continue
        before = sentence[max(0, quotation.start() - 60) : quotation.start()]
        if not _NEGATION.search(before) and (restored := _restore_message(message, is_quoted=True)):
            yield restored if _TIME_OF_DAY.search(restored, 0, _MAX_STAMP_LENGTH) else f"{stamp} {restored}".strip()


def _restore_message(text: str, *, is_quoted: bool) -> str:
    """Return a known message with the name of its daemon in front, or "" if it is unknown or might be prose."""
    if (header := split_log_line(text)) is not None and header.process != UNRELATED_PROCESS and header.tag:
        return text
    for process in _IMPLIED_PROGRAMS:
        match = match_line(process, text)
        if match is not None and _is_distinctive(process, match, is_quoted=is_quoted):
            source_file = match.template.source.partition(":")[0]
            return f"{_PROGRAMS_BY_SOURCE_FILE.get(source_file, process)}: {text}"
    is_shortened = is_quoted or _ELLIPSIS.search(text) is not None or len(text) >= _MIN_UNMARKED_LENGTH
    return _restore_truncated_line(text, min_words=2) if is_shortened else ""


def _is_distinctive(process: str, match: LineMatch, *, is_quoted: bool) -> bool:
    """Return whether a text that matches a template is unlikely to be a sentence that only mentions the message."""
    is_specific = len(match.template.replace("{}", "")) > _MAX_GENERIC_LITERAL_LENGTH
    if not match.template.startswith("{}"):
        return is_quoted or is_specific
    prefix = match.values[0]
    if process != "kernel" or not prefix:
        return is_quoted or (process == "kernel" and is_specific)
    return _DEVICE_PREFIX.fullmatch(prefix) is not None and _PROSE_WORD.search(prefix) is None


def _restore_truncated_line(text: str, min_words: int = 3) -> str:
    """Return the start of a known message as `daemon: text...`, or "" if it is complete or unknown."""
    program, _, message = text.partition(": ")
    if program not in TEMPLATES_BY_PROGRAM:
        program, message = "", text
    message = _ELLIPSIS.sub("", message)
    for process in [program] if program else _IMPLIED_PROGRAMS:
        if match_line(process, message) is not None or len(message.split()) < min_words:
            return ""
        if match_truncated_line(process, message, has_cut_marker=True) is not None:
            return f"{process}: {message}..."
    return ""
