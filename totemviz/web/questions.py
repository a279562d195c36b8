"""Pages of plain HTML that need no program: one for each lesson, with its question, the answer and a film.

Search engines, screen readers and forums see them, and a visitor while the program is on its way. The front page, too,
and one with all short answers that ``explain`` knows.
"""

from __future__ import annotations

import re
import tomllib
from collections.abc import Iterable, Iterator
from html import escape
from itertools import groupby
from pathlib import Path
from string import Template
from typing import NamedTuple

from markdown_it import MarkdownIt

from totemviz.diagnosis.answers import Answer, answers
from totemviz.lessons.catalog import all_lessons, course
from totemviz.lessons.schema import Lesson
from totemviz.narration.formatting import span
from totemviz.session.serialize import IN_LINK
from totemviz.web import paper_differences
from totemviz.web.choices import Films, buttons, films, pictures, signs
from totemviz.web.film import Scene, colours, page_name, preview, svg
from totemviz.web.languages import ENGLISH, Language, languages
from totemviz.web.report import as_html

TEXTS = Path(__file__).parent / "texts"


class Question(NamedTuple):
    """A lesson's page: its name, and the films that somebody can choose there."""

    name: str
    lesson: Lesson
    films: Films


class Site(NamedTuple):
    """What is asked there, where it will be found, and the repository of its source; both may be unknown."""

    asked: list[Question]
    url: str = ""
    source: str = ""

    def links(self, language: Language = ENGLISH, but: str = "") -> str:
        """To all questions, less the one of this name."""
        shown = ((one.name, escape(language(one.lesson.summary))) for one in self.asked if one.name != but)
        return "".join(f'<li><a href="{name}.html">{asked}</a></li>' for name, asked in shown)

    def page(self, name: str, main: str, title: str, about: str, of: Question, language: Language = ENGLISH) -> str:
        """A whole page; picture, lesson and other languages are ``of`` a question."""
        begins = name in ("index", of.name)
        ways = {one: f"{one.folder}{of.name}.html" for one in languages() if begins}
        others = (
            f' · <a href="{language.root}{ways[one]}" lang="{one.code}">{one.name}</a>'
            for one in ways
            if one != language
        )
        address = f"{self.url}{language.folder}{name}.html".replace("index.html", "")
        same = (f'<link rel="alternate" hreflang="{one.code}" href="{self.url}{ways[one]}">' for one in ways)
        parts = {
            "title": escape(title),
            "about": escape(about),
            "address": _text("address", address=address, picture=f"{self.url}{of.name}.png") if self.url else "",
            "same": "".join(same) if self.url and name == of.name else "",
            "lesson": of.lesson.name if begins else "",
            "others": "".join(others),
            "unknown": "" if self.source else " hidden",
        }
        return _text("frame", language, **parts, colours=colours(), main=main, source=self.source)

    def question(self, of: Question, language: Language) -> str:
        """The page that answers it: played, with what to look for in one's own log and what prevents it."""
        page, asked, answer = of.lesson.page, language(of.lesson.summary), language(of.lesson.answer)
        known = {one.name: one for one in answers()}
        parts = {
            "about": "" if "Proxmox" in asked else "<small>Proxmox VE</small> ",
            "question": escape(asked),
            "answer": escape(answer),
            "film": _film(page.choices, of.films, language),
            "signs": "".join(signs(page.signs, of.films, language)),
            "prevents": "".join(f"<li>{as_html(language(one))}</li>" for one in page.prevents),
            "home": _home(of.lesson.home, language),
            "answers": "" if language.folder else "".join(_answer(known[name]) for name in page.answers),
            "log": page.log,
            "moments": "".join(_moment(scene, language) for scene in of.films["c0"]),
            "questions": self.links(language, of.name),
            "minutes": str(of.lesson.minutes),
        }
        title = asked if "Proxmox" in asked else f"{asked} · Proxmox VE"
        return self.page(of.name, _text("question", language, **parts), title, answer, of, language)

    def others(self) -> Iterator[tuple[str, str]]:
        """The pages that belong to no question, by their names; in English only."""
        first, subjects = self.asked[0], groupby(answers(), lambda one: one.subject)
        parts = {
            "film": _film([], {"c0": first.films["c0"]}, ENGLISH),
            "question": escape(first.lesson.summary),
            "minutes": str(first.lesson.minutes),
            "questions": self.links(),
            "answers": "".join(f"<h2>{subject}</h2>{''.join(map(_answer, every))}" for subject, every in subjects),
            "paper": MarkdownIt().render(paper_differences.told(paper_differences.address)),
        }
        for name, (title, about) in tomllib.loads((TEXTS / "titles.toml").read_text(encoding="utf-8")).items():
            yield name, self.page(name, _text(name, ENGLISH, **parts), title, about, first)


def pages(url: str = "", source: str = "") -> dict[str, str]:
    """All of them by the names of their files, and each film once more as an image for any other page.

    ``url``: the address at which the site will be found, if it is known. Only then there are a map of it for search
    engines, and what others show beside a link: ``NAME.png``, here still as SVG. ``source``: that of the repository.
    """
    lessons = all_lessons()
    asked = [Question(page_name(one), one, films(one, lessons)) for one in course(lessons) if one.place]
    site = Site(asked, url, source)
    made = {f"{name}.html": text for name, text in site.others()}
    for one in asked:
        made |= {f"{language.folder}{one.name}.html": site.question(one, language) for language in languages()}
        made[f"{one.name}.svg"] = svg(one.films["c0"], say=ENGLISH.told)
        if url:
            made[f"{one.name}.png"] = preview(one.films["c0"][-1], one.lesson.summary)
    if url:
        found = (name.replace("index.html", "") for name in made if name.endswith(".html"))
        places = "".join(f"<url><loc>{url}{name}</loc></url>" for name in found)
        made["sitemap.xml"] = f'<urlset xmlns="http://www.sitemaps.org/schemas/sitemap/0.9">{places}</urlset>'
    return made


def _film(choices: Iterable[str], found: Films, language: Language) -> str:
    return _text("film", language, choices=buttons(choices, found, language), films=pictures(found, language.told))


def _answer(one: Answer) -> str:
    """With an address of its own."""
    link = f'<a href="#{one.name}">link</a>'
    told = "".join(map(_paragraph, one.told))
    said = f"<p><small>{escape(one.source)} {link}</small></p>"
    return f'<details><summary>{escape(one.asked)}</summary><div id="{one.name}">{told}{said}</div></details>'


def _paragraph(told: tuple[str, ...]) -> str:
    """A sentence or more, or a list of steps."""
    parts = [*map(as_html, told)]
    return f"<ul>{''.join(f'<li>{step}</li>' for step in parts)}</ul>" if parts[1:] else f"<p>{parts[0]}</p>"


def _text(name: str, language: Language = ENGLISH, **parts: str) -> str:
    """One of the ``texts/``; what stands there in [[ ]] is translated."""
    text = (TEXTS / f"{name}.html").read_text(encoding="utf-8").strip()
    told = re.sub(r"\[\[(.*?)\]\]", lambda found: language(found[1]), text)
    return Template(told).substitute(parts, code=language.code, root=language.root)


def _home(text: str, language: Language) -> str:
    """What a lesson leaves to do, unless that is a key of the cockpit; our commands lead to the page that does it."""
    if not text or "{key:" in text:
        return ""
    link = rf'<a href="{language.root}short-answers.html">\g<0></a>'
    told = re.sub("<code>totemviz .*?</code>", link, as_html(language(text)))
    return f"<p><b>{language('At home:')}</b> {told}</p>"


def _moment(scene: Scene, language: Language) -> str:
    when = span(scene.time_ns) if scene.time_ns else ""
    return f'<li><a href="{IN_LINK}{scene.shared}"><time>{when}</time>{escape(language.told(scene.told))}</a></li>'
