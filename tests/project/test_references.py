"""Tests that the files that comments and pages name exist, and that the manual's `journalctl` command works."""

import json
import re
import subprocess
import time
from pathlib import Path

import pytest

from tests.commands import run_totemviz
from tests.paths import ROOT
from tests.requirements import JOURNAL_REMOTE

REBOOT_GUIDE = ROOT / "assets/docs/guides/node-reboot.md"


FILE_NAME = re.compile(r"(?<![\w*{}$>/.-])[\w-]+(?:/[\w.-]+)*\.(?:py|toml|md|m?js|t?css|html|ya?ml)\b(?![.(/]\w|\()")
DIRECTORY_NAME = re.compile(r"(?<=`)(?:totemviz|tests|lessons|assets)(?:/[\w-]+)+(?=/?`)")
MODULE_NAME = re.compile(r"(?<![\w/.-])(?:totemviz|tests)(?:\.\w+)+")

OTHER_NAMES = {
    *("Node.js", "xterm.js"),
    *("DIAL.toml", "FILE.toml", "NAME.toml", "lessons/break-NAME.toml", "SCENARIO.toml", "tests/PACKAGE"),
    *("answer.toml", "cluster.toml", "isolated.toml", "mine.toml", "pause.toml", "session.toml", "session-2.toml"),
    *("my-assignment.toml", "my-lesson.toml", "my-level.toml", "my_totem.py", "learner.py"),
    *("talk.toml", "talk.html", "checkup.html"),
}
"""What only looks like a file of the project: programs, placeholders, and examples of the user's files."""


def list_project_files() -> list[Path]:
    directories = (ROOT / name for name in ("totemviz", "tests", "lessons", "assets", ".ci", ".github"))
    paths = (*ROOT.glob("*.*"), *(path for directory in directories for path in directory.rglob("*")))
    return [path for path in paths if "__pycache__" not in path.parts]


def read_prose(path: Path) -> str:
    """Return the text of a page, the comments and docstrings of source code, or "" for any other file."""
    patterns = {
        ".md": r"(?s).+",
        ".py": r'(?m)^ *r?"""(?s:.*?)"""|(?:^| )# .*',
        ".toml": r"(?m)(?:^| )# .*",
        ".yml": r"(?m)(?:^| )# .*",
        **dict.fromkeys((".js", ".mjs", ".css", ".tcss"), r"(?m)/\*(?s:.*?)\*/|(?:^| )// .*"),
    }
    if path.suffix not in patterns or not path.is_file():
        return ""
    return re.sub(r"https?://\S+", "", "\n".join(re.findall(patterns[path.suffix], path.read_text(encoding="utf-8"))))


def is_importable(name: str) -> bool:
    """Return whether a dotted name is a package, a module, or something that the source of a module mentions."""
    path = ROOT
    parts = name.split(".")
    while parts and (path / parts[0]).is_dir():
        path /= parts.pop(0)
    module = path / f"{parts.pop(0)}.py" if parts and (path / f"{parts[0]}.py").exists() else path / "__init__.py"
    return not parts or (module.exists() and parts[0] in re.findall(r"\w+", module.read_text(encoding="utf-8")))


@pytest.mark.slow
def test_pages_and_comments_name_only_files_that_exist() -> None:
    files = list_project_files()
    all_parts = (path.relative_to(ROOT).parts for path in files)
    known = {"/".join(parts[start:]) for parts in all_parts for start in range(len(parts))} | OTHER_NAMES
    missing = set()
    for path in files:
        prose = read_prose(path)
        names = [name for name in FILE_NAME.findall(prose) + DIRECTORY_NAME.findall(prose) if name not in known]
        names += [name for name in MODULE_NAME.findall(prose) if name not in known and not is_importable(name)]
        missing |= {f"{path.relative_to(ROOT)}: {name}" for name in names}
    assert not missing, "\n".join(sorted(missing))


def test_protocol_code_names_the_puzzle_for_each_of_its_rules() -> None:
    comments = "".join(map(read_prose, ROOT.glob("totemviz/protocols/**/*.py")))
    puzzles = {path.stem for path in ROOT.glob("lessons/break-*.toml")}
    assert set(re.findall(r"puzzle `(.+?)`", comments)) == puzzles - {"break-fencing"}  # The watchdog is in `sim`.


@pytest.mark.needs("journal")
def test_journalctl_command_includes_all_services_and_boots(tmp_path: Path) -> None:
    """Run the `journalctl` command from the manual on a generated journal."""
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
            "__REALTIME_TIMESTAMP": now_us + (number - len(messages)) * 20_000_000,
            "__MONOTONIC_TIMESTAMP": number + 1,
            "_BOOT_ID": "b" * 32 if number > 5 else "a" * 32,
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
    (command,) = re.findall(r"journalctl [^>`\n]*(?=>)", REBOOT_GUIDE.read_text(encoding="utf-8"))
    arguments = ["journalctl", "--file", "night.journal", *command.split()[1:]]
    log = subprocess.run(arguments, cwd=tmp_path, check=True, capture_output=True, text=True).stdout
    assert [text for _, text in messages if text not in log] == []
    (tmp_path / "pve1.log").write_text(log, encoding="utf-8")
    report = json.loads(run_totemviz("explain", "--json", tmp_path / "pve1.log").stdout)
    assert list(report["outcome"]["fenced"]) == ["pve1"]
    assert "host_problem" in report["outcome"]["states_s"], "the kernel has logged the NIC hang"


@pytest.mark.slow
def test_only_exports_and_the_browser_use_private_names_of_textual():
    """This doesn't check `self._name`, which looks the same as a widget's own attribute."""
    private = re.compile(r"\btextual\._|\b(?:app|screen|widget|pump|driver)\._[a-z]")
    package = ROOT / "totemviz"
    users = [path.name for path in package.rglob("*.py") if private.search(path.read_text(encoding="utf-8"))]
    assert sorted(users) == ["textual_driver.py", "textual_internals.py"]
