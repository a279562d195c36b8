"""Tests that the commands and modules that the documentation and the UI mention really exist."""

from __future__ import annotations

import ast
import json
import re
import shutil
import subprocess
import time
import tomllib
from collections.abc import Iterator
from pathlib import Path

import click
import pytest

from tests.commands import run_totemviz
from tests.project.advised_commands import ADVISED_COMMANDS
from totemviz.cli import cli
from totemviz.diagnosis.runbooks import list_runbooks, load_runbook

ROOT = Path(__file__).parents[2]
README = ROOT / "README.md"
JOURNAL_REMOTE = Path("/lib/systemd/systemd-journal-remote")
PROSE_WORDS = {"and", "at", "its", "with", "wants", "python", "python3", "for", "site", "install", "remove"}
NON_CLUSTER_PROGRAMS = {"pytest", "python", "rtr", "source", "ssh", "totemviz", *cli.commands}
"""Words that look like cluster commands before an option or in backticks, but aren't."""


def _build_argument_pattern(text: str) -> str:
    """Return a regular expression for `text` in which each placeholder matches any argument or none."""
    any_argument = r'(?: (?!-\w)(?:"[^"]*"|\S+))?'
    placeholder = r"\b[A-Z]+\d?\b"  # For example, NODE in /etc/pve/nodes/NODE.
    return "".join(
        any_argument
        if re.fullmatch(f"{placeholder}|yesterday", word)
        else " " + r"[^\s/]+".join(map(re.escape, re.split(placeholder, word)))
        for word in text.split()
    )


def _compile_command_pattern(command: str) -> re.Pattern[str]:
    """Return a pattern that matches the command with any subset of its options, but no others."""
    head, *options = re.split(r" (?=-\w)", command)
    optional = "".join(f"(?:{_build_argument_pattern(option)})?" for option in options)
    return re.compile(rf"{_build_argument_pattern(head)[1:]}{optional}(?![\w-])(?! --?\w)")


RUNBOOK_COMMANDS = {command for name in list_runbooks() for _, command in load_runbook(name).list_commands()}
KNOWN_COMMANDS = sorted(RUNBOOK_COMMANDS | {command.text for command in ADVISED_COMMANDS})
COMMAND_PATTERNS = [_compile_command_pattern(command) for command in KNOWN_COMMANDS]
PROGRAMS = {command.split()[0] for command in KNOWN_COMMANDS}
WITH_SUBCOMMANDS = {command.split()[0] for command in KNOWN_COMMANDS if re.match(r"\S+ [a-z]", command)}
TOTEMVIZ_OPTIONS = {
    name
    for command in (cli, *cli.commands.values())
    for option in command.params
    if isinstance(option, click.Option)
    for name in (*option.opts, *option.secondary_opts, "--help")
}
PROGRAM = re.compile(rf"(?<![\w./-])(?:{'|'.join(map(re.escape, sorted(PROGRAMS)))})(?![\w-]|\.\w)")
WITH_OPTION = re.compile(r"(?<![\w./-])([a-z][\w.-]*) (--?[a-zA-Z][\w-]*)")
JINJA_EXPRESSION = re.compile(r"\{\{.*?\}\}")
QUOTED = re.compile(r"`([a-z][\w-]*) [^`]+`")


def find_unknown_commands(text: str) -> list[str]:
    """Return the commands in `text` that are neither in a runbook nor in `ADVISED_COMMANDS`."""
    text = " ".join(text.split())
    commands, end = [], 0
    for program in PROGRAM.finditer(text):
        if program.start() < end:
            continue  # This is an argument of the previous command.
        end = max(
            (match.end() for mention in COMMAND_PATTERNS if (match := mention.match(text, program.start()))), default=0
        )
        arguments = re.compile("(?: [a-z]| -)[^,;)`>|]*" if program[0] in WITH_SUBCOMMANDS else " -[^,;)`>|]*")
        if not end and (unknown := arguments.match(text, program.end())):
            end = unknown.end()
            commands.append(text[program.start() : end])
        text = text[: program.start()] + "_" * (end - program.start()) + text[max(end, program.start()) :]
    commands += [
        match[0]
        for match in WITH_OPTION.finditer(text)
        if match[1] not in PROSE_WORDS and match[2] not in TOTEMVIZ_OPTIONS
    ]
    return commands + [
        match[0] for match in QUOTED.finditer(text.replace("```", "")) if match[1] not in NON_CLUSTER_PROGRAMS
    ]


def iter_user_texts() -> Iterator[tuple[str, str]]:
    """Yield (location, text) for everything that users can read.

    This covers string literals other than docstrings, the diagnosis texts, command help, the README, and the lessons.
    """
    for path in sorted((ROOT / "totemviz").rglob("*.py")):
        source = path.read_text(encoding="utf-8")
        joined = re.sub(r'"\n *f?"', "", source)
        if not (PROGRAM.search(joined) or WITH_OPTION.search(joined)):
            continue  # Skipping these files saves most of the time.
        tree = ast.parse(source)
        skipped = {id(node.value) for node in ast.walk(tree) if isinstance(node, ast.Expr)}
        for node in ast.walk(tree):
            if isinstance(node, ast.JoinedStr):
                skipped |= {id(part) for part in node.values}
                yield (
                    f"{path}:{node.lineno}",
                    "".join(str(part.value) if isinstance(part, ast.Constant) else "X" for part in node.values),
                )
            elif isinstance(node, ast.Constant) and isinstance(node.value, str) and id(node) not in skipped:
                yield f"{path}:{node.lineno}", node.value
    for path in (*ROOT.glob("totemviz/diagnosis/lint/*.toml"), *ROOT.glob("totemviz/**/kinds/*.toml")):
        for name, entry in tomllib.loads(path.read_text(encoding="utf-8")).items():
            if isinstance(entry, dict):
                yield f"{path}: {name}", JINJA_EXPRESSION.sub("X", str(entry).replace("\\n", " "))
    snippets = ROOT / "totemviz/diagnosis/incident/snippets.toml"
    for name, text in tomllib.loads(snippets.read_text(encoding="utf-8")).items():
        yield f"{snippets}: {name}", JINJA_EXPRESSION.sub("X", text)
    for name, command in cli.commands.items():
        yield f"totemviz {name} --help", command.help or ""
    for path in (
        README,
        *sorted((ROOT / "lessons").rglob("*.toml")),
        *(ROOT / "totemviz/web/templates").glob("*.html"),
    ):
        yield str(path), path.read_text(encoding="utf-8")


def test_every_advised_command_is_known() -> None:
    assert [f"{place}: {command}" for place, text in iter_user_texts() for command in find_unknown_commands(text)] == []


@pytest.mark.parametrize(
    ("text", "known"),
    [
        ("Look with journalctl --since yesterday, and at pvecm status.", True),
        ('On pve1 journalctl --since "2026-12-20 02:00" -o short-iso-precise > pve1.log tells more.', True),
        ("journalctl -u corosync -u pve-cluster -u watchdog-mux -k --since yesterday > pve1.log", False),
        ("Use journalctl --sinze yesterday.", False),
        ("Type pvecm statsu there.", False),
        ("ha-manager crm-command disarm-ha freez", False),
        ("systemctl restart corosnyc", False),
        ("Then run made-up-tool --fix.", False),
        ("Then `made-up-tool all` helps.", False),
        ("totemviz --marckdown FILE", False),
    ],
)
def test_invented_or_misspelled_command_is_detected(text: str, known: bool) -> None:
    assert (find_unknown_commands(text) == []) is known


def test_docs_and_comments_name_only_modules_that_exist() -> None:
    documents = [ROOT / "README.md", ROOT / ".github" / "CONTRIBUTING.md", *ROOT.glob("t*/**/*.py")]
    modules = {path.name for path in (*documents, *ROOT.glob(".ci/*.py"))}
    named = {
        (str(path.relative_to(ROOT)), name)
        for path in documents
        for name in re.findall(r"(?<![*\w])\w+\.py\b", path.read_text(encoding="utf-8"))
    }
    assert sorted((path, name) for path, name in named if name not in modules) == []


@pytest.mark.skipif(
    shutil.which("journalctl") is None or not JOURNAL_REMOTE.exists(), reason="needs systemd-journal-remote"
)
def test_readme_journalctl_commands_include_all_services_and_boots(tmp_path: Path) -> None:
    """Run both `journalctl` commands from the README on a generated journal."""
    now_us = int(time.time() * 1e6)
    messages = [
        ("corosync", "  [KNET  ] link: host: 2 link: 0 is down"),
        ("kernel", "e1000e 0000:00:1f.6 eno1: Detected Hardware Unit Hang:"),
        ("pmxcfs", "[status] notice: node lost quorum"),
        ("pve-ha-lrm", "lost lock 'ha_agent_pve1_lock - cfs lock update failed - Permission denied"),
        ("pve-ha-crm", "status change slave => wait_for_quorum"),
        ("watchdog-mux", "client (PID 1600) watchdog expired - disable watchdog updates"),
        ("kernel", "Linux version 6.8.12-4-pve (build@proxmox)"),
        ("systemd", "Started corosync.service - Corosync Cluster Engine."),
    ]
    entries = ""
    for number, (program, text) in enumerate(messages):
        fields = {
            "__REALTIME_TIMESTAMP": now_us + number * 1_000_000 - 60_000_000,
            "__MONOTONIC_TIMESTAMP": number + 1,
            "_BOOT_ID": "ab"[number > 5] * 32,
            "_TRANSPORT": "kernel" if program == "kernel" else "syslog",
            "_HOSTNAME": "pve1",
            "SYSLOG_IDENTIFIER": program,
            "_SYSTEMD_UNIT": f"{program}.service",
            "MESSAGE": text,
        }
        entries += "".join(f"{name}={value}\n" for name, value in fields.items()) + "\n"
    (tmp_path / "night.export").write_text(entries, encoding="utf-8")
    subprocess.run(
        [JOURNAL_REMOTE, "-o", "night.journal", "night.export"], cwd=tmp_path, check=True, capture_output=True
    )
    to_file, to_pipe = re.findall(r"journalctl [^>|`\n]*(?=[>|])", README.read_text(encoding="utf-8"))
    for command in (to_file, to_pipe):
        arguments = ["journalctl", "--file", "night.journal", *command.split()[1:]]
        log = subprocess.run(arguments, cwd=tmp_path, check=True, capture_output=True, text=True).stdout
        assert [text for _, text in messages if text not in log] == []
        (tmp_path / "pve1.log").write_text(log, encoding="utf-8")
        report = json.loads(run_totemviz("explain", "--json", tmp_path / "pve1.log").stdout)
        assert {"fenced_by_watchdog", "nic_down"} <= {finding["kind"] for finding in report["findings"]}
