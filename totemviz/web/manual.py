"""Builds the manual with Zensical.

The pages in `assets/docs` are written to be read on GitHub. Before the build, their links to lesson files are changed
to open the lesson in the browser, and each picture that has a narrow variant uses that variant on a phone.
"""

from __future__ import annotations

import re
import shutil
import sys
from html import escape
from importlib.util import find_spec
from pathlib import Path
from tempfile import TemporaryDirectory

from totemviz.errors import UserError
from totemviz.lessons.lessons_directory import find_lessons_dir
from totemviz.web import paper_differences
from totemviz.web.dependencies import run_build_tool
from totemviz.web.figures import add_figure_players

NARROW_SUFFIX = "-narrow.svg"
_LESSON_LINK = re.compile(r"\]\((?:\.\./)+lessons/([\w-]+)\.toml\)")
_SIMULATOR_LINK = re.compile(r"\]\((#(?:lesson|run)=)")
_PICTURE = re.compile(r"(?m)^!\[([^\]]*)\]\(([^)]+)\.svg\)$")


def check_manual_tools() -> None:
    """Raise `UserError` if Zensical, the site generator that builds the manual, isn't installed."""
    if find_spec("zensical") is None:
        raise UserError("Can't find Zensical, which builds the manual. In the repository, run: pip install '.[web]'")


def build_manual(directory: Path) -> None:
    """Write the manual into `directory`, which must be directly below the root of the site.

    Raises:
        UserError: The build failed, for example because of a broken link.
    """
    assets = find_lessons_dir().with_name("assets")
    with TemporaryDirectory(prefix="totemviz-") as temporary:
        project = Path(temporary)
        shutil.copy(assets / "zensical.toml", project)
        shutil.copytree(assets / "docs", project / "docs")
        shutil.copytree(find_lessons_dir() / "assignments", project / "docs/assignments")
        paper = paper_differences.render_markdown(paper_differences.render_quirk_demo_links)
        (project / "docs/accuracy/totem-paper.md").write_text(paper, encoding="utf-8")
        for page in (project / "docs").rglob("*.md"):
            depth = len(page.relative_to(project / "docs").parts)
            page.write_text(_adapt_page(page, "../" * depth), encoding="utf-8")
        run_build_tool(
            sys.executable, "-m", "zensical", "build", "--strict", "--config-file", project / "zensical.toml"
        )
        shutil.copytree(project / "site", directory, dirs_exist_ok=True)


def _adapt_page(page: Path, site_root: str) -> str:
    """Return a page's Markdown for the website. `site_root` is the relative URL of the site's root directory."""

    def add_narrow_variant(picture: re.Match[str]) -> str:
        description, stem = picture.groups()
        if not (page.parent / f"{stem}{NARROW_SUFFIX}").exists():
            return picture[0]
        return (
            f'<p><picture><source media="(max-width: 600px)" srcset="{stem}{NARROW_SUFFIX}">'
            f'<img src="{stem}.svg" alt="{escape(description)}" loading="lazy"></picture></p>'
        )

    text = _LESSON_LINK.sub(r"](#lesson=\1)", page.read_text(encoding="utf-8"))
    text = text.replace("](../../../lessons/assignments/", "](../assignments/")
    text = _SIMULATOR_LINK.sub(rf"]({site_root}index.html\1", text)
    text = add_figure_players(text, page.parent, f"{site_root}index.html")
    return _PICTURE.sub(add_narrow_variant, text)
