"""Tests that `lint` accepts the same values of `ip_dscp` as corosync 3.1.10."""

import pytest

from tests.lint.lint_cases import make_conf_text
from totemviz.lint.dscp import find_dscp_errors
from totemviz.lint.report import build_lint_report
from totemviz.protocols.corosync.conf import parse

VALID = ["0", "63", "+7", "-0", "0x3f", "0X3F", "077", "0000000001", "cs0", "cs7", "af11", "af43", "ef", ""]
INVALID = ["64", "-1", "0x40", "0100", "08", "0x", "1_0", "4.0", "AF41", "EF", "cs8", "af44", "af51", "be", "9" * 100]


@pytest.mark.parametrize("value", VALID + INVALID)
def test_value(value: str) -> None:
    conf = parse(make_conf_text([1], f"ip_dscp: {value}"), "c")
    assert [error.line for error in find_dscp_errors(conf)] == ([] if value in VALID else [5])


def test_overridden_value_is_an_error_in_the_report() -> None:
    report = build_lint_report(parse(make_conf_text([1], "ip_dscp: AF41;ip_dscp: af41"), "c"))
    assert [finding["at"] for finding in report.json_fields["findings"] if finding["kind"] == "refused"] == ["line 5"]
