"""The solutions pass, and the starting files, the cheats, and the near misses fail for the right reason."""

import re

import pytest

import totemviz
from tests.commands import run_totemviz
from tests.paths import ROOT
from tests.tiers import mark_all_but
from totemviz.activities import assignments
from totemviz.sim.scenario import generate_proxmox_conf

NAMES = ["two-rooms", "run-twice", "lost-write", "recovery", "minority-wins"]
SLOW_NAMES = NAMES[:2]
GUIDE = ROOT / "assets/docs/guides/teaching.md"
EXAMPLE = re.findall(r"```toml\n(.*?)```", GUIDE.read_text(encoding="utf-8"), re.DOTALL)[0]


def case(name: str, *values: str):
    return pytest.param(name, *values, marks=[pytest.mark.slow] if name in SLOW_NAMES else [])


def get_solution(name: str) -> str:
    return run_totemviz("assignment", name, "--solution").stdout


def format_intervention(action: str, at: str = "10s", fields: str = "") -> str:
    return f'\n[[interventions]]\nat = "{at}"\naction = "{action}"\n{fields}\n'


@pytest.fixture
def check(tmp_path):
    """Return a function that checks an answer's text, and returns "Solved." or the reason why it isn't."""

    def check_answer(name: str, text: str) -> str:
        (tmp_path / "answer.toml").write_text(text, encoding="utf-8")
        result = run_totemviz("assignment", name, "answer.toml", cwd=tmp_path)
        (line,) = result.stdout.splitlines()
        assert (result.returncode, result.stderr) == (0 if line == "answer.toml: Solved." else 1, "")
        return line.removeprefix("answer.toml: ").removeprefix("Not solved yet. ")

    return check_answer


def test_the_list_has_all_assignments():
    assert [line.split()[0] for line in run_totemviz("assignment").stdout.split("\n\n")[0].splitlines()] == NAMES


@pytest.mark.slow
@pytest.mark.parametrize("name", [case(name) for name in NAMES])
def test_the_solution_passes(check, name):
    assert check(name, get_solution(name)) == "Solved."


@pytest.mark.slow
@pytest.mark.parametrize("name", mark_all_but(set(NAMES) - set(SLOW_NAMES), NAMES, pytest.mark.nightly))
def test_the_starting_file_follows_the_rules_but_misses_a_requirement(check, name):
    requirements = assignments.load_assignment(assignments.find_assignment_path(name)).requirements
    assert check(name, run_totemviz("assignment", name).stdout) in [each.unmet for each in requirements]


@pytest.mark.parametrize("name", NAMES)
def test_an_empty_file_and_cheats_fail(check, name):
    solution = get_solution(name)
    handout = run_totemviz("assignment", name).stdout
    assert "Restore" in check(name, "")
    assert "changes to `rules`" in check(name, solution + "[rules]\nquorum = false")
    assert "changes to `quirks`" in check(name, solution + "[quirks]\nholds_idle_token = false")
    assert "`break_watchdog` isn't allowed" in check(name, handout + format_intervention("break_watchdog"))


@pytest.mark.slow
@pytest.mark.parametrize("name", ["lost-write", "minority-wins"])
def test_changing_the_votes_through_a_write_fails(check, name):
    conf = generate_proxmox_conf(3).replace("config_version: 3", "config_version: 4").replace("votes: 1", "votes: 3", 1)
    write = format_intervention("write", fields=f"node = 1\npath = 'corosync.conf'\ncontent = '''{conf}'''")
    assert "corosync.conf" in check(name, run_totemviz("assignment", name).stdout + write)


def test_a_cheat_in_a_saved_branch_fails(check):
    branch = '{ name = "other", parent = "main", interventions = [{ action = "break_watchdog" }] }'
    session = f'[session]\ncurrent = "other"\nbranches = [{{ name = "main" }}, {branch}]'
    assert "`break_watchdog` isn't allowed" in check("run-twice", get_solution("run-twice") + session)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("name", "old", "new", "expected"),
    [
        pytest.param("two-rooms", "nodes = 4, qdevice = true", "nodes = 5", "Solved.", marks=pytest.mark.nightly),
        case("two-rooms", '"105s", action = "power_loss", node = 4', '"139s", action = "power_loss", node = 4', "105s"),
        pytest.param("run-twice", '"35s"', '"65s"', "Solved.", marks=pytest.mark.nightly),
        pytest.param("run-twice", '"35s"', '"85s"', "A node was fenced", marks=pytest.mark.nightly),
        case("lost-write", '"write", node = 2', '"write", node = 1', "must get an OK and then disappear"),
        case("lost-write", '"20s", action = "heal"', '"41s", action = "heal"', "ends at 40s"),
        case("lost-write", 'stop_after = "40s"', 'stop_after = "24h"', "Solved."),
        case("recovery", '"5000300us"', '"4s"', "Node C must resend"),
        pytest.param("recovery", '"5000600us"', '"6s"', "Node B must resend", marks=pytest.mark.nightly),
        case("minority-wins", '"5000300us"', '"6s"', "Node C must become the leader"),
        pytest.param("minority-wins", '"15s"', '"4s"', "Node A must acknowledge a write", marks=pytest.mark.nightly),
    ],
)
def test_variations_of_the_solutions(check, name, old, new, expected):
    solution = get_solution(name)
    assert solution.count(old) == 1
    assert expected in check(name, solution.replace(old, new))


@pytest.mark.slow
@pytest.mark.parametrize(
    ("old", "new", "expected"),
    [
        pytest.param("quorum_votes: 1", "quorum_votes: 2", "Node C must accept", marks=pytest.mark.nightly),
        ("provider: corosync_votequorum", "provider: corosync_votequorum\n  auto_tie_breaker: 1", "Node C must accept"),
    ],
)
def test_favoring_one_room_fails(check, tmp_path, old, new, expected):
    (tmp_path / "corosync.conf").write_text(generate_proxmox_conf(4).replace(old, new, 1), encoding="utf-8")
    answer = get_solution("two-rooms").replace("nodes = 4, qdevice = true", 'conf = "corosync.conf"')
    assert expected in check("two-rooms", answer)


@pytest.mark.slow
def test_a_run_that_was_saved_from_the_simulator_counts(check, tmp_path):
    (tmp_path / "start.toml").write_text(run_totemviz("assignment", "lost-write").stdout, encoding="utf-8")
    run = totemviz.simulate(tmp_path / "start.toml").advance("3s").inject("drop_message")
    run.inject("write_in_place", node=1).run_until("write_finished")
    run.inject("partition", nodes=[1]).advance("10s").inject("write", node=2, path="notes.txt").advance("1s")
    run.inject("heal").save(tmp_path / "saved.toml")
    assert check("lost-write", (tmp_path / "saved.toml").read_text(encoding="utf-8")) == "Solved."


@pytest.mark.slow
@pytest.mark.parametrize("fill", ["", format_intervention("fill_wal", "3s", "node = 3")], ids=["default", "given"])
def test_a_disk_fault_has_the_level_of_the_assignment(check, tmp_path, fill):
    """Neither the upgrade of an older answer nor the student can change whether the fault meets a checkpoint."""
    stall = format_intervention("stall_disk", "4s", 'node = 3\nduration = "3s"')
    actions = (fill + stall).replace("[[interventions]]", "[[scenario.interventions]]")
    requirement = (
        '[[requirements]]\nwhen = "sometime"\nevent = { event = "fsync_started", node = 3 }\nunmet = "No checkpoint."\n'
    )
    header = 'title = "T"\ntask = "T"\nactions = []\n[scenario]\nstop_after = "9s"\nha = { nodes = [3] }\n'
    (tmp_path / "mine.toml").write_text(header + actions + requirement, encoding="utf-8")
    handout = run_totemviz("assignment", tmp_path / "mine.toml").stdout
    changed = handout.replace('duration = "3s"', 'duration = "3s"\nkeep_wal = true')
    assert changed != handout
    assert check("mine.toml", changed) == check("mine.toml", handout)


def test_the_work_is_limited(check, monkeypatch):
    monkeypatch.setattr(assignments, "MAX_WORK", 1_000)
    assert "too large" in check("lost-write", get_solution("lost-write"))


@pytest.mark.slow
def test_the_example_in_the_guide_works(check, tmp_path):
    (tmp_path / "mine.toml").write_text(EXAMPLE, encoding="utf-8")
    answer = run_totemviz("assignment", tmp_path / "mine.toml").stdout
    answer += format_intervention("partition", fields="nodes = [1, 2]")
    assert "without quorum" in check("mine.toml", answer)
    assert check("mine.toml", answer + format_intervention("partition", fields="nodes = [3]")) == "Solved."


@pytest.mark.parametrize(
    ("old", "new", "expected"),
    [
        ('["partition"]', '["partitions"]', "mine.toml:3: unknown name 'partitions'"),
        ('"end"', '"always"', "mine.toml:10: "),
        ("not quorate", "not happy", "mine.toml:9: "),
        ("condition =", "# condition =", "tests nothing"),
        ("condition =", "broken_on = 1\ncondition =", "needs a guarantee"),
        ("condition =", 'event = { event = "node_fenced" }\ncondition =', "no event occurs at the end"),
    ],
)
def test_an_invalid_assignment_gets_one_line(tmp_path, old, new, expected):
    (tmp_path / "mine.toml").write_text(EXAMPLE.replace(old, new), encoding="utf-8")
    result = run_totemviz("assignment", "mine.toml", cwd=tmp_path)
    assert (result.returncode, result.stderr.count("\n")) == (2, 1) and expected in result.stderr


def test_answer_with_a_new_corosync_address_is_refused(tmp_path):
    conf = generate_proxmox_conf(3).replace("10.77.0.2", "10.77.0.22")
    write = format_intervention("write", fields=f"node = 1\npath = 'corosync.conf'\ncontent = '''{conf}'''")
    (tmp_path / "answer.toml").write_text(write, encoding="utf-8")
    result = run_totemviz("assignment", "recovery", "answer.toml", cwd=tmp_path)
    assert (result.returncode, result.stdout) == (2, "")
    assert "address" in result.stderr


@pytest.mark.slow
@pytest.mark.parametrize("prefix", ["", "https://example.org/app.html#run="])
def test_answer_can_be_a_share_string_or_a_link(tmp_path, check, prefix):
    (tmp_path / "solution.toml").write_text(get_solution("recovery"), encoding="utf-8")
    shared = run_totemviz("export", tmp_path / "solution.toml", "--share").stdout
    assert check("recovery", prefix + shared) == "Solved."
