"""The commands, "Open my own files", `totemviz.load`, and the website's analyzer give the same answer for an input.

The browser runs the same analyzer in `tests/web/test_analyzer.py`.
"""

import gzip
import html
import json
import re
import shlex
import shutil
import warnings
from pathlib import Path
from unittest.mock import Mock, patch

import pytest
from msgspec.structs import replace

import totemviz
from tests.commands import run_totemviz
from tests.paths import TESTS
from tests.tiers import mark_all_but
from tests.tui.harness import drive
from totemviz.api.recording import Recording
from totemviz.errors import UserError
from totemviz.examples.recordings import find_recording, list_recordings
from totemviz.lint import fault_tolerance
from totemviz.report.renderers import render_json
from totemviz.tui.app import TotemvizApp
from totemviz.tui.files.session_opener import SessionOpener
from totemviz.web.log_analyzer import analyze_files

DATA = Path(__file__).with_name("data")
CLEAN_CONF = (DATA / "comment_word.conf").read_text().partition("\n")[2]
LOGS = find_recording("disk-stops-token").directory
POSTS_WITH_CONF = [TESTS / "explain" / "excerpts" / name for name in ("post-with-conf.txt", "conf-fragment.txt")]

CONF_PATTERNS = ("lint/cases/*/*.conf", "protocols/**/*.conf", "recording/**/data/*.conf", "entrances/data/*.conf")
CONFS = sorted([*(path for pattern in CONF_PATTERNS for path in TESTS.glob(pattern)), *POSTS_WITH_CONF])
SINGLE_LOGS = {
    *TESTS.glob("explain/cases/*.txt"),
    *TESTS.glob("explain/excerpts/*"),
    *TESTS.glob("recording/logs/data/*"),
}
EXAMPLES = [recording.directory for recording in list_recordings()]
RECORDINGS = [
    *([path] for path in sorted(SINGLE_LOGS - set(CONFS))),
    *([directory] for directory in EXAMPLES),
    *(logs for directory in EXAMPLES if (logs := sorted(directory.glob("*.log")))),
    *([directory] for directory in sorted(TESTS.glob("recording/data/*-logs"))),
    *([path] for path in sorted(TESTS.glob("explain/known_messages/*"))),
]

CI_RECORDINGS = [
    *([path] for path in sorted(SINGLE_LOGS)[::5]),
    *([path] for path in SINGLE_LOGS if path.name.startswith("post-") or path.is_dir()),
    *([find_recording(name).directory] for name in ("one-write", "power-loss")),
    sorted(LOGS.glob("*.log")),
    [TESTS / "recording/data/two-links-logs"],
    *([TESTS / "explain/known_messages" / name] for name in ("write-in-flight", "changed-address.log", "pveperf.txt")),
]
CI_CONFS = [*sorted(DATA.glob("*.conf"))[::3], *POSTS_WITH_CONF, *sorted(TESTS.glob("lint/cases/*/*.conf"))[::8]]


@pytest.fixture(scope="module", autouse=True)
def simulate_each_cluster_once():
    """Share the simulations of `lint`, which would otherwise be repeated for each entrance."""
    simulate_failures = fault_tolerance.simulate_failures
    results = {}

    def simulate_once(conf):
        key = repr(replace(conf, path="", warnings=()))
        if key not in results:
            results[key] = simulate_failures(conf)
        return results[key]

    with patch.object(fault_tolerance, "simulate_failures", simulate_once):
        yield


def name_sample(paths):
    path = paths[0] if isinstance(paths, list) else paths
    return f"{path.parent.name}/{path.name}"


def open_own_files(text):
    """Return the session that "Open my own files" shows for what the user has typed or pasted."""
    opener = SessionOpener(Mock())
    with patch("totemviz.tui.files.session_opener.SLOW_CAPTURE_BYTES", 1 << 40):
        (session,) = opener._read_files(Mock(), Mock(), text).args
    return session


def analyze(*paths):
    return json.loads(analyze_files([str(path) for path in paths]))


def get_headline(result):
    heading = re.match("<h2>(.*?)</h2>", result["headline"])[1]
    return html.unescape(re.sub("</?code>", "`", heading)).replace("<br>", "\n")


def get_error(function, *arguments, **options):
    with pytest.raises(ValueError) as raised:
        function(*arguments, **options)
    return str(raised.value)


@pytest.mark.slow
@pytest.mark.parametrize("paths", mark_all_but(CI_RECORDINGS, RECORDINGS, pytest.mark.nightly), ids=name_sample)
def test_recording_gets_one_answer(paths):
    typed = shlex.join(map(str, paths))
    explained = run_totemviz("explain", *paths, "--json")
    if explained.returncode != 0:  # Some posts quote no log message.
        error = get_error(totemviz.load, *paths)
        assert explained.stderr == run_totemviz("replay", *paths).stderr == f"totemviz: {error}\n"
        assert get_error(open_own_files, typed) == analyze(*paths)["error"] == error
        return
    report = json.loads(explained.stdout)

    session = open_own_files(typed)
    session.cursor.move_to(len(session.timeline) - 1)
    assert json.loads(json.dumps(render_json(session.build_report()))) == report

    with warnings.catch_warnings(record=True) as caught:
        warnings.simplefilter("always", UserWarning)
        loaded = totemviz.load(*paths)
    assert loaded.events() == Recording(session).events()
    replayed = run_totemviz("replay", *paths, "--json")
    assert [
        f"Warning: {each.message}" for each in caught if each.category is UserWarning
    ] == replayed.stderr.splitlines()

    result = analyze(*paths)
    assert result["post"][0].startswith(run_totemviz("explain", *paths, "--markdown").stdout)
    assert result["hasCapture"] is any(paths[0].glob("*.pcap*"))
    if result["hasCapture"]:
        assert json.loads(run_totemviz(*paths, "--json").stdout)["outcome"] == json.loads(replayed.stdout)["outcome"]
    else:
        assert run_totemviz(*paths, "--json").stdout == explained.stdout


@pytest.mark.slow
@pytest.mark.parametrize("path", mark_all_but(CI_CONFS, CONFS, pytest.mark.nightly), ids=name_sample)
def test_configuration_gets_one_answer(path):
    linted = run_totemviz("lint", path, "--markdown")
    for command in ([], ["explain"]):
        result = run_totemviz(*command, path, "--markdown")
        assert (result.returncode, result.stdout, result.stderr) == (linted.returncode, linted.stdout, linted.stderr)
    analyzed = analyze(path)
    if linted.stdout:
        assert analyzed["post"][0].startswith(linted.stdout)
    else:
        assert linted.stderr == f"totemviz: {analyzed.get('error') or get_headline(analyzed)}\n"

    simulated = run_totemviz("run", "--conf", path, "--headless", "--for", "1ms")
    if simulated.returncode == 0:
        assert linted.returncode == 0
        conf = open_own_files(str(path)).conf
        assert simulated.stderr.splitlines() == [f"Warning: {warning}" for warning in conf.warnings]
        assert set(totemviz.simulate(conf=path).nodes) == {node.name for node in conf.nodes}
    else:
        error = get_error(open_own_files, str(path))
        assert error == get_error(totemviz.simulate, conf=path)
        assert simulated.stderr == f"totemviz: {error}\n"
        line_number = re.match(rf"{re.escape(str(path))}:(\d+): ", error)[1]
        assert linted.returncode == 2
        assert re.search(rf"(?:lines? |:){line_number}\b", linted.stdout + linted.stderr)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("name", "line_number", "exit_code"),
    [("nobrace.conf", 1, 2), ("vim.conf", 47, 2), ("after.conf", 47, 0), ("leading.conf", 47, 0)],
)
def test_stray_line_is_reported_with_its_number(name, line_number, exit_code):
    path = DATA / name
    place = re.compile(rf"(?:Line |line |:){line_number}: ")
    for command in (["lint"], ["explain"], [], ["run", "--headless", "--for", "1ms", "--conf"]):
        result = run_totemviz(*command, path)
        assert result.returncode == exit_code, command
        assert place.search(result.stdout + result.stderr), command
    for result in analyze(path), analyze(LOGS / "pve1.log", path):
        assert place.search(result["headline"] + result.get("details", ""))
    with pytest.warns(UserWarning, match=place):
        totemviz.load(LOGS / "pve1.log", path)


@pytest.mark.slow
@pytest.mark.parametrize(("name", "message"), [("leading.conf", ":47: unknown key"), ("vim.conf", ":47: missing key")])
async def test_pasted_configuration_keeps_its_line_numbers_in_the_terminal_ui(name, message):
    async with drive(TotemvizApp(start_screen=True)) as user:
        await user.command("open")
        await user.paste((DATA / name).read_text())
        if "HA-managed guests?" in user.text:
            await user.press("enter")
        assert message in user.text


def test_comment_that_looks_like_a_log_line_leaves_a_configuration():
    assert "any one of its 3 nodes" in get_headline(analyze(DATA / "comment_word.conf"))


def test_pasted_log_can_name_a_path_that_exists(tmp_path):
    text = f"Dec 20 03:00:00 alpha corosync[900]: [QUORUM] Members[3]: 1 2 3\nDec 20 03:00:01 alpha du[9]: {tmp_path}\n"
    assert not open_own_files(text).can_intervene


@pytest.mark.slow
def test_no_configuration_is_ignored_silently(tmp_path):
    (tmp_path / "a.conf").write_text(CLEAN_CONF)
    (tmp_path / "b.conf").write_text(CLEAN_CONF.replace("config_version: 3", "config_version: 4\n  token: 70000"))
    report = json.loads(run_totemviz("lint", ".", "--json", cwd=tmp_path).stdout)
    assert {finding["file"] for finding in report["findings"] if finding["weight"] == "danger"} == {"b.conf"}
    assert re.match(r"a\.conf: .* 6\.9 s.* b\.conf: .* 154\.3 s", report["headline"])
    assert re.search(r"a\.conf: .*b\.conf: ", get_headline(analyze(tmp_path / "a.conf", tmp_path / "b.conf")))

    conf = open_own_files(str(tmp_path)).conf
    assert conf.config_version == 4
    assert [warning.file for warning in conf.warnings] == [str(tmp_path / "a.conf")]
    with pytest.warns(UserWarning, match=r"a\.conf: .* wasn't used"):
        totemviz.load(LOGS / "pve1.log", tmp_path)

    shutil.copy(DATA / "vim.conf", tmp_path / "c.conf")
    result = run_totemviz("explain", ".", cwd=tmp_path)
    assert (result.returncode, result.stdout[:7]) == (2, "c.conf:")


@pytest.mark.slow
@pytest.mark.parametrize("encoding", ["utf-16", "utf-8-sig"])
def test_every_text_input_can_come_from_powershell(encoding, tmp_path):
    def save(name, text):
        (tmp_path / name).write_text(text, encoding=encoding, newline="\r\n")
        return tmp_path / name

    assert totemviz.simulate(conf=save("own.conf", CLEAN_CONF)).nodes == ("pve1", "pve2", "pve3")
    assert totemviz.simulate(save("own.toml", '[cluster]\nconf = "own.conf"\n')).nodes == ("pve1", "pve2", "pve3")
    log = LOGS / "pve1.log"
    events = totemviz.load(log).events()
    assert totemviz.load(save("pve1.log", log.read_text())).events() == events
    export = b"".join(open_own_files(str(log)).timeline.encode_jsonl()).decode()
    assert totemviz.load(save("run.jsonl", f"\n{export}\n")).events() == events


@pytest.mark.slow
def test_compressed_configuration_is_read_by_every_entrance(tmp_path):
    (tmp_path / "conf.gz").write_bytes(gzip.compress(CLEAN_CONF.encode()))
    assert len(totemviz.simulate(conf=tmp_path / "conf.gz").nodes) == 3
    (tmp_path / "conf.gz").write_bytes(gzip.compress(CLEAN_CONF.encode())[:-20])
    with pytest.raises(UserError, match="truncated"):
        totemviz.simulate(conf=tmp_path / "conf.gz")


@pytest.mark.parametrize(
    ("name", "content", "is_damage"),
    [
        ("system.journal", b"LPKSHHRH\1\0\0\0MESSAGE=text", True),
        ("syslog.2.lz4", b"\x04\x22\x4d\x18\x64\x40\xa7", True),
        ("pve2.gz", gzip.compress(b"text")[:11], True),
        ("screenshot.png", b"\x89PNG\r\n\x1a\n", False),
        ("pve2.txt", b"A log in a format that nobody knows\n", False),
    ],
    ids=lambda value: value if isinstance(value, str) else "",
)
def test_file_in_a_folder_is_never_skipped_silently(name, content, is_damage, tmp_path):
    shutil.copy(LOGS / "pve1.log", tmp_path)
    (tmp_path / name).write_bytes(content)
    report = json.loads(run_totemviz("explain", tmp_path, "--json").stdout)
    assert name in json.dumps(report)
    assert (name in str(report["warnings"])) is is_damage


def test_log_next_to_a_saved_run_is_not_skipped_silently(tmp_path):
    run_totemviz("export", "--for", "1ms", "--out", tmp_path / "run.jsonl")
    with pytest.warns(UserWarning, match=r"pve2\.log: The file was skipped"):
        totemviz.load(tmp_path / "run.jsonl", LOGS / "pve2.log")
