"""Golden transcripts: whole scenarios as text, and no log line in them without a meaning.

``UPDATE_GOLDEN=1 pytest tests/sim/test_golden.py`` writes them anew."""

from __future__ import annotations

import os
import tomllib

import pytest

from tests.sim.runs import GOLDEN, SCENARIOS, run_file
from totemviz.export.transcript import Only, transcript
from totemviz.logcatalog.matcher import meaning_of
from totemviz.totem.effects import Level, Log

SHOWN = tomllib.loads((GOLDEN / "kinds.toml").read_text(encoding="utf-8"))


@pytest.mark.parametrize("name", sorted(path.stem for path in SCENARIOS.glob("*.toml")))
def test_transcript(name: str) -> None:
    timeline = run_file(name).timeline
    said = {(event.body.subsystem, event.body.text) for event in timeline if isinstance(event.body, Log)}
    assert len(said) > 20
    assert [pair for pair in sorted(said) if meaning_of(Log(Level.NOTICE, *pair)) is None] == []
    groups, shown = SHOWN["groups"], SHOWN["scenarios"][name]
    lines = list(transcript(timeline, Only({kind for part in shown for kind in groups.get(part, [part])})))
    if shown == ["merge"]:  # pmxcfs' own lines tell the story
        lines = [line for line in lines if "  log  " not in line or "[dcdb  ]" in line]
    text = "\n".join(line for line in lines if " debug   " not in line) + "\n"
    golden = GOLDEN / f"{name}.txt"
    if os.environ.get("UPDATE_GOLDEN"):
        golden.write_text(text, encoding="utf-8")
    assert text == golden.read_text(encoding="utf-8"), f"{name} runs differently now; look at the difference"
