"""An answer as it is printed: under the question that it answers, with who says so, and what is near to it."""

from __future__ import annotations

from msgspec.structs import replace

from totemviz.diagnosis.answers.entries import Answer
from totemviz.diagnosis.answers.search import search
from totemviz.diagnosis.answers.words import vocabulary
from totemviz.diagnosis.report import Item, Report, ReportSection, plain
from totemviz.narration.glossary import GLOSSARY
from totemviz.replay.logs import JOURNAL

NOTHING = "No question that has an answer here is near to yours."
WHICH = "Do you mean one of these questions? Then ask it in its words."
LOGS = (
    f"If something went wrong, the log of that time tells what, of each node: {JOURNAL} > NODE.log. Give them to "
    "totemviz explain, with what pvecm status says now."
)
_SURE = 1.5
"""So near must a question be to be answered beside files."""


def report(text: str) -> Report:
    """The answer to a question, or which ones are near, or that none is."""
    answer, near, _ = search(text)
    asked = [one.asked for one in near]
    if term := _term(text):
        headline, told = f'What does "{term}" mean?', [ReportSection("", (Item(GLOSSARY[term]),))]
    elif answer is not None:
        headline, told = answer.asked, [*_told(answer), ReportSection("", (Item(f"Source: {answer.source}"),))]
    else:
        headline, told = WHICH if near else NOTHING, []
    return Report(
        headline=headline,
        sections=(
            *told,
            plain("Near to it" if told else "", asked, "near"),
            *(() if told or near else (ReportSection("", (Item(LOGS),)),)),
        ),
        data={"answer": " ".join(item.text for section in told for item in section.items)},
        private={},
    )


def _told(answer: Answer) -> list[ReportSection]:
    """Its paragraphs, steps as a list."""
    return [plain("", told) if len(told) > 1 else ReportSection("", (Item(told[0]),)) for told in answer.told]


def besides(found: Report, text: str) -> Report:
    """A report on files, with the answer to the words around them at its end: only where the files show no fault."""
    is_well = found.data.get("verdict", "quiet") == "quiet" and not any(
        one["kind"] == "refused" for one in found.data["findings"]
    )
    answer, _, nearness = search(text) if is_well else (None, (), 0.0)
    if answer is None or nearness < _SURE:
        return found
    asked = [ReportSection(answer.asked, (Item(answer.text),))]
    return replace(found, sections=(*found.sections, *asked), short=(*found.short, *asked) if found.short else ())


def _term(text: str) -> str:
    """The word of the field that somebody wants explained; "" if it is none, or he asks for more."""
    words = vocabulary()
    said = frozenset(words.split(text))
    if not said & words.defines and len(said) != 1:
        return ""
    rest = said - words.small - words.defines - words.around
    terms = ((term, frozenset(words.split(term))) for term in GLOSSARY)
    return next((term for term, own in terms if own <= said and rest <= own), "")
