"""Tests of `totemviz checkup`, `totemviz.checkup`, and the saved page."""

import dataclasses
import json
import re
from html.parser import HTMLParser

import pytest

import totemviz
from tests.checkup.clusters import PAIR, get_checkup
from tests.commands import run_totemviz
from totemviz.fileio.lessons_directory import find_lessons_dir
from totemviz.jobs import run_job
from totemviz.report.renderers import render_markdown
from totemviz.session.checkup import text
from totemviz.session.checkup.checks import Check
from totemviz.session.checkup.report import build_report
from totemviz.session.storage.share_strings import SHARE_STRING_PREFIX
from totemviz.sim.scenario import generate_proxmox_conf
from totemviz.views.checkup.page import render_page_job

pytestmark = pytest.mark.slow


class Page(HTMLParser):
    def __init__(self, html):
        super().__init__()
        self.tags = []
        self.links = []
        self.text = ""
        self.feed(html)

    def handle_starttag(self, tag, attrs):
        self.tags.append(tag)
        self.links += [value for name, value in attrs if name in ("src", "href") and not value.startswith("#")]

    def handle_data(self, data):
        self.text += data.replace("\N{NO-BREAK SPACE}", " ")


@pytest.fixture(autouse=True)
def use_one_cpu(monkeypatch):
    monkeypatch.setattr("totemviz.session.runs.trials.count_cpus", lambda: 1)


def test_shell_and_python_give_the_same_results_and_page(tmp_path):
    result = totemviz.checkup(nodes=1, disks="hdd-2.5")
    result.save(tmp_path / "python.html")
    shell = run_totemviz("checkup", "--nodes", 1, "--disk", "hdd-2.5", "--json", "--html", "shell.html", cwd=tmp_path)
    fields = json.loads(shell.stdout)
    assert (shell.returncode, fields["is_complete"], fields["summary"]) == (0, True, result.summary)
    assert [(row["result"], row["command"]) for row in fields["situations"]] == [
        (row.result, row.command) for row in result.situations
    ]
    assert [remedy["name"] for remedy in fields["remedies"]] == ["disk"]
    assert (tmp_path / "shell.html").read_bytes() == (tmp_path / "python.html").read_bytes()


def test_page_has_the_cluster_the_remedies_the_rows_and_a_timeline():
    checkup = get_checkup(PAIR)
    page = Page(run_job(render_page_job(checkup)))
    changes = [text.describe_change(checkup, remedy.change) for remedy in checkup.rank_remedies()]
    rows = [f"{row.situation.title}{text.describe_story(row)}" for row in checkup.rank_rows()]
    places = [page.text.index(part) for part in ("HDD, ext4", *changes, *rows, "Not modeled")]
    assert places == sorted(places)
    assert page.tags.count("svg") == 1
    assert all(link.startswith("https://pve.proxmox.com/") for link in page.links)


@pytest.mark.parametrize(
    ("name_line", "shown"), [("name: <img>&amp;", "<img>&amp;"), ("", "node1"), ("name: oak.example.org", "oak")]
)
def test_outputs_have_no_address_or_key_and_keep_names_as_text(tmp_path, name_line, shown):
    conf = generate_proxmox_conf(1).replace("name: pve1", name_line).replace("name: totemviz", "name: <i>lab")
    (tmp_path / "corosync.conf").write_text(conf)
    result = totemviz.checkup(conf=tmp_path / "corosync.conf")
    result.save(tmp_path / "page.html")
    html = (tmp_path / "page.html").read_text(encoding="utf-8")
    markdown = "\n".join(render_markdown(build_report(result._state)))
    page = Page(html)
    assert f"{shown} loses power" in page.text
    assert "<i>lab" in page.text
    assert not {"img", "i", "script"} & set(page.tags)
    assert not re.search(r"10\.77|example\.org", html + markdown + repr(result.situations))
    assert SHARE_STRING_PREFIX not in repr([row.command for row in result.situations])
    assert not re.search(r"(?<!\\)<img", markdown)


def test_faults_of_a_saved_run_are_left_out(tmp_path):
    totemviz.simulate(nodes=1, disks="sata-ssd", faults=["power_loss node=1 at=5s"]).save(tmp_path / "run.toml")
    output = run_totemviz("checkup", tmp_path / "run.toml").stdout
    assert "SATA SSD" in output
    assert "A backup saturates a disk: /etc/pve hung on pve1" in output  # The node still has power.
    assert "totemviz run" not in output  # It would also simulate the power loss.


def test_run_that_is_too_long_leaves_the_other_rows_and_the_page(tmp_path, monkeypatch):
    create_trial = Check.create_trial

    def limit_backup(check, repetition):
        trial = create_trial(check, repetition)
        return dataclasses.replace(trial, max_events=100) if check.situation.name == "backup" else trial

    monkeypatch.setattr(Check, "create_trial", limit_backup)
    result = run_totemviz("checkup", "--nodes", 1, "--json", "--html", "page.html", cwd=tmp_path)
    fields = json.loads(result.stdout)
    assert (result.returncode, fields["is_complete"], len(fields["warnings"])) == (2, False, 1)
    assert {row["name"] for row in fields["situations"]} == {"power-loss", "hung-disk", "reboot"}
    assert fields["warnings"][0] in (tmp_path / "page.html").read_text(encoding="utf-8")


def test_interrupt_prints_the_finished_rows_and_writes_no_page(tmp_path, monkeypatch):
    add_run = Check.add_run

    def interrupt_second_run(check, run):
        if check.situation.name != "backup":
            raise KeyboardInterrupt
        add_run(check, run)

    monkeypatch.setattr(Check, "add_run", interrupt_second_run)
    result = run_totemviz("checkup", "--nodes", 1, "--json", "--html", "page.html", cwd=tmp_path)
    fields = json.loads(result.stdout)
    assert (result.returncode, fields["is_complete"]) == (130, False)
    assert [row["name"] for row in fields["situations"]] == ["backup"]
    assert fields["warnings"]
    assert not (tmp_path / "page.html").exists()


@pytest.mark.parametrize(
    "arguments",
    [
        ("--html", "old.html"),
        ("--conf", "a.conf", "--html", "a.conf", "--force"),
        ("a.conf",),
        ("--html", "missing/page.html"),
        ("--nodes", 0),
        ("--disk", "9=nvme"),
    ],
)
def test_bad_input_is_refused_before_any_run(tmp_path, monkeypatch, arguments):
    (tmp_path / "old.html").write_text("old")
    (tmp_path / "a.conf").write_text(generate_proxmox_conf(1))
    monkeypatch.setattr(Check, "create_trial", None)
    result = run_totemviz("checkup", *arguments, cwd=tmp_path)
    assert (result.returncode, result.stdout, len(result.stderr.splitlines())) == (2, "", 1)
    assert (tmp_path / "old.html").read_text() == "old"
    assert "TOML" not in result.stderr


def test_dial_takes_the_options_of_run_or_a_saved_cluster(tmp_path, monkeypatch):
    experiments = []
    monkeypatch.setattr("totemviz.cli.dial_results.print_dial_results", lambda each, **_: experiments.append(each))
    totemviz.simulate(nodes=2, disks={1: "usb-stick"}, seed=5, faults=["power_loss node=1"]).save(tmp_path / "run.toml")
    run_totemviz("dial", "fsync-stall", "--nodes", 2, "--disk", "1=usb-stick", "--seed", 5, "--headless")
    run_totemviz("dial", "fsync-stall", tmp_path / "run.toml", "--headless")
    from_options, from_file = (experiment.chain.scenario for experiment in experiments)
    assert from_options == from_file
    assert (from_file.cluster.nodes, from_file.seed, from_file.get_disk_profile(1).name) == (2, 5, "usb-stick")
    assert "power_loss" not in [action.action_name for action in from_file.interventions]


def test_options_change_the_cluster_of_a_dial_instead_of_replacing_it(tmp_path, monkeypatch):
    experiments = []
    monkeypatch.setattr("totemviz.cli.dial_results.print_dial_results", lambda each, **_: experiments.append(each))
    dial = (find_lessons_dir() / "dials" / "switch-outage.toml").read_text(encoding="utf-8")
    (tmp_path / "five.toml").write_text(f"{dial}\n[scenario.cluster]\nnodes = 5\n", encoding="utf-8")
    run_totemviz("dial", tmp_path / "five.toml", "--links", 2, "--headless")
    cluster = experiments[0].chain.scenario.cluster
    assert (cluster.nodes, cluster.links) == (5, 2)
