"""Tests that `lint` and the simulator judge a file as corosync 3.2.0 and the Proxmox VE manual do."""

from pathlib import Path

import pytest

from tests.commands import run_totemviz
from tests.lint.lint_cases import make_conf_text
from tests.sim.runs import find_events, run_faults
from tests.tui.harness import drive
from totemviz.api.run import simulate
from totemviz.api.scenario_builder import ClusterOptions, build_scenario
from totemviz.errors import UserError
from totemviz.events.events import NotModeled
from totemviz.lint.fixes import apply_edits
from totemviz.lint.report import LintReport, build_lint_report, lint_conf, lint_inputs
from totemviz.lint.timeouts import are_timeouts_safe_for_ha
from totemviz.protocols.corosync.conf import ConfError, dump, parse
from totemviz.protocols.corosync.conf_versions import find_version_errors
from totemviz.recording.input_files import InputOpener, load_conf
from totemviz.report.renderers import render_text
from totemviz.session.simulation import Simulation
from totemviz.session.storage.serialize import restore_session
from totemviz.sim.scenario_files import load_scenario
from totemviz.sim.world import World
from totemviz.tui.app import TotemvizApp
from totemviz.units import SECOND

DATA = Path(__file__).with_name("data")
REJECTED_FILES = [("token-300", 44, "3.1.8"), ("ping-timeout-150", 41, "3.1.8"), ("uidgid-sub", 48, "3.1.10")]
VALID = ["0", "63", "+7", "-0", "0x3f", "0X3F", "077", "0000000001", "cs0", "cs7", "af11", "af43", "ef", ""]
INVALID = ["64", "-1", "0x40", "0100", "08", "0x", "1_0", "4.0", "AF41", "EF", "cs8", "af44", "af51", "be", "9" * 100]


def lint_file(path: Path) -> LintReport:
    with InputOpener() as opener:
        return lint_inputs(opener.open_inputs([], conf=str(path)))


def list_findings(report: LintReport, kind: str) -> list[dict]:
    return [finding for finding in report.findings if finding["kind"] == kind]


@pytest.mark.parametrize(("name", "line", "version"), REJECTED_FILES)
def test_lint_and_a_new_simulation_reject_the_same_line(name: str, line: int, version: str, tmp_path: Path) -> None:
    path = DATA / f"{name}.conf"
    [error] = list_findings(lint_file(path), "refused")
    assert error["at"] == f"line {line}"
    assert version in error["text"]

    (tmp_path / "corosync.conf").write_bytes(path.read_bytes())
    (tmp_path / "run.toml").write_text('cluster = { conf = "corosync.conf" }')
    for options in (ClusterOptions(conf=str(path)), ClusterOptions(scenario=str(tmp_path / "run.toml"))):
        with pytest.raises(ConfError) as raised:
            build_scenario(options)
        assert raised.value.message == error["text"]


@pytest.mark.parametrize(("name", "line", "version"), REJECTED_FILES)
def test_saved_run_with_a_rejected_file_opens_with_a_warning(name, line, version, tmp_path: Path) -> None:
    path = tmp_path / "saved.toml"
    path.write_text(f"format = 4\n[cluster]\nconf_text = '''\n{(DATA / f'{name}.conf').read_text()}'''\n")
    scenario, conf = load_scenario(path)
    world = World(scenario, conf)
    world.run_until(SECOND // 5)
    assert all(host.daemon is not None for host in world.hosts.values())
    assert version in Simulation(scenario, conf).warning


@pytest.fixture
def rejected_scenario(tmp_path: Path) -> Path:
    path = tmp_path / "short-token.toml"
    path.write_text("cluster = { nodes = 2, totem = { token = 300 } }\n")
    return path


@pytest.mark.slow
@pytest.mark.parametrize("command", ["run --headless", "run --runs 2", "export --logs logs"])
def test_shell_warns_once_about_a_cluster_that_would_not_start(command: str, rejected_scenario: Path) -> None:
    result = run_totemviz(*command.split(), "--for", "1s", rejected_scenario, cwd=rejected_scenario.parent)
    assert (result.returncode, result.stderr.count("150 ms")) == (0, 1)


@pytest.mark.slow
def test_python_warns_about_a_cluster_that_would_not_start(rejected_scenario: Path) -> None:
    with pytest.warns(UserWarning, match="150 ms"):
        simulate(rejected_scenario)


@pytest.mark.slow
async def test_app_warns_about_a_cluster_that_would_not_start(rejected_scenario: Path) -> None:
    session = restore_session(*load_scenario(rejected_scenario))
    assert not session.data_warning
    async with drive(TotemvizApp(session), (80, 24)) as user:
        assert "older corosync" in " ".join(user.text.split())


@pytest.mark.parametrize(("token_ms", "has_note"), [(900, False), (3000, True)])
def test_note_under_the_recovery_table_follows_its_own_limit(token_ms: int, has_note: bool) -> None:
    """With 32 nodes and a coefficient of 650 ms, the times are 44.9 s and 49.5 s."""
    report = build_lint_report(parse(make_conf_text([1, 1, 1], f"token: {token_ms}"), "corosync.conf"))
    assert any("Above 45 s" in line for line in render_text(report)) is has_note


@pytest.mark.parametrize(
    ("token_ms", "consensus_ms", "is_safe"), [(5000, 40_000, True), (5000, 40_001, False), (19_000, 22_800, False)]
)
def test_safe_timeouts_meet_the_limit_and_allow_a_second_attempt(token_ms, consensus_ms, is_safe) -> None:
    assert are_timeouts_safe_for_ha(token_ms, consensus_ms) is is_safe


def test_totem_option_is_judged_by_the_resulting_ping_timeout() -> None:
    with pytest.raises(UserError, match="162 ms"):
        build_scenario(ClusterOptions(totem=("token=200",)))
    _, conf = build_scenario(ClusterOptions(totem=("token=200", "token_coefficient=200")))
    assert conf.totem.token_ms == 400


def test_edit_to_a_rejected_file_is_not_modeled() -> None:
    world = run_faults(5, "edit_conf node=1 key=totem.token value=200 at=3s")
    assert len(find_events(world.timeline, NotModeled)) == 1


@pytest.mark.parametrize(
    ("nodes", "totem", "error_count"),
    [
        (2, "token: 400", 0),
        (2, "token: 399", 2),
        (3, "token: 300", 0),  # The coefficient raises it to 950 ms.
        (1, "token: 399", 1),
        (2, "interface {;linknumber: 1;knet_ping_timeout: 200;}", 0),
        (2, "interface {;linknumber: 1;knet_ping_timeout: 199;}", 1),
        (1, "interface {;linknumber: 1;knet_ping_timeout: 199;}", 0),
        (2, "interface {;knet_ping_timeout: 0;}", 0),
        (2, "interface {;knet_pong_count: 15;}", 0),
        (2, "interface {;knet_pong_count: 16;}", 1),
        (2, "token: 300;interface {;knet_ping_timeout: 500;}", 1),
        (2, "interface {;member {;memberaddr: 10.0.0.1;};}", 0),
        (2, "interface {;member {;x {;};};}", 1),
    ],
)
def test_limits_of_ping_timeouts_and_subsections(nodes: int, totem: str, error_count: int) -> None:
    assert len(find_version_errors(parse(make_conf_text([1] * nodes, totem), "c"))) == error_count


def test_other_transports_have_no_ping_timeout() -> None:
    text = make_conf_text([1, 1], "token: 300;transport: udpu;secauth: off", links=1)
    assert find_version_errors(parse(text, "c")) == []


def test_cbc_cipher_is_accepted_with_its_version() -> None:
    report = lint_file(DATA / "cipher-cbc.conf")
    assert not report.has_errors
    [note] = list_findings(report, "cipher_name")
    assert "3.2.0" in note["text"]
    assert load_conf(DATA / "cipher-cbc.conf").encrypted


@pytest.mark.parametrize("bits", [128, 192, 256])
def test_cbc_cipher_alone_does_not_encrypt(bits: int) -> None:
    text = make_conf_text([1], f"secauth: off;crypto_cipher: aes-{bits}-cbc;crypto_hash: sha256")
    assert not parse(text, "c").encrypted


def test_byte_a0_is_whitespace_but_its_utf_8_form_is_not(tmp_path: Path) -> None:
    text = (DATA / "token-24000.conf").read_text()
    path = tmp_path / "corosync.conf"
    padded = text.replace(" ", "\N{NO-BREAK SPACE}").replace("\n", "\N{NO-BREAK SPACE}\n")
    path.write_bytes(padded.encode("latin-1"))
    (tmp_path / "run.toml").write_text('cluster = { conf = "corosync.conf" }')
    conf = load_conf(path)
    assert not lint_file(path).has_errors
    assert dump(conf) == dump(parse(text, "c")) == dump(load_scenario(tmp_path / "run.toml")[1])
    assert ["3.1.8" in warning.message for warning in conf.warnings] == [True]

    path.write_bytes(padded.encode())
    assert lint_file(path).has_errors


def test_timeouts_that_can_fence_healthy_nodes_are_a_danger() -> None:
    first, *_ = lint_file(DATA / "token-24000.conf").findings
    assert (first["kind"], first["weight"]) == ("watchdog", "danger")


@pytest.mark.parametrize(
    ("sum_ms", "severity"),
    [(30_000, None), (30_001, "note"), (40_000, "note"), (40_001, "warning"), (45_000, "warning"), (45_001, "danger")],
)
def test_limits_of_the_proxmox_manual(sum_ms: int, severity: str | None) -> None:
    conf = parse(make_conf_text([1, 1], f"token: 5000;consensus: {sum_ms - 5000}"), "c")
    found = [warning.severity for warning in lint_conf(conf) if warning.topic == "watchdog"]
    assert found == ([severity] if severity else [])


def test_large_cluster_gets_the_lower_coefficient_as_its_fix() -> None:
    conf = parse(make_conf_text([1] * 26), "c")
    [warning] = (warning for warning in lint_conf(conf) if warning.topic == "watchdog")
    assert (conf.totem.failure_detection_ms, warning.severity) == (40_920, "warning")
    assert apply_edits(conf, warning.edits).totem.failure_detection_ms == 13_200


@pytest.mark.parametrize("value", VALID + INVALID)
def test_dscp_value(value: str) -> None:
    conf = parse(make_conf_text([1], f"ip_dscp: {value}"), "c")
    assert [error.line for error in find_version_errors(conf)] == ([] if value in VALID else [5])


def test_overridden_dscp_value_is_an_error_in_the_report() -> None:
    report = build_lint_report(parse(make_conf_text([1], "ip_dscp: AF41;ip_dscp: af41"), "c"))
    assert [finding["at"] for finding in list_findings(report, "refused")] == ["line 5"]
