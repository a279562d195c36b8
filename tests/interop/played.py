"""What came of each play, kept in ``played.toml``; ``python -m tests.interop.played`` makes a table of it for readers."""

from __future__ import annotations

import fcntl
import tomllib
from pathlib import Path

import msgspec
import tomlkit

from tests.interop.situations import FOLDER, Result, situations

KEPT = Path(__file__).parent / "played.toml"


def played() -> dict[str, Result]:
    """By the name of the situation."""
    return msgspec.convert(tomllib.loads(KEPT.read_text(encoding="utf-8")), dict[str, Result])


def keep(name: str, result: Result) -> None:
    """Put a new result in the place of the old one; others may do the same at this moment."""
    with KEPT.open("r+", encoding="utf-8") as file:
        fcntl.flock(file, fcntl.LOCK_EX)
        kept = tomllib.loads(file.read()) | {name: msgspec.to_builtins(result)}
        text = tomlkit.dumps({name: kept[name] for name in situations() if name in kept})
        file.seek(0)
        file.truncate()
        file.write(text)


def table() -> str:
    """For ``assets/recipes.md``."""
    results = played()
    lines = [
        "# Recipes, played on real daemons",
        "",
        "What totemviz tells an admin to type is typed here, on clusters of real corosync, pmxcfs, `pvecm`,",
        "`ha-manager` and HA daemons, with guests that run. `pytest tests/interop -k NAME` plays one;",
        "[tests/interop/situations](../tests/interop/situations) says what must be true afterwards, and",
        "[totemviz/recipes](../totemviz/recipes) has the texts.",
        "",
        f"Played on {', and '.join(sorted({result.on for result in results.values()}))}.",
    ]
    for file in sorted(FOLDER.glob("*.toml")):
        lines += ["", "| recipe | situation | result |", "|---|---|---|"]
        for name in tomllib.loads(file.read_text(encoding="utf-8")):
            situation, result = situations()[name], results.get(name)
            verdict = result.verdict if result else "not played yet"
            lines.append(f"| `{'`, `'.join(situation.recipe.split())}` | {situation.title} | {verdict} |")
    return "\n".join(lines) + "\n"


if __name__ == "__main__":
    print(end=table())
