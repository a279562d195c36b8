"""The code that Windows needs, tested with imitations of its paths, encodings, and console."""

import io
import re
import signal
from unittest.mock import Mock, patch

import pytest

from tests.commands import run_totemviz
from tests.paths import ROOT, TESTS
from totemviz.cli.tui_launch import require_terminal
from totemviz.filetypes.detection import FileType, detect_file_type
from totemviz.sanitize import SanitizingStream
from totemviz.tui.files.session_opener import _parse_inputs
from totemviz.tui.shutdown import ShutdownGuard
from totemviz.web.dependencies import run_build_tool

CONF = TESTS / "protocols" / "corosync" / "data" / "proxmox-5-nodes.conf"


def test_backslashes_separate_directories_only_on_windows() -> None:
    with patch("sys.platform", "win32"):
        assert _parse_inputs(r"C:\missing\*.log") == [r"C:\missing\*.log"]
        assert _parse_inputs(r'"\\nas\old logs\#1.log"') == [r"\\nas\old logs\#1.log"]
    with patch("sys.platform", "linux"):
        assert _parse_inputs(r"old\ logs") == ["old logs"]


def test_redirected_output_is_utf_8_despite_the_code_page() -> None:
    file = io.BytesIO()
    stream = SanitizingStream(io.TextIOWrapper(file, encoding="cp1252"))
    stream.write("⋮")
    stream.flush()
    assert file.getvalue().decode() == "⋮"


@pytest.mark.parametrize("encoding", ["utf-8", "utf-16-le", "utf-16-be"])
def test_toml_file_can_have_a_byte_order_mark(encoding, tmp_path) -> None:
    content = '\ufefftitle = "Büro"\r\n'.encode(encoding)
    assert detect_file_type(content) is FileType.SCENARIO
    (tmp_path / "answer.toml").write_bytes(content)
    result = run_totemviz("export", "answer.toml", "--for", "1ms", "--out", "run.jsonl", cwd=tmp_path)
    assert result.returncode == 0, result.stderr
    assert "Büro" in (tmp_path / "run.jsonl").read_text(encoding="utf-8")


@pytest.mark.slow
@pytest.mark.parametrize(("encoding", "name"), [("utf-16", "UTF-16"), ("utf-8-sig", "byte order mark")])
def test_lint_names_an_encoding_that_corosync_cannot_read(encoding, name, tmp_path) -> None:
    (tmp_path / "corosync.conf").write_text(CONF.read_text(), encoding=encoding)
    result = run_totemviz("lint", "corosync.conf", cwd=tmp_path)
    assert result.returncode != 0
    assert name in " ".join(result.stdout.split())
    assert "stays quorate" in result.stdout


def test_build_tools_are_started_with_their_extension() -> None:
    with patch("shutil.which", {"npm": r"C:\node\npm.cmd"}.get), patch("subprocess.run") as run:
        run.return_value.returncode = 0
        run_build_tool("npm", "install")
    assert run.call_args.args[0] == [r"C:\node\npm.cmd", "install"]


def test_piped_replay_reads_keys_from_the_console(monkeypatch) -> None:
    monkeypatch.delenv("TERM", raising=False)
    monkeypatch.setattr("totemviz.cli.tui_launch.is_terminal", lambda: True)
    with patch("totemviz.cli.tui_launch.os") as os, patch("sys.stdin"), patch("sys.platform", "win32"):
        require_terminal(reopen_stdin=True)
    os.open.assert_called_once_with("CONIN$", os.O_RDWR)
    os.dup2.assert_called_once_with(os.open.return_value, 0)


def test_app_exits_without_sighup_if_the_console_disappears(monkeypatch) -> None:
    monkeypatch.delattr(signal, "SIGHUP", raising=False)
    monkeypatch.setattr(ShutdownGuard, "_handle_signal", handle_signal := Mock())
    with patch("sys.stdin"), patch("os.isatty", return_value=False):
        ShutdownGuard(Mock(), Mock()).poll()
    handle_signal.assert_called_once_with(signal.SIGTERM)


def test_no_module_needs_unix_to_be_imported() -> None:
    unix_import = re.compile(rb"^(?:import|from) (?:fcntl|grp|pty|pwd|resource|termios|tty)\b", re.MULTILINE)
    modules = [*ROOT.glob("totemviz/**/*.py"), *ROOT.glob("tests/**/*.py")]
    assert [path for path in modules if unix_import.search(path.read_bytes())] == []
