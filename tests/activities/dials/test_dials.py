"""Tests of the format of dials, of their results, and of `totemviz dial`."""

import json
import multiprocessing
import os
import shutil
import textwrap
import time
from contextlib import closing
from pathlib import Path

import apsw
import pytest
from msgspec.json import encode as json_encode
from msgspec.structs import replace

import totemviz
from tests.commands import run_totemviz
from tests.paths import ROOT
from tests.sim.first_runs import finish_first_run
from totemviz import version
from totemviz.activities.catalog import find_lesson
from totemviz.activities.dials import cache
from totemviz.activities.dials import chain as chain_module
from totemviz.activities.dials.cache import RunCache, encode_run
from totemviz.activities.dials.chain import Chain
from totemviz.activities.dials.dial import DialError, find_dial, list_dial_names
from totemviz.activities.dials.disks import Verdict, judge_disk
from totemviz.activities.dials.dominoes import Domino
from totemviz.activities.dials.experiment import DialExperiment
from totemviz.activities.dials.text import choose_note, describe_result, describe_worst_fall, format_margin
from totemviz.events.status import State
from totemviz.filetypes.detection import FileType
from totemviz.protocols.corosync.conf import parse
from totemviz.recording.input_files import InputOpener
from totemviz.session.runs import background
from totemviz.session.runs.trials import run_trial
from totemviz.session.storage.share_strings import encode_share_string
from totemviz.sim.scenario import Scenario, build_cluster_conf, embed_conf, generate_proxmox_conf, make_default_scenario
from totemviz.units import SECOND

GUIDE = (ROOT / "assets/docs/guides/write-a-dial.md").read_text(encoding="utf-8")
EXAMPLE = textwrap.dedent(GUIDE.split("```toml\n")[1].split("```")[0])


@pytest.fixture
def example(tmp_path: Path) -> Path:
    path = tmp_path / "pause.toml"
    path.write_text(EXAMPLE, encoding="utf-8")
    return path


def complete_chain(experiment: DialExperiment, value: object, chain_index: int = 0) -> Chain:
    experiment.select(experiment.dial.file.values.index(value))
    chain = experiment.chains[chain_index]
    while not (chain.is_complete or chain.error):
        chain.advance()
    return chain


def open_bundled(name: str) -> DialExperiment:
    """Return an experiment with the stored results, which `test_bundled_results_equal_new_simulations` checks."""
    return DialExperiment(find_dial(name), cache=RunCache())


def parse_cluster(text: str) -> Scenario:
    conf = parse(text, "own.conf")
    return embed_conf(make_default_scenario(conf), conf)


def run_headless(*arguments: object) -> dict:
    return json.loads(run_totemviz("run", *arguments, "--headless", "--json").stdout)["outcome"]


@pytest.mark.nightly
def test_every_position_has_the_outcome_of_a_headless_run(example: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(chain_module, "EXTRA_RUNS", 1)  # These follow the two runs, and aren't compared.
    positions = json.loads(run_totemviz("dial", example, "--runs", 2, "--json").stdout)["positions"]
    runs = [position["runs"][1] for position in positions]
    assert [sum(each["fell_after_s"] is not None for each in run["dominoes"]) for run in runs] == [1, 2, 3]
    for run in runs:
        assert run["outcome"] == json.loads(json_encode(finish_first_run(totemviz.simulate(run["scenario"]))))


@pytest.mark.slow
@pytest.mark.parametrize(
    ("name", "value", "repetition"),
    [("system-disk", "usb-stick", 1), pytest.param("fsync-stall", "55s", 4, marks=pytest.mark.nightly)],
)
def test_run_with_a_filled_log_opens_as_it_was_reported(name: str, value: str, repetition: int) -> None:
    experiment = open_bundled(name)
    chain = experiment.results[experiment.dial.file.values.index(value)][-1]
    run = chain.runs[repetition]
    assert finish_first_run(totemviz.simulate(encode_share_string(chain.create_scenario(run)))) == run.outcome


@pytest.mark.slow
@pytest.mark.parametrize(("value", "chain_index"), [("45s", 0), pytest.param("55s", 1, marks=pytest.mark.nightly)])
def test_near_miss_agrees_with_a_headless_run_of_full_length(value: str, chain_index: int) -> None:
    chain = complete_chain(open_bundled("fsync-stall"), value, chain_index)
    faults = [f"stall_disk node=3 duration={value} at=12s", "write node=1 at=12s"]
    outcome = json.loads(json_encode(finish_first_run(totemviz.simulate(host_model=chain.model.value, faults=faults))))
    del chain.runs[1:]  # The later runs have other timing and other levels.
    run = chain.worst_run
    assert run.outcome.duration_s < outcome["duration_s"]
    assert run.outcome.states_s == outcome["states_s"]
    assert [domino.state for domino in run.fallen] == [state for state in chain.states if state in outcome["states_s"]]
    assert chain.next_limit.margin_ns / SECOND == pytest.approx(outcome["watchdog_margin_s"])
    assert chain.next_limit.is_close_call
    assert not any(map(str.isdigit, format_margin(chain.next_limit)))


@pytest.mark.slow
@pytest.mark.parametrize(
    ("stall_s", "state"), [(1, State.TOKEN_TIMEOUT), pytest.param(5, State.REMOVED, marks=pytest.mark.nightly)]
)
def test_margin_is_how_much_longer_the_stall_could_last(stall_s: int, state: State) -> None:
    experiment = DialExperiment(find_dial("fsync-stall"), 1, RunCache())
    limit = complete_chain(experiment, f"{stall_s}s").next_limit
    assert limit.state is state
    assert not limit.is_close_call
    for offset_s, falls in ((-0.05, 0), (0.15, 1)):
        experiment.set_own_value(f"{stall_s + limit.margin_ns / SECOND + offset_s:.3f}s")
        while not experiment.chain.runs:
            experiment.chain.advance()
        assert experiment.chain.count_falls(limit) == falls


@pytest.mark.slow
def test_result_that_depends_on_timing_is_marked() -> None:
    chain = complete_chain(open_bundled("fsync-stall"), "1s", 1)
    assert [state for state in chain.states if chain.depends_on_timing(Domino(state))] == [State.PMXCFS_BLOCKED]
    assert chain.worst_run.fallen[-1].state is State.PMXCFS_BLOCKED
    assert "of 3" in describe_worst_fall(chain, chain.worst_run)


def test_every_position_runs_once_before_any_is_repeated() -> None:
    experiment = DialExperiment(find_dial("fsync-stall"), 2)
    harmless_run = DialExperiment(experiment.dial, cache=RunCache()).chain.runs[0]
    order = []
    while chain := next(iter(experiment.list_waiting_chains()), None):
        order.append(chain.position.value)
        chain.runs.append(harmless_run)
    assert order[:6] == ["1s", "1s", "3s", "3s", "100ms", "100ms"]
    count = len(experiment.list_all_chains())
    assert order == 2 * order[:count] + 14 * ["100s"]


@pytest.mark.slow
def test_worst_run_has_the_most_fenced_nodes() -> None:
    experiment = open_bundled("switch-outage")
    chain = complete_chain(experiment, "50s")
    counts = [len(run.outcome.fenced) for run in chain.runs]
    assert len(set(counts)) > 1
    for _ in chain.runs:
        chain.runs.append(chain.runs.pop(0))
        assert len(chain.worst_run.outcome.fenced) == max(counts) > 1
    assert chain.count_falls(chain.worst_run.fallen[-1]) == counts.count(max(counts))
    assert choose_note(experiment).count("of 3 runs") == len(set(counts))


def test_split_brain_gets_a_domino_of_its_own() -> None:
    text = generate_proxmox_conf(2).replace("corosync_votequorum", "corosync_votequorum\n  two_node: 1")
    chain = complete_chain(DialExperiment(find_dial("switch-outage", parse_cluster(text)), 1), "10s")
    assert chain.worst_run.fallen[-1].state is State.SPLIT_BRAIN


@pytest.mark.slow
def test_run_continues_after_its_last_domino_while_nodes_are_in_danger(example: Path) -> None:
    text = EXAMPLE.replace('"pause"', '"fail_switch"').replace('"9s"', '"56s"').replace('"corosync_paused", ', "")
    example.write_text(f"{text}\n[scenario.ha]\nnodes = [3]\n", encoding="utf-8")
    chain = complete_chain(DialExperiment(find_dial(str(example)), 1), "56s")
    assert chain.worst_run.fallen[-1].state is State.FENCED


def open_cached(example: Path) -> DialExperiment:
    return DialExperiment(find_dial(str(example)), 1, RunCache())


@pytest.mark.slow
def test_cache_returns_an_equal_run_until_the_dial_or_the_code_changes(example: Path, monkeypatch) -> None:
    (fresh,) = complete_chain(open_cached(example), "1s").runs
    (cached,) = open_cached(example).chain.runs
    assert vars(cached.token_waits) == vars(fresh.token_waits)
    assert cached._replace(token_waits=None) == fresh._replace(token_waits=None)
    for old, new in (('"5s"', '"6s"'), ("measured", "article"), ("removed", "fenced")):
        other = example.with_name("other.toml")
        other.write_text(EXAMPLE.replace(old, new), encoding="utf-8")
        assert not open_cached(other).chain.runs

    monkeypatch.setattr(version, "PACKAGE_DIR", example.parent)
    monkeypatch.setattr(cache, "get_code_digest", version.get_code_digest.__wrapped__)
    for name, text in (("code.py", "a = 1"), ("code.py", "a = 2"), ("table.toml", "")):
        example.with_name(name).write_text(text, encoding="utf-8")
        chain = open_cached(example).chain
        assert not chain.runs
        chain.add_run(fresh)
        assert open_cached(example).chain.runs


@pytest.mark.slow
def test_digest_is_the_same_after_installation_and_after_a_change_to_the_screens(tmp_path: Path, monkeypatch) -> None:
    digest = version.get_code_digest()
    package = shutil.copytree(version.PACKAGE_DIR, tmp_path / "totemviz", ignore=shutil.ignore_patterns("*.pyc"))
    shutil.copytree(ROOT / "lessons" / "dials", package / "_data" / "lessons" / "dials", dirs_exist_ok=True)
    monkeypatch.setattr(version, "PACKAGE_DIR", package)
    (package / "tui" / "app.py").write_text("", encoding="utf-8")
    assert version.get_code_digest.__wrapped__() == digest
    (package / "sim" / "world.py").write_text("", encoding="utf-8")
    assert version.get_code_digest.__wrapped__() != digest


def test_every_file_of_results_belongs_to_a_dial() -> None:
    assert sorted(path.stem for path in cache.BUNDLED_DIR.iterdir()) == list_dial_names()


@pytest.mark.slow
@pytest.mark.parametrize("name", list_dial_names())
def test_bundled_results_equal_new_simulations(name: str, exhaustive: bool) -> None:
    """Repeat the last run of the middle chain. The nightly tier repeats every run."""
    advice = f"The results of the dial {name} have changed. Run `poe update dials`."
    chains = open_bundled(name).list_all_chains()
    assert all(chain.is_complete for chain in chains), advice
    middle = chains[len(chains) // 2]
    sample = [(middle, len(middle.runs) - 1)]
    every_run = [(chain, repetition) for chain in chains for repetition in range(len(chain.runs))]
    for chain, repetition in every_run if exhaustive else sample:
        is_equal = encode_run(chain.runs[repetition]) == encode_run(run_trial(chain.create_trial(repetition)))
        assert is_equal, advice
    assert not RunCache().directory.exists()


def test_bundled_results_depend_on_the_cluster_but_not_on_the_source_code(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(cache, "get_code_digest", lambda: "other")
    assert DialExperiment(find_dial("fsync-stall"), cache=RunCache()).chain.runs

    own_cluster = parse_cluster(generate_proxmox_conf(3, {"token": 9000}))
    assert not DialExperiment(find_dial("fsync-stall", own_cluster), cache=RunCache()).chain.runs


def test_cache_keeps_the_repetitions_apart(example: Path) -> None:
    complete_chain(open_cached(example), "1s")
    assert len(DialExperiment(find_dial(str(example)), 2, RunCache()).chain.runs) == 1


@pytest.mark.slow
def test_cache_survives_damage_and_stays_small(example: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    (run,) = complete_chain(open_cached(example), "1s").runs
    (path,) = RunCache().directory.iterdir()
    content = path.read_bytes()
    for damaged in (b"", content[:-9], content[:99] + bytes(9) + content[108:]):
        path.write_bytes(damaged)
        assert not open_cached(example).chain.runs

    unwritable = RunCache()
    unwritable.directory = example / "dials"
    unwritable.store("key", run)
    assert unwritable.load("key") is None

    os.utime(path, (1, 1))
    monkeypatch.setattr(cache, "MAX_CACHE_BYTES", len(content))
    RunCache().store("key", run)
    assert RunCache().load("key")
    assert not path.exists()


@pytest.mark.slow
def test_child_process_computes_the_same_runs_and_can_die(example: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(background, "MAX_PROCESSES", 1)
    monkeypatch.setattr(background, "count_cpus", lambda: 2)
    experiment = DialExperiment(find_dial(str(example)))
    (neighbor,) = experiment.results[1]
    others = set(multiprocessing.active_children())
    with closing(background.BackgroundRuns(experiment.list_waiting_chains)) as runs:
        while not runs.update():
            assert runs.is_busy
            time.sleep(0.02)
        assert neighbor.runs[0].outcome == complete_chain(open_cached(example), "3.5s").runs[0].outcome
        (child,) = set(multiprocessing.active_children()) - others
        child.kill()
        while runs.is_busy:
            runs.update()
            time.sleep(0.02)
        assert len(experiment.list_waiting_chains()) == 3


def test_run_with_too_many_events_is_abandoned(example: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(chain_module, "MAX_RUN_EVENTS", 1_000)
    open_disks = set(apsw.vfs_names())
    experiment = DialExperiment(find_dial(str(example)))
    assert complete_chain(experiment, "1s").error
    assert experiment.chain not in experiment.list_waiting_chains()
    assert set(apsw.vfs_names()) <= open_disks
    assert run_totemviz("dial", example, "--headless").returncode == 2


@pytest.mark.parametrize(
    ("old", "new", "line"),
    [
        ("summary", "subtitle", 2),
        ("s.0.duration", "s.1.duration", 4),
        ("0.duration", "0.length", 4),
        ("0.duration", "0.duration.x", 4),
        ("interventions.0.duration", "cluster.totem.tokn", 4),
        ("interventions.0.duration", "disks.third", 4),
        ("[[scenario.i", "[scenario.cluster.totem]\ntokn = 1\n[[scenario.i", 11),
        ("[[scenario.i", '[scenario.cluster]\nconf = "corosync.conf"\n[[scenario.i', 11),
        ('"9s"', "9", 5),
        ('"9s"', '"9000s"', 5),
        ('"9s"', ", ".join(f'"{number}ms"' for number in range(20)), 5),
        ("\n\n[dominoes]", "\nruns = 1000\n[dominoes]", 6),
        ('"removed"', '"\\u001b[2J"', 8),
        ("node = 3", "node = 4", 13),
    ],
)
def test_mistake_gets_one_error_with_its_line(example: Path, old: str, new: str, line: int) -> None:
    example.write_text(EXAMPLE.replace(old, new), encoding="utf-8")
    result = run_totemviz("dial", example, "--headless")
    assert result.returncode == 2
    assert f"pause.toml:{line}: " in result.stderr
    assert result.stderr.rstrip().isprintable()


def test_dial_is_recognized_by_its_content(example: Path) -> None:
    with InputOpener() as opener:
        assert opener.open_inputs([str(example)]).primary_type is FileType.DIAL


@pytest.mark.slow
@pytest.mark.parametrize("name", list_dial_names())
def test_bundled_dial_fits_a_cluster_without_its_nodes(name: str) -> None:
    text = generate_proxmox_conf(2, {"token": 9000}).replace("nodeid: ", "nodeid: 1")
    scenario = find_dial(name, parse_cluster(text)).positions[0].scenario
    assert sorted(scenario.ha.get_placement(build_cluster_conf(scenario)).values()) == [11, 12]
    assert build_cluster_conf(scenario).totem == parse(text, "own.conf").totem


@pytest.mark.slow
def test_worst_run_decides_the_verdict_on_a_disk() -> None:
    chain = complete_chain(DialExperiment(find_dial("system-disk"), 1, RunCache()), "nvme")
    assert judge_disk(chain) is Verdict.GOOD
    chain.planned_count = 3
    assert judge_disk(chain) is None
    assert not describe_result(chain)
    fast = chain.runs[0]
    for changes, verdict in (({"longest_s": 4}, Verdict.USABLE), ({"hanging": 1}, Verdict.UNFIT)):
        slow = fast._replace(outcome=replace(fast.outcome, writes=replace(fast.outcome.writes, by_ha=False, **changes)))
        chain.runs = [fast, slow, fast]
        assert judge_disk(chain) is verdict
        assert chain.worst_run is slow


@pytest.mark.nightly
def test_verdicts_agree_with_the_lesson() -> None:
    positions = json.loads(run_totemviz("dial", "system-disk", "--json").stdout)["positions"]
    verdicts = [Verdict(position["verdict"]).name for position in positions]
    assert verdicts == ["GOOD", "GOOD", "USABLE", "USABLE", "USABLE", "UNFIT", "UNFIT"]


def test_dial_with_verdicts_rejects_a_disk_without_a_write_speed(example: Path) -> None:
    text = (ROOT / "lessons/dials/system-disk.toml").read_text(encoding="utf-8")
    example.write_text(text.replace('"nvme"', '"250"'), encoding="utf-8")
    with pytest.raises(DialError, match="write speed"):
        find_dial(str(example))


def test_lesson_ends_with_the_recommendation_of_the_manual() -> None:
    guide = (ROOT / "assets/docs/guides/system-disk.md").read_text(encoding="utf-8")
    recommendation = guide.split("## Recommendation\n\n")[1].split("\n\n")[0]
    assert find_lesson("system-disk").answer.split() == recommendation.split()
