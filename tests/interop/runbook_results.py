"""The recorded results of the runbook tests. Running this module prints them as a Markdown table."""

from __future__ import annotations

import fcntl
import tomllib
from pathlib import Path

import msgspec
import tomlkit

from tests.interop.situations import SITUATIONS_DIR, RunbookResult, load_situations

RESULTS_FILE = Path(__file__).parent / "runbook_results.toml"


def load_results() -> dict[str, RunbookResult]:
    """Return the recorded results, by situation name."""
    return msgspec.convert(tomllib.loads(RESULTS_FILE.read_text(encoding="utf-8")), dict[str, RunbookResult])


def save_result(name: str, result: RunbookResult) -> None:
    """Replace the recorded result of a situation. This is safe to call from parallel tests."""
    with RESULTS_FILE.open("r+", encoding="utf-8") as file:
        fcntl.flock(file, fcntl.LOCK_EX)
        results = tomllib.loads(file.read()) | {name: msgspec.to_builtins(result)}
        text = tomlkit.dumps({name: results[name] for name in load_situations() if name in results})
        file.seek(0)
        file.truncate()
        file.write(text)


def format_results_table() -> str:
    """Return the results as a Markdown document."""
    results = load_results()
    lines = [
        "# Runbook test results",
        "",
        "Every command that a runbook recommends is tested on clusters that run the real corosync, pmxcfs, `pvecm`,",
        "`ha-manager`, and HA daemons, with running guests. To run one test, use `pytest tests/interop -k NAME`.",
        "The expected outcomes are in `tests/interop/situations`. A runbook *holds* if no command fails and the",
        "cluster is healthy afterward, with no lost files and no guest that ran twice.",
        "",
        f"Tested with {', and '.join(sorted({result.versions for result in results.values()}))}.",
    ]
    for file in sorted(SITUATIONS_DIR.glob("*.toml")):
        lines += ["", "| Runbook | Situation | Result |", "|---|---|---|"]
        for name in tomllib.loads(file.read_text(encoding="utf-8")):
            situation, result = load_situations()[name], results.get(name)
            verdict = result.verdict if result else "not tested yet"
            lines.append(f"| `{'`, `'.join(situation.runbook.split())}` | {situation.title} | {verdict} |")
    return "\n".join(lines) + "\n"


if __name__ == "__main__":
    print(end=format_results_table())
