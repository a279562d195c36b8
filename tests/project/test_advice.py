"""Tests that no text recommends a command that can harm a cluster, and that links to the Proxmox VE manual are known.

The tests read every text file and string literal of the package, the lessons, and the manual, so new files are covered.
"""

import ast
import html
import re
import shlex
import tomllib
from collections.abc import Iterator
from functools import cache
from pathlib import Path

import pytest

from tests.paths import ROOT
from tests.project.advised_commands import ADMIN_PROGRAMS, READ_ONLY_COMMANDS, SMALL_STEPS
from tests.project.linked_sections import LINKED_SECTIONS
from totemviz.report.pve_manual import MANUAL_SECTIONS

OWN_PROGRAMS = {"totemviz", "python", "python3", "pip", "uv", "pytest", "source", "cd", "git", "bash"}
"""The programs that install, run, and test totemviz itself."""

MENTIONS = tomllib.loads(Path(__file__).with_name("mentioned_commands.toml").read_text(encoding="utf-8"))

_PROGRAMS = {command.split()[0] for command in (*READ_ONLY_COMMANDS, *SMALL_STEPS, *ADMIN_PROGRAMS)}
_PROMPT = re.compile(r"(?:`|^)(?:[\w@:~-]+#|\$) [a-z]", re.MULTILINE)
_SHELL_BLOCK = re.compile(r"```(?:sh|bash|shell|console)\n(.*?)```", re.DOTALL)
_CODE_BLOCK = re.compile(r"```\w*\n(.*?)```", re.DOTALL)
_CODE_SPAN = re.compile(r"(\b[Rr]un(?:ning)?:? )?`([^`]+)`")
_UNQUOTED = re.compile(
    r"(?<![\w`/-])(?:pvecm|ha-manager|systemctl|qm|pct|corosync-(?:cfgtool|quorumtool)) (?:-\w|[a-z][\w-]*)"
    r"|(?<![\w`/-])(?:(?:rm|cp|mv|scp|dpkg|ifreload|umount|pmxcfs|kill) -\w|corosync-keygen|qmrestore)"
)
_JINJA_EXPRESSION = re.compile(r"\{\{.*?\}\}")


def _compile_command(command: str) -> re.Pattern[str]:
    """Return a pattern for the command with any of its options in any order, and with any value for a placeholder."""
    head, *options = (
        "".join(
            r"(?: (?!-[a-zA-Z-])\S+)?" if word.isupper() and word.isalpha() else f" {re.escape(word)}"
            for word in part.split()
        )
        for part in re.split(r" (?=-|udp )", command)
    )
    return re.compile(f"{head[1:]}(?:{'|'.join(options)})*")


_ALLOWED = {command: _compile_command(command) for command in (*READ_ONLY_COMMANDS, *SMALL_STEPS)}


def _split_commands(line: str) -> Iterator[str]:
    """Yield the simple commands of a shell line, without redirections, and with each quoted argument as one word."""
    line = re.sub(r"^(ssh(?: -C)? \S+) ", r"\1; ", re.sub(r'"[^"]*"', "X", line.partition(" #")[0]))
    for part in re.split(r"\||&&|;", line):
        if words := shlex.split(part.partition(" > ")[0].replace("'", "")):
            yield " ".join(words)


def find_commands(text: str) -> Iterator[str]:
    """Yield the commands in shell blocks, after the word "run", and wherever they start with a known program."""
    for block in _SHELL_BLOCK.findall(text):
        for line in block.splitlines():
            yield from _split_commands(line)
    for block in _CODE_BLOCK.findall(_SHELL_BLOCK.sub("", text)):
        for line in block.splitlines():
            program, _, arguments = line.strip().partition(" ")
            if program in _PROGRAMS and arguments:
                yield from _split_commands(line.strip())
    prose = " ".join(_CODE_BLOCK.sub("", text).split())
    for verb, code in _CODE_SPAN.findall(prose):
        program, _, arguments = code.partition(" ")
        if (verb and program != "X") or (program in _PROGRAMS and arguments):
            yield from _split_commands(code)
    yield from _UNQUOTED.findall(_CODE_SPAN.sub("", prose))


def find_problems(text: str) -> list[str]:
    """Return the prompts in `text`, the commands that aren't allowed, and the small steps whose risk isn't stated."""
    problems = [f"prompt {prompt}" for prompt in _PROMPT.findall(text)]
    for command in find_commands(text):
        allowed = next((name for name, pattern in _ALLOWED.items() if pattern.fullmatch(command)), None)
        if allowed is None and command.split()[0] not in OWN_PROGRAMS:
            problems.append(command)
        elif allowed in SMALL_STEPS and SMALL_STEPS[allowed] not in " ".join(text.split()):
            problems.append(f"{command} without its risk")
    return problems


def _iter_strings(value: object) -> Iterator[str]:
    if isinstance(value, str):
        yield value
    elif isinstance(value, dict | list):
        for item in (*value, *value.values()) if isinstance(value, dict) else value:
            yield from _iter_strings(item)


def _iter_literals(source: str) -> Iterator[str]:
    """Yield the string literals of a module. Docstrings count only in the `cli` commands, where they are the help."""
    tree = ast.parse(source)
    is_command = "@click." in source
    skipped = {id(node.value) for node in ast.walk(tree) if isinstance(node, ast.Expr) and not is_command}
    for node in ast.walk(tree):
        if isinstance(node, ast.JoinedStr):
            skipped |= {id(part) for part in node.values}
            yield "".join(str(part.value) if isinstance(part, ast.Constant) else "X" for part in node.values)
        elif isinstance(node, ast.Constant) and isinstance(node.value, str) and id(node) not in skipped:
            yield node.value


@cache
def list_user_texts() -> list[tuple[str, str]]:
    """Return (file, text) for each string of the package and the lessons, and each section of the documentation."""
    texts = []
    folders = (ROOT / "totemviz", ROOT / "lessons", ROOT / "assets/docs")
    for path in sorted((ROOT / "README.md", *(path for folder in folders for path in folder.rglob("*.*")))):
        if path.suffix not in (".py", ".toml", ".md", ".html"):
            continue
        source = path.read_text(encoding="utf-8")
        if path.suffix == ".py":
            is_relevant = re.search(r"[Rr]un:? `|pvecm|systemctl|ha-manager|`[a-z-]+ [-/a-z]|proxmox\.com", source)
            strings = list(_iter_literals(source)) if is_relevant else []
        elif path.suffix == ".toml":
            strings = list(_iter_strings(tomllib.loads(source)))
        else:
            strings = re.split(r"(?m)^##+ ", html.unescape(re.sub("</?code>", "`", source)))
        texts += [(path.relative_to(ROOT).as_posix(), text) for text in strings]
    return texts


@pytest.mark.slow
def test_every_recommended_command_is_allowed() -> None:
    """If a text only names a command, such as one that a lesson runs in the simulator, list it in the mentions."""
    found = {
        (file, problem)
        for file, text in list_user_texts()
        for problem in find_problems(_JINJA_EXPRESSION.sub("X", text))
    }
    mentioned = {(file, command) for file, commands in MENTIONS.items() for command in commands}
    assert sorted(found - mentioned) == [], "See advised_commands.py and mentioned_commands.toml."
    assert sorted(mentioned - found) == [], "Remove these from mentioned_commands.toml."


def test_tips_for_real_clusters_have_no_exceptions() -> None:
    """A lesson can run a dangerous command in the simulator, but its tip and a challenge's fix can't recommend one."""
    tips = []
    for path in sorted((ROOT / "lessons").rglob("*.toml")):
        lesson = tomllib.loads(path.read_text(encoding="utf-8"))
        tips.append(lesson.get("home", ""))
        variants = [variant for variant in lesson.get("variants", ()) if isinstance(variant, dict)]
        tips += _iter_strings([[variant.get("fix"), variant.get("because")] for variant in variants])
    assert [problem for tip in tips for problem in find_problems(tip)] == []


@pytest.mark.slow
def test_links_to_the_proxmox_manual_are_those_of_the_table() -> None:
    texts = "\n".join(text for file, text in list_user_texts() if not file.endswith("pve_manual.py"))
    addresses = set(re.findall(r"https://pve\.proxmox\.com/[^\s)\"]+", texts))
    assert addresses <= {section.url for section in LINKED_SECTIONS}
    assert set(re.findall(r'manual\("(\w+)"\)', texts)) <= MANUAL_SECTIONS.keys()


@pytest.mark.parametrize(
    "text",
    [
        'Run `journalctl --since "2026-12-20 02:00" -o short-iso-precise > pve1.log`, and then `pvecm status`.',
        "Run `journalctl -b -1 | totemviz explain`.",
        "Run `systemctl restart pve-cluster`. If it doesn't start, the node is fenced.",
    ],
)
def test_harmless_advice_is_accepted(text: str) -> None:
    assert find_problems(text) == []


@pytest.mark.parametrize(
    "text",
    [
        "Use `pvecm expected 1`.",
        "Type pvecm delnode pve3 there.",
        "Then `rm -r /etc/pve/nodes/pve3` helps.",
        "Create a new key with corosync-keygen.",
        "Run `made-up-tool`.",
        "Run `journalctl --vacuum-time 1s`.",
        "Run `ip link set eno1 down`.",
        "Run `pvecm status && reboot`.",
        "Run `ssh pve1 reboot`.",
        "Run `systemctl restart pve-cluster`.",
        "Use `one# pvecm status`.",
        "```sh\nmade-up-tool --fix\n```",
    ],
)
def test_harmful_or_unknown_advice_is_rejected(text: str) -> None:
    assert find_problems(text)
