"""Tests `lint` on configuration files from public reports. Each `case.toml` says what the report must contain."""

import re
import tomllib
from pathlib import Path

import pytest

from totemviz.errors import UserError
from totemviz.lint.report import lint_inputs
from totemviz.recording.input_files import InputOpener
from totemviz.report.document import Report
from totemviz.report.renderers import render_text


@pytest.mark.slow
@pytest.mark.parametrize("directory", sorted(Path(__file__).with_name("cases").iterdir()), ids=lambda path: path.name)
def test_real_configuration_is_judged_correctly(directory: Path) -> None:
    case = tomllib.loads((directory / "case.toml").read_text(encoding="utf-8"))
    try:
        report = lint_inputs(InputOpener().open_inputs([], conf=str(directory / "corosync.conf")))
    except UserError as error:
        report = Report(headline=str(error), sections=(), json_fields={"findings": []})
    kinds = {finding["kind"] for finding in report.json_fields["findings"]}
    text = " ".join(" ".join(render_text(report)).split()).replace("`", "")
    assert kinds >= {finding["kind"] for finding in case.get("findings", ())}
    assert kinds.isdisjoint(case.get("no_findings", ()))
    assert all(re.search(pattern, text, re.IGNORECASE) for pattern in case.get("says", ()))
    assert not any(re.search(pattern, text, re.IGNORECASE) for pattern in case.get("never_says", ()))
