"""Tests that every absolute statement and every duration that we teach has evidence, and that the evidence holds."""

import os
import re
import tomllib
from functools import cache
from pathlib import Path

import msgspec
import pytest

from tests.paths import ROOT
from tests.tiers import mark_all_but
from totemviz.activities.event_patterns import EventMatcher, EventPattern
from totemviz.sim.scenario import resolve_scenario
from totemviz.sim.scenario_files import parse_scenario
from totemviz.sim.world import World
from totemviz.units import SECOND
from totemviz.web.figures import FIGURE

DOCS = ROOT / "assets/docs"
UPSTREAM = os.environ.get("TOTEMVIZ_UPSTREAM")
"""A directory with clones of corosync, pve-cluster, pve-ha-manager, and pve-docs."""

NEEDS_EVIDENCE = re.compile(
    r"\b(?:always|never|(?<!read-)only|at most|immediately|guarantee[sd]?|ensures?|every (?:node|member|write)"
    r"|ms|(?:milli)?seconds|\d+[ -]second|minutes?|hours?)\b",
    re.IGNORECASE,
)


class Check(EventPattern, frozen=True, forbid_unknown_fields=True):
    """An expectation about the matching events from `after_s` on.

    Attributes:
        within_s: The earliest and latest time of the first event, counted from `after_s`. If None, no event may match.
    """

    after_s: float = 0.0
    within_s: tuple[float, float] | None = None


class Claim(msgspec.Struct, frozen=True, forbid_unknown_fields=True):
    """Statements and their evidence. The comment at the top of `claims.toml` describes the fields."""

    quotes: tuple[str, ...]
    upstream: tuple[str, ...] = ()
    recordings: tuple[str, ...] = ()
    scenario: str = ""
    checks: tuple[Check, ...] = ()


CLAIMS = msgspec.toml.decode(Path(__file__).with_name("claims.toml").read_bytes(), type=dict[str, Claim])
QUOTES = [quote for claim in CLAIMS.values() for quote in claim.quotes]
SCENARIOS = {name: f"idle_writes = false\n{claim.scenario}" for name, claim in CLAIMS.items() if claim.scenario}
SHORT_SCENARIOS = {name for name, text in SCENARIOS.items() if parse_scenario(text, name).stop_after <= 90 * SECOND}
"""The scenarios that CI runs. The nightly tier runs all of them."""


def _to_plain_text(markdown: str) -> str:
    """Remove pictures, headings, link targets, emphasis, and line breaks."""
    return " ".join(re.sub(r"(?m)^!\[.*|^#.*|\]\([^)]*\)|[*`\[]", "", markdown).split())


@cache
def load_taught_texts() -> dict[str, str]:
    """Return the text of each page of "How it works", each lesson's summary, and each FAQ answer, by location.

    The captions of the figures are left out, because `tests.manual.figures` checks them against their own runs.
    """
    pages = sorted(DOCS.glob("how-it-works/*.md"))
    texts = {page.name: FIGURE.sub("", page.read_text(encoding="utf-8")) for page in pages}
    for path in sorted((ROOT / "lessons").rglob("*.toml")):
        texts[path.relative_to(ROOT).as_posix()] = tomllib.loads(path.read_text(encoding="utf-8")).get("answer", "")
    course_summary = tomllib.loads(
        (ROOT / "totemviz/activities/lessons/course_summary.toml").read_text(encoding="utf-8")
    )
    texts["course_summary.toml"] = " ".join(course_summary["known"])
    for page in sorted(DOCS.glob("guides/faq-*.md")):
        for section in page.read_text(encoding="utf-8").split("\n### ")[1:]:
            question, _, answer = section.partition("\n")
            texts[f"FAQ: {question}"] = answer
    return {location: _to_plain_text(text) for location, text in texts.items()}


def find_unbacked_sentences(text: str) -> list[str]:
    """Return the sentences in which a word that needs evidence isn't inside a quote."""
    quoted = {
        index for quote in QUOTES for match in re.finditer(re.escape(quote), text) for index in range(*match.span())
    }
    return [
        sentence[0].strip()
        for sentence in re.finditer(r".+?(?:[.?](?= )|\| (?=\|)|$)", text)
        if any(word.start() not in quoted for word in NEEDS_EVIDENCE.finditer(text, *sentence.span()))
    ]


@pytest.mark.slow
def test_every_absolute_statement_and_duration_has_evidence() -> None:
    texts = load_taught_texts().items()
    unbacked = [f"{location}: {sentence}" for location, text in texts for sentence in find_unbacked_sentences(text)]
    assert not unbacked, "Try to refute these, and then quote them in claims.toml:\n" + "\n".join(unbacked)


def test_statement_without_a_quote_is_detected() -> None:
    assert find_unbacked_sentences("Nodes fail. A write is never lost. It takes 9 seconds.") == [
        "A write is never lost.",
        "It takes 9 seconds.",
    ]


def test_every_faq_answer_has_evidence() -> None:
    answers = {location: text for location, text in load_taught_texts().items() if location.startswith("FAQ")}
    assert [question for question, answer in answers.items() if not any(quote in answer for quote in QUOTES)] == []


def test_every_quote_still_exists() -> None:
    lessons = (tomllib.loads(path.read_text(encoding="utf-8")) for path in (ROOT / "lessons").glob("*.toml"))
    explanations = [_to_plain_text(step.get("why", "")) for lesson in lessons for step in lesson.get("steps", ())]
    measurements = _to_plain_text((DOCS / "accuracy/disks.md").read_text(encoding="utf-8"))
    texts = [*load_taught_texts().values(), *explanations, measurements]
    assert [quote for quote in QUOTES if not any(quote in text for text in texts)] == []


def test_every_claim_names_evidence_that_exists() -> None:
    for name, claim in CLAIMS.items():
        assert claim.upstream or claim.recordings or claim.scenario, name
        assert bool(claim.scenario) == bool(claim.checks), name
        assert all((ROOT / recording).exists() for recording in claim.recordings), name


@pytest.mark.needs("upstream")
def test_upstream_functions_and_sections_exist() -> None:
    missing = []
    for source in sorted({source for claim in CLAIMS.values() for source in claim.upstream}):
        file, _, name = source.partition(": ")
        if not any(name in path.read_text(errors="replace") for path in Path(UPSTREAM or "").rglob(file)):
            missing.append(source)
    assert missing == []


@pytest.mark.slow
@pytest.mark.parametrize("name", mark_all_but(SHORT_SCENARIOS, SCENARIOS, pytest.mark.nightly))
def test_scenario_shows_what_is_claimed(name: str) -> None:
    scenario, conf = resolve_scenario(parse_scenario(SCENARIOS[name], name), name)
    world = World(scenario, conf)
    world.run_until(int(scenario.stop_after))
    failures = []
    for check in CLAIMS[name].checks:
        matcher = EventMatcher(check)
        after_ns = check.after_s * SECOND
        times_ns = (event.time_ns for event in world.timeline if event.time_ns >= after_ns and matcher.matches(event))
        delay_s = next(((time_ns - after_ns) / SECOND for time_ns in times_ns), None)
        if check.within_s is None:
            holds = delay_s is None
        else:
            holds = delay_s is not None and check.within_s[0] <= delay_s <= check.within_s[1]
        if not holds:
            failures.append(f"{check}: the first event came after {delay_s} s")
    assert not failures, "\n".join(failures)
