"""Tests that the README and the manual are current, that their links work, and that their commands run."""

import gzip
import inspect
import json
import re
import shlex
import shutil
import tomllib
from collections.abc import Iterator
from pathlib import Path

import pytest
from markdown_it import MarkdownIt

import totemviz
from tests.commands import run_totemviz
from tests.manual.reference import DOCS, PAGES, render_page
from tests.paths import ROOT
from tests.tiers import mark_all_but
from totemviz.examples.demos import find_talk_path
from totemviz.examples.recordings import find_recording
from totemviz.fileio import storage_paths
from totemviz.tui.settings import SETTING_DESCRIPTIONS, Settings

DOCUMENTS = [ROOT / "README.md", ROOT / "CHANGELOG.md", ROOT / ".github/CONTRIBUTING.md", *sorted(DOCS.rglob("*.md"))]
FRONT_PAGES = [ROOT / "README.md", DOCS / "index.md", DOCS / "install.md"]
"""The pages on which every `totemviz` command in the running text is complete."""
NEEDS_TERMINAL = "The interactive interface needs a terminal."
LONG_COMMAND = re.compile("checkup|--runs|(dial |disk_load).*--headless")


def list_anchors(path: Path) -> set[str]:
    """Return the anchors that GitHub and Zensical generate for the headings of a page."""
    headings = re.findall(r"(?m)^#+ (.*)$", path.read_text(encoding="utf-8"))
    return {re.sub(r"[^\w\- ]", "", heading.lower()).replace(" ", "-") for heading in headings}


def iter_link_targets(path: Path) -> Iterator[str]:
    for block in MarkdownIt().enable("table").parse(path.read_text(encoding="utf-8")):
        for token in block.children or ():
            if target := token.attrs.get("href") or token.attrs.get("src"):
                yield str(target)


def list_example_commands() -> list[str]:
    """Return each `totemviz` command in the shell blocks of all pages, except those that read a pipe."""
    blocks = (
        block.content
        for path in DOCUMENTS
        if path.name != "what-if.md"  # `test_what_if.py` runs these commands, and also checks their output.
        for block in MarkdownIt().disable("inline").parse(path.read_text(encoding="utf-8"))
        if block.type == "fence" and block.info == "sh"
    )
    commands = (part.strip() for block in blocks for line in block.splitlines() for part in line.split("&&"))
    return sorted({re.sub(r" > \S+$", "", command) for command in commands if command.split()[:1] == ["totemviz"]})


def list_inline_commands() -> list[str]:
    """Return each `totemviz` command in the running text of the front pages."""
    text = "".join(path.read_text(encoding="utf-8") for path in FRONT_PAGES)
    return re.findall(r"`(totemviz [^`]+)`", text)


def list_help_examples() -> list[str]:
    """Return the examples in the help of the commands, with a local corosync.conf instead of that of a real node."""
    text = (DOCS / "reference/commands.md").read_text(encoding="utf-8")
    return re.findall(r"(?m)^    (totemviz .*)$", text.replace("/etc/pve/corosync.conf", "corosync.conf"))


def list_command_cases() -> list[object]:
    """Return all commands for `test_example_command_runs`. Those with long or many simulations run only at night."""
    commands = sorted({*list_example_commands(), *list_inline_commands(), *list_help_examples()})
    short_commands = [command for command in commands if not LONG_COMMAND.search(command)]
    return mark_all_but(short_commands, commands, pytest.mark.nightly)


@pytest.mark.slow
@pytest.mark.parametrize("page", PAGES)
def test_generated_page_is_current(page: str) -> None:
    assert (DOCS / page).read_text(encoding="utf-8") == render_page(page), "run: python -m tests.update_golden manual"


@pytest.mark.slow
def test_links_and_anchors_exist() -> None:
    broken = []
    for path in DOCUMENTS:
        for target in iter_link_targets(path):
            name, _, anchor = target.partition("#")
            file = path.parent / name if name else path
            if "://" not in target and not (file.exists() and (not anchor or anchor in list_anchors(file))):
                broken.append(f"{path.relative_to(ROOT)}: {target}")
    assert broken == []


@pytest.mark.parametrize("page", sorted((DOCS / "how-it-works").glob("*.md")), ids=lambda page: page.name)
def test_every_section_of_the_introduction_has_a_lesson(page: Path) -> None:
    for section in page.read_text(encoding="utf-8").split("\n## ")[1:]:
        title = section.partition("\n")[0]
        if title == "Next steps":
            continue
        assert re.search(r"\]\(\.\./\.\./\.\./lessons/[\w-]+\.toml\)", section), title


def test_navigation_lists_every_page() -> None:
    navigation = tomllib.loads((DOCS.parent / "zensical.toml").read_text(encoding="utf-8"))["project"]["nav"]
    listed = set(re.findall(r'"([\w/-]+\.md)"', json.dumps(navigation)))
    assert listed == {path.relative_to(DOCS).as_posix() for path in DOCS.rglob("*.md")}


def test_index_lists_every_page() -> None:
    listed = {DOCS / target.partition("#")[0] for target in iter_link_targets(DOCS / "index.md")}
    assert set(DOCS.rglob("*.md")) - listed == {DOCS / "index.md"}


def test_install_page_lists_every_setting_and_location() -> None:
    text = (DOCS / "install.md").read_text(encoding="utf-8")
    defaults = dict(re.findall(r"(?m)^\| `(\w+)` \| `(.*?)` \|", text))
    assert defaults == {name: json.dumps(getattr(Settings(), name)) for name in SETTING_DESCRIPTIONS}
    variables = set(re.findall(r"TOTEMVIZ_\w+", inspect.getsource(storage_paths)))
    assert set(re.findall(r"\| `(TOTEMVIZ_\w+)` \|", text)) == variables


def test_changelog_describes_the_current_version() -> None:
    assert f"\n## {totemviz.__version__} (" in (ROOT / "CHANGELOG.md").read_text(encoding="utf-8")


@pytest.fixture(scope="module")
def example_files(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """A directory with the files that the examples refer to."""
    directory = tmp_path_factory.mktemp("examples") / "files"
    shutil.copytree(find_recording("power-loss").directory, directory)
    (directory / "pve1.pcap").write_bytes(gzip.decompress((directory / "pve1.pcap.gz").read_bytes()))
    shutil.copy(find_talk_path(), directory / "talk.toml")
    run_totemviz("export", "--for", "3s", "--export-db", "1", "config.db", cwd=directory)
    return directory


@pytest.mark.slow
@pytest.mark.parametrize("command", list_command_cases())
def test_example_command_runs(
    command: str, example_files: Path, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """An interactive command must get as far as asking for a terminal, and the files that it needs must exist."""
    arguments = shlex.split(command.replace(".pcap*", ".pcap"))[1:]  # No shell expands the pattern here.
    directory = shutil.copytree(example_files, tmp_path / "files")  # Several examples write the same file.
    monkeypatch.setenv("TOTEMVIZ_CONFIG", str(tmp_path / "config.toml"))
    result = run_totemviz(*arguments, cwd=directory)
    if NEEDS_TERMINAL in result.stderr:
        files = [argument for argument in arguments if "." in argument and arguments[0] != "build"]
        assert [file for file in files if not (example_files / file).exists()] == []
    else:
        assert result.returncode == 0, result.stderr


@pytest.mark.slow
@pytest.mark.parametrize("section", ["explain", "lint", "run"])
def test_json_fields_are_documented(section: str, example_files: Path) -> None:
    text = (DOCS / "reference/json.md").read_text(encoding="utf-8").split(f"## {section}\n")[1].split("\n## ")[0]
    command = re.findall(r"(?m)^totemviz (.*)$", text)[0]
    output = json.loads(run_totemviz(*command.split(), cwd=example_files).stdout)
    assert set(re.findall(r"(?m)^\| `(\w+)`", text)) == set(output)


def test_sample_event_is_current(tmp_path: Path) -> None:
    (sample,) = re.findall(r'(?m)^\{"id".*$', (DOCS / "reference/json.md").read_text(encoding="utf-8"))
    run_totemviz("export", "--for", "110ms", "--out", "events.jsonl", cwd=tmp_path)
    assert sample in (tmp_path / "events.jsonl").read_text(encoding="utf-8").splitlines()
