"""`totemviz export --slides`."""

import gc
import re
from base64 import b64encode
from dataclasses import replace
from pathlib import Path

import pytest

from tests.commands import run_totemviz
from tests.examples.talk_script import Lecturer
from tests.tui.slide_reader import read_headlines, read_picture, read_saved_run
from totemviz.examples.demos import find_talk_path
from totemviz.examples.recordings import find_recording
from totemviz.session.storage.serialize import restore_session, serialize_session
from totemviz.session.talk import Look
from totemviz.sim.interventions import WriteFile
from totemviz.sim.scenario import generate_proxmox_conf
from totemviz.sim.scenario_files import dump_scenario, load_scenario, parse_scenario
from totemviz.tui.headless.recorder import record_slides
from totemviz.units import SECOND
from totemviz.views.names import Page


def export(directory: Path, *arguments: object) -> tuple[str, str]:
    """Return the slides and the messages of an export."""
    result = run_totemviz("export", *arguments, "--slides", "out.html", "--force", cwd=directory)
    assert result.returncode == 0, result.stderr
    return (directory / "out.html").read_text(encoding="utf-8"), result.stderr


def save_every_view(session, path: Path) -> None:
    """Save a talk that shows the session's current moment in each view."""
    lecturer = Lecturer()
    lecturer.session = session
    for page in Page:
        lecturer.look = Look(page.value, node=1)
        lecturer.add(replace(lecturer.list_drafts()[-1].chapter, title=page.value))
    path.write_text(dump_scenario(serialize_session(session)), encoding="utf-8")


@pytest.mark.slow
def test_the_slides_of_the_bundled_talk(tmp_path: Path):
    html, message = export(tmp_path, find_talk_path())
    talk = load_scenario(find_talk_path())[0].session.talk
    headlines = read_headlines(html)
    assert len(headlines) == sum(not step.hidden for chapter in talk.chapters for step in chapter.steps)
    assert str(html.count("<section")) in message
    assert not [text for text in headlines if re.search(r"Action:|Outcome:|skipped|\d\.\d{4}", text)]
    embedded = parse_scenario(read_saved_run(html), "").session.talk
    assert [(each.title, each.note, each.steps) for each in embedded.chapters] == [
        (each.title, each.note, each.steps) for each in talk.chapters
    ]
    assert read_picture(html, 1, "light wide") != read_picture(html, 1, "dark wide")


@pytest.mark.nightly
async def test_a_scrolling_view_can_be_freed_while_later_slides_are_drawn():
    session = restore_session(*load_scenario(find_talk_path()))
    chapter = session.talk.chapters[0]
    chapter = replace(chapter, look=Look(Page.EVENTS.value), steps=chapter.steps[:2])
    session.talk = session.talk.with_chapters([chapter])
    slides = await record_slides(session, on_progress=lambda _: gc.collect())
    assert len(read_headlines(slides.html)) == len(chapter.slide_indexes)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("arguments", "first", "last"),
    [
        pytest.param(
            ("--fault", "power_loss node=3"), "Cut the power to C", "VM 130 now runs", marks=pytest.mark.nightly
        ),
        pytest.param(
            ("--nodes", "5", "--fault", "power_loss node=3"),
            "Cut the power to C",
            "VM 130 now runs",
            marks=pytest.mark.nightly,
        ),
        (("--example", "corosync-paused"), "pve3 is paused", "out of the membership for 6.93 s"),
        (("--example", "one-write"), "pve1 receives the token", "6 messages"),
    ],
)
def test_a_run_without_chapters_and_a_recording_get_slides_up_to_the_outcome(tmp_path: Path, arguments, first, last):
    html, _ = export(tmp_path, *arguments)
    headlines = read_headlines(html)
    assert first in headlines[0]
    assert last in headlines[-1]
    assert len(set(headlines)) > 4
    assert ("totemviz replay --example" in html) == ("--example" in arguments)


@pytest.mark.slow
def test_the_slides_of_saved_events_begin_at_the_first_action(tmp_path: Path):
    run_totemviz("export", "--fault", "power_loss node=3", "--for", "30s", "--out", "events.jsonl", cwd=tmp_path)
    html, message = export(tmp_path, "events.jsonl")
    headlines = read_headlines(html)
    assert headlines[0].startswith("Cut the power to C")
    assert any("out of the membership" in headline for headline in headlines)
    assert "stop after" not in message


@pytest.mark.slow
def test_the_outcome_of_a_close_call_includes_the_second_run(tmp_path: Path):
    arguments = ("--fault", "pause node=3 process=pmxcfs duration=55s")
    html, _ = export(tmp_path, *arguments)
    assert "C can be fenced" in read_headlines(html)[-1]


@pytest.mark.nightly
def test_every_view_has_its_own_picture(tmp_path: Path):
    lecturer = Lecturer()
    lecturer.act(WriteFile(node=1, path="notes.txt", content="some text"))
    lecturer.session.advance(SECOND)
    save_every_view(lecturer.session, tmp_path / "talk.toml")
    html, _ = export(tmp_path, "talk.toml")
    pictures = [read_picture(html, number).partition("</title>")[2] for number, _ in enumerate(Page, start=1)]
    assert len(set(pictures)) == len(Page)
    assert all("<text" in picture and "Loading" not in picture for picture in pictures)


@pytest.mark.slow
def test_the_slides_have_nothing_from_the_users_own_files(tmp_path: Path):
    secret = "s3cr3t"
    write = f"write node=1 path=priv/{secret}.key content={secret} at=5s"
    arguments = ("--no-ha", "--fault", write, "--for", "6s", "--export-db", "1", "config.db")
    assert run_totemviz("export", *arguments, cwd=tmp_path).returncode == 0
    (tmp_path / "corosync.conf").write_text(generate_proxmox_conf(3).replace("10.77.0.", "192.0.2."))
    (tmp_path / "own.toml").write_text('cluster.conf = "corosync.conf"\nstart.database = "config.db"\n')
    save_every_view(restore_session(*load_scenario(tmp_path / "own.toml")), tmp_path / "talk.toml")
    database = load_scenario(tmp_path / "talk.toml")[0].start.database_compressed

    html, message = export(tmp_path, "talk.toml")
    assert len(read_headlines(html)) == len(Page)
    assert [text for text in (secret, "192.0.2.", database[:40], "base64,", "totemviz1.") if text in html] == []
    assert "Details" in message


def test_the_slides_of_an_own_capture_have_no_path_and_no_key(tmp_path: Path):
    paths = find_recording("corosync-paused").list_input_paths()
    html, _ = export(tmp_path, *paths)
    assert read_headlines(html)
    key = next(Path(path) for path in paths if Path(path).name == "authkey").read_bytes()[:12]
    assert [
        text for text in (Path(paths[-1]).name, "pve1.pcap", key.hex(), b64encode(key).decode()) if text in html
    ] == []
    assert "base64," not in html


@pytest.mark.slow
def test_a_discarding_option_is_reported(tmp_path: Path):
    lecturer = Lecturer()
    lecturer.act(WriteFile(node=1))
    save_every_view(lecturer.session, tmp_path / "talk.toml")
    _, message = export(tmp_path, "talk.toml", "--seed", "2")
    assert "chapters" in message


@pytest.mark.parametrize("arguments", [("--for", "5s"), ("--from", "5s"), ("--share",)])
def test_an_option_that_does_not_apply_is_refused(tmp_path: Path, arguments):
    result = run_totemviz("export", "--slides", "out.html", *arguments, cwd=tmp_path)
    assert (result.returncode, len(result.stderr.splitlines())) == (2, 1)
    assert not (tmp_path / "out.html").exists()
