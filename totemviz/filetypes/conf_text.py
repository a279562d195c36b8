"""Recognition of a corosync.conf that is only a fragment, or that copying has damaged."""

import re

_MARKUP = re.compile(r"&(?:gt|nbsp);|</?\w{1,8}>|\[/?code\]|^\S{0,200}\.conf[:-]", re.MULTILINE)
"""What a web page, a forum, or grep adds, apart from digits and punctuation."""
_MARGIN = re.compile(r"^[^a-z{}\n]+", re.MULTILINE)
"""Indentation, line numbers, and the markers of quotations, comments, and diffs."""
_OWN_SYNTAX = re.compile(
    r"^(?:(?:totem|nodelist|quorum|logging)\s*\{|node\s*\{\s*(?:name|nodeid|ring\d_addr)\b"
    r"|(?:ring\d_addr|quorum_votes|config_version|linknumber|bindnetaddr|two_node|expected_votes|knet_\w+) *[:=])",
    re.MULTILINE,
)
"""A section or a key that other programs don't have."""
_STATEMENT = re.compile(r"[{}]|\w+\s*(?:[{:=]|$)")


def resembles_conf(text: str) -> bool:
    """Return whether most lines of a text have the syntax of a corosync.conf, and one of them is particular to it."""
    bare_text = _MARGIN.sub("", _MARKUP.sub("", text.lower()))
    lines = [line for line in bare_text.split("\n") if line]
    statement_count = sum(_STATEMENT.match(line) is not None for line in lines)
    return statement_count > len(lines) / 2 and _OWN_SYNTAX.search(bare_text) is not None
