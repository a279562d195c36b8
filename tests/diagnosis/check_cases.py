"""Checks the reports for real-world cases against their expected results.

    python -m tests.diagnosis.check_cases [DIRECTORY]

A case is a directory with a `case.toml` and either a `corosync.conf` or a `journal.txt`, which can hold a log, command
output, or a whole forum post. `case.toml` has these keys:

- `findings`: the kinds that must be reported, with their nodes.
- `no_findings`: the kinds that must not be reported.
- `node_names`: host names by node ID, so that both forms compare equal.
- `says`, `never_says`: case-insensitive regular expressions for the report's text.

All other keys document the case's origin and resolution.
"""

from __future__ import annotations

import re
import sys
import tomllib
from collections.abc import Iterator
from pathlib import Path
from typing import Any

from totemviz.diagnosis.report import Report, render_text
from totemviz.errors import UserError
from totemviz.session.input_loading import InputOpener

CASES = Path(__file__).with_name("cases")


def build_case_report(directory: Path) -> Report:
    """Return the report for a case's input file. If the file is rejected, the headline is the error."""
    (file,) = (directory / name for name in ("corosync.conf", "journal.txt") if (directory / name).exists())
    try:
        with InputOpener() as opener:
            return opener.open_inputs([str(file)]).build_report()
    except UserError as error:
        return Report(headline=str(error), sections=(), json_fields={"findings": []})


def _collect_nodes(findings: list[dict[str, Any]], kind: str, names: dict[str, str]) -> set[str]:
    """Return the nodes in all findings of a kind, by host name where it is known."""
    nodes = (
        str(node).lower() for finding in findings if finding["kind"] == kind for node in finding.get("nodes") or ()
    )
    return {names.get(node, node) for node in nodes}


def find_mismatches(case: dict[str, Any], report: Report) -> Iterator[str]:
    """Yield a message for each way in which a report differs from the case's expectations."""
    names = {node: name.lower() for node, name in case.get("node_names", {}).items()}
    findings = report.json_fields["findings"]
    kinds = {finding["kind"] for finding in findings}
    for kind in dict.fromkeys(finding["kind"] for finding in case.get("findings", ())):
        expected, reported = (_collect_nodes(source, kind, names) for source in (case["findings"], findings))
        if kind not in kinds:
            yield f"no {kind}"
        elif expected and reported and expected != reported:
            yield f"{kind} names {' '.join(sorted(reported))}, not {' '.join(sorted(expected))}"
    yield from (f"falsely {kind}" for kind in case.get("no_findings", ()) if kind in kinds)
    text = " ".join(" ".join(render_text(report)).split()).replace("`", "")  # Backticks only mark commands.
    yield from (
        f"does not say {pattern}" for pattern in case.get("says", ()) if not re.search(pattern, text, re.IGNORECASE)
    )
    yield from (f"says {pattern}" for pattern in case.get("never_says", ()) if re.search(pattern, text, re.IGNORECASE))


def main(arguments: list[str]) -> int:
    """Check every case in a directory. Return 1 if any report is wrong, or else 0."""
    wrong = 0
    cases = sorted(Path(*arguments or [CASES]).glob("*/case.toml"))
    for path in cases:
        mismatches = list(
            find_mismatches(tomllib.loads(path.read_text(encoding="utf-8")), build_case_report(path.parent))
        )
        wrong += bool(mismatches)
        print(f"wrong  {path.parent.name}: {'; '.join(mismatches)}" if mismatches else f"right  {path.parent.name}")
    print(f"{len(cases) - wrong} of {len(cases)} cases are diagnosed correctly")
    return int(wrong > 0)


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
