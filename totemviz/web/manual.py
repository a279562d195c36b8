"""Builds the manual with Zensical, a static site generator.

The pages in `assets/docs` are written to be read on GitHub. Before the build, their links to lesson files are changed
to open the lesson in the browser, and each picture that has a narrow variant uses that variant on a phone. A
comment of the form `<!-- website: TEXT -->` becomes TEXT, whose links can start at the root of the website.
"""

import re
import shutil
import sys
from html import escape
from importlib.util import find_spec
from pathlib import Path
from tempfile import TemporaryDirectory

import tomlkit

from totemviz.errors import UserError
from totemviz.fileio.lessons_directory import find_lessons_dir
from totemviz.views.svg.renderer import FRAME_SCRIPT
from totemviz.web import paper_differences
from totemviz.web.dependencies import run_build_tool
from totemviz.web.figures import add_figure_players
from totemviz.web.pages import TEMPLATES, Addresses, render_shared_css

NARROW_SUFFIX = "-narrow.svg"
_LESSON_LINK = re.compile(r"\]\((?:\.\./)+lessons/([\w-]+)\.toml\)")
_DIAL_LINK = re.compile(r"\]\((?:\.\./)+lessons/dials/([\w-]+)\.toml\)")
_SIMULATOR_LINK = re.compile(r"\]\((#(?:lesson|dial|run)=)")
_WEBSITE_ONLY = re.compile(r"<!-- website: (?P<text>.*?) -->", re.DOTALL)
_PICTURE = re.compile(r"(?m)^!\[([^\]]*)\]\(([^)]+)\.svg\)$")


def check_manual_tools() -> None:
    """Raise `UserError` if Zensical, the site generator that builds the manual, isn't installed."""
    if find_spec("zensical") is None:
        raise UserError("Can't find Zensical, which builds the manual. In the repository, run: pip install '.[web]'")


def build_manual(directory: Path, addresses: Addresses) -> list[str]:
    """Write the manual into `directory`, which must be directly below the root of the site.

    Returns:
        The paths of its pages, relative to the root of the site.

    Raises:
        UserError: The build failed, for example because of a broken link.
    """
    assets = find_lessons_dir().with_name("assets")
    with TemporaryDirectory(prefix="totemviz-") as temporary:
        project = Path(temporary)
        _write_pages(project / "docs", assets / "docs")
        _configure_theme(project, assets / "zensical.toml", addresses)
        run_build_tool(
            sys.executable, "-m", "zensical", "build", "--strict", "--config-file", project / "zensical.toml"
        )
        for name in ("404.html", "sitemap.xml"):  # The site has one of each, in its root directory.
            (project / "site" / name).unlink()
        shutil.copytree(project / "site", directory, dirs_exist_ok=True)
        pages = (page.relative_to(project / "site") for page in (project / "site").rglob("*.html"))
        return sorted(f"{directory.name}/{page.as_posix()}" for page in pages)


def _write_pages(docs: Path, originals: Path) -> None:
    """Fill `docs` with the manual, the assignments, and the page about the Totem paper, adapted for the website."""
    shutil.copytree(originals, docs)
    shutil.copytree(find_lessons_dir() / "assignments", docs / "assignments")
    paper = paper_differences.render_markdown(paper_differences.render_quirk_demo_links)
    (docs / "accuracy/totem-paper.md").write_text(paper, encoding="utf-8")
    for page in docs.rglob("*.md"):
        depth = len(page.relative_to(docs).parts)
        page.write_text(_adapt_page(page, site_root="../" * depth), encoding="utf-8")


def _configure_theme(project: Path, config_file: Path, addresses: Addresses) -> None:
    """Give a Zensical project the addresses, the colors, the logo, and the navigation of the site."""
    config = tomlkit.parse(config_file.read_text(encoding="utf-8")).unwrap()
    config["project"].setdefault("extra", {}).update(addresses._asdict())
    (project / "zensical.toml").write_text(tomlkit.dumps(config), encoding="utf-8")
    (project / "theme").mkdir()
    shutil.copy(TEMPLATES / "manual.html", project / "theme/main.html")
    shutil.copy(TEMPLATES / "shared.html", project / "theme")
    for name in ("logo.svg", "color-scheme.js"):
        shutil.copy(TEMPLATES.with_name("site") / name, project / "docs")
    shutil.copy(FRAME_SCRIPT, project / "docs")
    (project / "docs/shared.css").write_text(render_shared_css(), encoding="utf-8")


def _adapt_page(page: Path, site_root: str) -> str:
    """Return a page's Markdown for the website. `site_root` is the relative URL of the site's root directory."""

    def add_narrow_variant(picture: re.Match[str]) -> str:
        description, stem = picture.groups()
        if not (page.parent / f"{stem}{NARROW_SUFFIX}").exists():
            return picture.group()
        return (
            f'<p><picture><source media="(max-width: 600px)" srcset="{stem}{NARROW_SUFFIX}">'
            f'<img src="{stem}.svg" alt="{escape(description)}" loading="lazy"></picture></p>'
        )

    def reveal_comment(comment: re.Match[str]) -> str:
        return comment["text"].replace("](/", f"]({site_root}")

    text = _LESSON_LINK.sub(r"](#lesson=\1)", page.read_text(encoding="utf-8"))
    text = _DIAL_LINK.sub(r"](#dial=\1)", text)
    text = text.replace("](../../../lessons/assignments/", "](../assignments/")
    text = _WEBSITE_ONLY.sub(reveal_comment, text)
    text = _SIMULATOR_LINK.sub(rf"]({site_root}index.html\1", text)
    text = add_figure_players(text, page.parent, f"{site_root}index.html")
    return _PICTURE.sub(add_narrow_variant, text)
