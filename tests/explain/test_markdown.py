"""Tests that the names and quotes in a Markdown report stay text."""

import pytest
from markdown_it import MarkdownIt

from tests.commands import run_totemviz
from tests.explain.reading import EXPIRY, make_log, open_logs
from totemviz.explain.report import build_explain_report
from totemviz.report.document import Report, ReportItem, ReportSection
from totemviz.report.pve_manual import MANUAL_SECTIONS
from totemviz.report.renderers import render_markdown

TEXTS = ["<node3>", "***", "_a_", "[a](http://b)", "![a](b)", "&lt;", "~~a~~", "a\\", "# a", "> a", "- a", "a`b", "```"]


def read(markdown: str) -> tuple[str, set[str]]:
    """Return the visible text, and the kinds of markup other than those that every report has."""
    blocks = MarkdownIt().enable("strikethrough").parse(markdown)
    tokens = [token for block in blocks for token in block.children or [block]]
    kinds = {token.type.removesuffix("_open").removesuffix("_close") for token in tokens}
    expected = {"text", "paragraph", "strong", "bullet_list", "list_item", "ordered_list", "fence", "code_inline"}
    return "".join(token.content for token in tokens), kinds - expected


def render(report: Report) -> str:
    return "\n".join(render_markdown(report))


@pytest.mark.parametrize("text", TEXTS)
def test_text_is_shown_as_it_is_in_every_part(text: str) -> None:
    section = ReportSection(f"{text} title", (ReportItem(f"{text} item", "-", (text,)),), (text,))
    visible, markup = read(
        render(Report(headline=f"{text} ran.", sections=(section,), json_fields={}, warnings=(text,)))
    )
    assert visible == f"{text} ran.Warning: {text}{text} title{text} item{text}\n{text}\n" and not markup


def test_backticks_in_a_quote_do_not_pair_with_those_of_a_command() -> None:
    report = Report(headline="It says “`a` <b> `c”. Run `ls <DIR>`.", sections=(), json_fields={})
    assert read(render(report)) == ("It says “`a` <b> `c”. Run ls <DIR>.", set())


def test_link_to_the_manual_is_intact() -> None:
    url = MANUAL_SECTIONS["not_quorate"].url
    assert url in render(Report(headline=f"See {url}", sections=(), json_fields={}))


def test_redacted_host_name_and_quoted_line_are_text() -> None:
    error = "corosync[8]: [MAIN  ] Could not open /etc/corosync/authkey: [click](http://example.com)"
    visible, markup = read(render(build_explain_report(open_logs(make_log({0: error, 1: EXPIRY}, "<node3>")))))
    assert "<node3> was fenced" in visible and "[click](http://example.com)" in visible and not markup


def test_node_name_in_a_configuration_is_text(tmp_path) -> None:
    nodes = "".join(f"node {{\nname: <b>*{n}*\nnodeid: {n}\nring0_addr: 10.0.0.{n}\n}}\n" for n in (1, 2))
    path = tmp_path / "corosync.conf"
    path.write_text(
        f"totem {{\nversion: 2\ncluster_name: a\n}}\nnodelist {{\n{nodes}}}\n"
        "quorum {\nprovider: corosync_votequorum\nauto_tie_breaker: 1\n}\n"
    )
    visible, markup = read(run_totemviz("lint", "--markdown", path).stdout)
    assert "<b>*1*" in visible and not markup
