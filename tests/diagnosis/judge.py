"""Judge what is told of cases: what strangers brought, and what a right answer says.

    python -m tests.diagnosis.judge [FOLDER]

A case is a folder with a ``case.toml``, and a ``corosync.conf`` or a ``journal.txt``: a log, an output, a whole post.

``findings``, ``no_findings``   kinds that must be told, with their nodes, and kinds that would be wrong
``node_names``                  host names by node id: both names of a node are equal
``says``, ``never_says``        regular expressions, in any case, for the text that people read

All else in it says where the case is from, and what settled it.
"""

from __future__ import annotations

import re
import sys
import tomllib
from collections.abc import Iterator
from pathlib import Path
from typing import Any

from totemviz.diagnosis.report import Report, as_text
from totemviz.errors import UserError
from totemviz.session.inputs import Opener

CASES = Path(__file__).with_name("cases")


def explained(folder: Path) -> Report:
    """What a case's file tells, read alone; of a file that is refused, why."""
    (file,) = (folder / name for name in ("corosync.conf", "journal.txt") if (folder / name).exists())
    try:
        with Opener() as opener:
            return opener.files([str(file)]).report()
    except UserError as error:
        return Report(headline=str(error), sections=(), data={"findings": []}, private={})


def _nodes(findings: list[dict[str, Any]], kind: str, names: dict[str, str]) -> set[str]:
    """All nodes that this happened to, each by one name."""
    nodes = (str(node).lower() for one in findings if one["kind"] == kind for node in one.get("nodes") or ())
    return {names.get(node, node) for node in nodes}


def faults(case: dict[str, Any], found: Report) -> Iterator[str]:
    """What is missing, wrong, or names others."""
    names = {node: name.lower() for node, name in case.get("node_names", {}).items()}
    findings = found.data["findings"]
    kinds = {one["kind"] for one in findings}
    for kind in dict.fromkeys(one["kind"] for one in case.get("findings", ())):
        wanted, told = (_nodes(every, kind, names) for every in (case["findings"], findings))
        if kind not in kinds:
            yield f"no {kind}"
        elif wanted and told and wanted != told:
            yield f"{kind} names {' '.join(sorted(told))}, not {' '.join(sorted(wanted))}"
    yield from (f"falsely {kind}" for kind in case.get("no_findings", ()) if kind in kinds)
    text = " ".join(" ".join(as_text(found)).split()).replace("`", "")  # which mark what is to be typed
    yield from (f"does not say {words}" for words in case.get("says", ()) if not re.search(words, text, re.IGNORECASE))
    yield from (f"says {words}" for words in case.get("never_says", ()) if re.search(words, text, re.IGNORECASE))


def main(arguments: list[str]) -> int:
    """Judge every case of a folder; 1 if one is told wrongly."""
    wrong = 0
    cases = sorted(Path(*arguments or [CASES]).glob("*/case.toml"))
    for path in cases:
        found = list(faults(tomllib.loads(path.read_text(encoding="utf-8")), explained(path.parent)))
        wrong += bool(found)
        print(f"{'wrong' if found else 'right'}  {path.parent.name}{': ' if found else ''}{'; '.join(found)}")
    print(f"{len(cases) - wrong} of {len(cases)} cases are told rightly")
    return int(wrong > 0)


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
