"""The upgrade applies to what totemviz saved in an earlier format, and to nothing else."""

from pathlib import Path

import pytest
from msgspec.structs import replace

from tests.commands import run_totemviz
from tests.session.share_strings import encode_share_string
from totemviz.errors import UserError
from totemviz.sim.interventions import KillProcess, WriteFile
from totemviz.sim.scenario import Scenario, generate_proxmox_conf, resolve_scenario
from totemviz.sim.scenario_files import dump_scenario, parse_scenario
from totemviz.sim.scenario_upgrade import FORMAT_VERSION

HANDWRITTEN = """
host_model = "measured"
interventions = [{ action = "kill", node = 3 }, { action = "write", node = 1 }]
"""
NUMBERS = ["", *(f"format = {number}" for number in range(1, FORMAT_VERSION + 1))]
SESSIONS = ["", "[session]", '[session]\nbranches = [{ name = "main" }]', '[[session.branches]]\nuntil = "5s"']


@pytest.mark.parametrize("number", NUMBERS)
@pytest.mark.parametrize("session", SESSIONS)
def test_handwritten_scenario_keeps_its_meaning(number, session):
    scenario = parse_scenario(number + HANDWRITTEN + session, "")
    expected = Scenario(idle_writes=True, interventions=(KillProcess(node=3), WriteFile(node=1, replace=True)))
    assert replace(scenario, session=None) == expected
    assert not scenario.is_saved_run


@pytest.mark.parametrize("idle_writes", [False, True])
def test_current_format_needs_no_upgrade(idle_writes):
    scenario = Scenario(idle_writes=idle_writes, interventions=(KillProcess(node=3), WriteFile(node=1)))
    assert parse_scenario(dump_scenario(scenario), "") == scenario


@pytest.mark.parametrize("is_shared", [False, True])
def test_newer_format_is_refused_before_its_keys(is_shared, tmp_path: Path):
    text = f"format = {FORMAT_VERSION + 1}\nnew_key = 1\n"
    path = tmp_path / "session.toml"
    path.write_text(text)
    result = run_totemviz("run", encode_share_string(text) if is_shared else path, "--headless")
    (line,) = result.stderr.splitlines()
    assert result.returncode == 2
    assert "update totemviz" in line
    assert path.read_text() == text


@pytest.mark.parametrize(
    "line",
    [
        'format = "2"',
        "format = 0",
        "format = true",
        "session = 1",
        "session = { branches = [1] }",
        "interventions = 1",
        'interventions = [{ action = "send", node = 1, at = 5 }]',
        'interventions = [{ action = "send", node = 1, after_step = "x" }]',
        'interventions = [{ action = ["pause"] }]',
        'interventions = [{ action = "pause", node = 1 }]',
    ],
)
def test_malformed_old_file_is_reported_with_its_line(line):
    with pytest.raises(UserError, match=r"^old:2: "):
        parse_scenario(f"seed = 1\n{line}", "old", is_saved=True)


def test_only_a_handwritten_intervention_without_an_effect_is_refused(tmp_path: Path):
    text = '[[interventions]]\nat = "1min"\naction = "repair_guest"\n[[session.branches]]\n'
    exit_codes = []
    for content in (text, text + 'position_time = "0s"', encode_share_string(text)):
        (tmp_path / "run").write_text(content)
        exit_codes.append(run_totemviz("export", tmp_path / "run", "--share").returncode)
    assert exit_codes == [2, 0, 0]


def test_new_corosync_address_is_refused_unless_the_write_has_happened():
    conf = generate_proxmox_conf(3).replace("10.77.0.2", "10.77.0.9")
    text = f'[[interventions]]\naction = "write"\nnode = 1\npath = "corosync.conf"\ncontent = """{conf}"""\n'
    resolve_scenario(parse_scenario(f"{text}after_event = 9", "saved"), "saved")
    with pytest.raises(UserError, match="address"):
        resolve_scenario(parse_scenario(text, "handwritten"), "handwritten")


def test_breakpoints_get_the_new_kinds_but_keep_quoted_text():
    text = """format = 2\n[session]\nbreakpoints = ["disk_mended", 'log("disk_mended")']"""
    assert parse_scenario(text, "old", is_saved=True).session.breakpoints == ("disk_repaired", 'log("disk_mended")')
