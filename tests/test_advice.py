"""What our texts name exists: commands (``advised.py``, ``totemviz/recipes``), modules, and README's line for logs."""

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

from tests.advised import COMMANDS
from tests.commands import totemviz
from totemviz.cli import cli
from totemviz.diagnosis.runbooks import names, recipe

ROOT = Path(__file__).parent.parent
README = ROOT / "README.md"
REMOTE = Path("/lib/systemd/systemd-journal-remote")
PROSE = {"and", "at", "its", "with", "wants", "python", "python3", "for", "site", "install", "remove"}
OURS = {"pytest", "python", "rtr", "ssh", "totemviz", *cli.commands}
"""What looks like a program of the cluster before a dash, or between backticks, and is none."""


def _words(text: str) -> str:
    """What stands for the admin's own words may be anything, or left out."""
    own = r'(?: (?!-\w)(?:"[^"]*"|\S+))?'
    within = r"\b[A-Z]+\d?\b"  # as in /etc/pve/nodes/NODE
    return "".join(
        own
        if re.fullmatch(f"{within}|yesterday", word)
        else " " + r"[^\s/]+".join(map(re.escape, re.split(within, word)))
        for word in text.split()
    )


def _mention(command: str) -> re.Pattern[str]:
    """The command as texts name it: options may be left out, but none may be added."""
    head, *options = re.split(r" (?=-\w)", command)
    return re.compile(f"{_words(head)[1:]}{''.join(f'(?:{_words(one)})?' for one in options)}(?![\\w-])(?! --?\\w)")


PLAYED = {command for name in names() for _, command in recipe(name).commands()}
KNOWN = sorted(PLAYED | {command.text for command in COMMANDS})
MENTIONS = [_mention(command) for command in KNOWN]
PROGRAMS = {command.split()[0] for command in KNOWN}
WITH_SUBCOMMANDS = {command.split()[0] for command in KNOWN if re.match(r"\S+ [a-z]", command)}
OWN_OPTIONS = {
    name
    for command in (cli, *cli.commands.values())
    for option in command.params
    if isinstance(option, click.Option)
    for name in (*option.opts, *option.secondary_opts, "--help")
}
PROGRAM = re.compile(rf"(?<![\w./-])(?:{'|'.join(map(re.escape, sorted(PROGRAMS)))})(?![\w-]|\.\w)")
WITH_OPTION = re.compile(r"(?<![\w./-])([a-z][\w.-]*) (--?[a-zA-Z][\w-]*)")
QUOTED = re.compile(r"`([a-z][\w-]*) [^`]+`")


def strangers(text: str) -> list[str]:
    """Commands in a text that the table does not have."""
    text = " ".join(text.split())
    found, read = [], 0
    for program in PROGRAM.finditer(text):
        if program.start() < read:
            continue  # an argument of the one before
        read = max((one.end() for mention in MENTIONS if (one := mention.match(text, program.start()))), default=0)
        more = re.compile("(?: [a-z]| -)[^,;)`>|]*" if program[0] in WITH_SUBCOMMANDS else " -[^,;)`>|]*")
        if not read and (unknown := more.match(text, program.end())):
            read = unknown.end()
            found.append(text[program.start() : read])
        text = text[: program.start()] + "_" * (read - program.start()) + text[max(read, program.start()) :]
    found += [one[0] for one in WITH_OPTION.finditer(text) if one[1] not in PROSE and one[2] not in OWN_OPTIONS]
    return found + [one[0] for one in QUOTED.finditer(text.replace("```", "")) if one[1] not in OURS]


def texts() -> Iterator[tuple[str, str]]:
    """Where, and what: all strings of the program but its docstrings, the commands' help, README, lessons, stories."""
    for path in sorted((ROOT / "totemviz").rglob("*.py")):
        source = path.read_text(encoding="utf-8")
        joined = re.sub(r'"\n *f?"', "", source)
        if not (PROGRAM.search(joined) or WITH_OPTION.search(joined)):
            continue  # which saves most of the time
        tree = ast.parse(source)
        unread = {id(node.value) for node in ast.walk(tree) if isinstance(node, ast.Expr)}
        for node in ast.walk(tree):
            if isinstance(node, ast.JoinedStr):
                unread |= {id(part) for part in node.values}
                yield (
                    f"{path}:{node.lineno}",
                    "".join(str(part.value) if isinstance(part, ast.Constant) else "X" for part in node.values),
                )
            elif isinstance(node, ast.Constant) and isinstance(node.value, str) and id(node) not in unread:
                yield f"{path}:{node.lineno}", node.value
    for path in (*ROOT.glob("totemviz/diagnosis/[ac]*/*.toml"), *ROOT.glob("totemviz/**/kinds/*.toml")):
        for name, about in tomllib.loads(path.read_text(encoding="utf-8")).items():
            if isinstance(about, dict):
                yield f"{path}: {name}", str(about).replace("\\n", " ")
    for name, command in cli.commands.items():
        yield f"totemviz {name} --help", command.help or ""
    for path in (
        README,
        *sorted((ROOT / "lessons").rglob("*.toml")),
        *(ROOT / "totemviz/web/templates").glob("*.html"),
    ):
        yield str(path), path.read_text(encoding="utf-8")


def test_every_command_that_is_advised_is_in_the_table() -> None:
    assert [f"{place}: {command}" for place, text in texts() for command in strangers(text)] == []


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
def test_a_made_up_or_misspelt_command_is_found(text: str, known: bool) -> None:
    assert (strangers(text) == []) is known


def test_docs_and_comments_name_only_modules_that_exist() -> None:
    documents = [ROOT / "README.md", ROOT / ".github" / "CONTRIBUTING.md", *ROOT.glob("t*/**/*.py")]
    modules = {path.name for path in (*documents, *ROOT.glob(".ci/*.py"))}
    named = {
        (str(path.relative_to(ROOT)), name)
        for path in documents
        for name in re.findall(r"(?<![*\w])\w+\.py\b", path.read_text(encoding="utf-8"))
    }
    assert sorted((path, name) for path, name in named if name not in modules) == []


@pytest.mark.skipif(shutil.which("journalctl") is None or not REMOTE.exists(), reason="needs systemd-journal-remote")
def test_the_readme_writes_logs_that_hold_all_programs_and_boots(tmp_path: Path) -> None:
    """Its two commands, on a journal made for it: the first as a file, the second through a pipe."""
    now_us = int(time.time() * 1e6)
    night = [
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
    for number, (program, text) in enumerate(night):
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
    subprocess.run([REMOTE, "-o", "night.journal", "night.export"], cwd=tmp_path, check=True, capture_output=True)
    to_file, to_pipe = re.findall(r"journalctl [^>|`\n]*(?=[>|])", README.read_text(encoding="utf-8"))
    for command in (to_file, to_pipe):
        arguments = ["journalctl", "--file", "night.journal", *command.split()[1:]]
        log = subprocess.run(arguments, cwd=tmp_path, check=True, capture_output=True, text=True).stdout
        assert [text for _, text in night if text not in log] == []
        (tmp_path / "pve1.log").write_text(log, encoding="utf-8")
        found = json.loads(totemviz("explain", "--json", tmp_path / "pve1.log").stdout)
        assert {"fenced_by_watchdog", "nic_down"} <= {one["kind"] for one in found["findings"]}
