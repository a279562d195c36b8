"""Tests that a log as people really paste it gives the result of the clean log, or a warning that names the damage."""

import json
import re
import textwrap
from random import Random

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from tests.explain.reading import CASES, CRON, EXPIRY, SAMPLE_LOGS, explain, make_log, open_logs
from tests.recording.logs import pasting
from tests.recording.logs.pasted_reports import (
    PASTED,
    explain_clean_log,
    explain_lines,
    get_incident,
    list_damage,
    list_timed_logs,
    read_clean_lines,
)
from tests.tiers import IS_NIGHTLY
from totemviz.errors import UserError
from totemviz.events.logcatalog.matcher import match_cut_line
from totemviz.events.logcatalog.rows import LogEvent
from totemviz.examples.recordings import find_recording
from totemviz.explain.report import build_explain_report
from totemviz.fileio.input_streams import InputSource
from totemviz.filetypes.detection import FileType, detect_file_type
from totemviz.recording.input_files import InputOpener
from totemviz.recording.logs import parser
from totemviz.recording.logs.lookup import split_line
from totemviz.report.renderers import render_json

REPAIRABLE = (pasting.wrap_like_a_terminal, pasting.wrap_like_a_mail, pasting.wrap_and_quote)


def explain_files(*names):
    return explain(*((PASTED / name).read_bytes() for name in names))


@pytest.mark.slow
@settings(max_examples=400 if IS_NIGHTLY else 60, derandomize=True)
@given(
    path=st.deferred(lambda: st.sampled_from(list_timed_logs())),
    change=st.sampled_from([None, *REPAIRABLE, pasting.cut_like_a_pager]),
    width=st.integers(66, 130),
    seed=st.integers(0, 1000),
    is_reordered=st.booleans(),
    is_concatenated=st.booleans(),
)
def test_incident_survives_or_the_damage_is_named(path, change, width, seed, is_reordered, is_concatenated):
    lines = read_clean_lines(path)
    clean = explain_clean_log(path)
    random = Random(seed)
    if is_reordered:
        lines = pasting.interleave_within_seconds(lines, random)
    outputs = pasting.split_into_outputs(lines, random) if is_concatenated else [lines]
    if change is not None:
        outputs = [change(output, width) for output in outputs]
    try:
        report = explain_lines(pasting.concatenate(outputs, random))
    except UserError as error:
        report = {"warnings": [str(error)], "outcome": {"summary": "", "states_s": {}}}
    if change is not pasting.cut_like_a_pager:
        assert (get_incident(report), list_damage(report)) == (get_incident(clean), list_damage(clean))
    elif get_incident(report) != get_incident(clean):
        assert list_damage(report) != list_damage(clean)


# Wrapped lines


def test_mail_with_nearly_full_lines_keeps_two_node_ids_apart():
    path = CASES / "log-six-short-outages.txt"
    lines = pasting.wrap_like_a_mail(read_clean_lines(path), 110)
    assert "3" in lines  # This is the end of "Members joined: 2 3".
    report = explain_lines(lines)
    assert (get_incident(report), list_damage(report)) == (get_incident(explain_clean_log(path)), [])


def test_terminal_that_breaks_at_two_spaces_isnt_mistaken_for_email():
    ids = " ".join(map(str, range(10, 22)))
    joined = f"Sep 09 03:00:10 pve1 corosync[8]: [TOTEM ] A new membership (1.a) was formed. Members joined: {ids}"
    started = "Sep 09 03:00:30 pve1 pve-ha-crm[1234]: service 'vm:100': state changed from 'recovery' to 'started'  "
    width = len(started)
    assert joined[width - 1 : width + 1] == "12"
    rows = [joined[:width], joined[width:], started.rstrip(), "(node = pve2)"]
    clean, wrapped = (explain_lines(lines)["outcome"] for lines in ([joined, f"{started}(node = pve2)"], rows))
    assert wrapped["letters"] == clean["letters"]


def test_terminal_rows_with_collapsed_spaces_arent_mistaken_for_email():
    path = CASES / "log-warning-on-planned-shutdown.txt"
    rows = [line[start : start + 101] for line in read_clean_lines(path) for start in range(0, len(line), 101)]
    report = explain_lines([" ".join(row.split()) for row in rows])
    assert get_incident(report) == get_incident(explain_clean_log(path))


def test_terminal_wrapping_is_undone():
    assert explain_files("wrapped80.log") == explain_files("full.log")


@pytest.mark.slow
@pytest.mark.parametrize("prefix", ["    ", "> > > > "])
@pytest.mark.parametrize(("name", "clean_name"), [("wrapped80.log", "full.log"), ("clean.json", "clean.json")])
def test_quotation_changes_nothing(prefix, name, clean_name):
    lines = (PASTED / name).read_text(encoding="utf-8").splitlines()
    assert explain_lines([prefix + line for line in lines]) == explain_files(clean_name)


def test_break_after_an_equals_sign_is_not_decoded_as_a_mail():
    text = "zio pool=rpool vdev=/dev/sda3 error=5 type=2 offset=8192 size=4096 flags=1572992"
    line = f"Mar 03 10:15:00 pve2 kernel: {text}"
    for width in (match.end() for match in re.finditer("=", line) if match.end() > len(line) / 2):
        [joined] = open_logs("\n".join(pasting.wrap_like_a_terminal([line], width))).logs.iter_lines()
        assert text.replace(" ", "").startswith(joined.text.replace(" ", "")), width


def test_mail_wrapping_is_undone():
    report = explain_files("mail.txt")
    assert report["outcome"]["fenced"] == ("pve2",)
    assert report["outcome"]["without_quorum_s"] == {"pve2": 67.0}
    assert not report["warnings"]


@pytest.mark.parametrize(("change", "width"), [(pasting.wrap_like_a_terminal, 68), (pasting.wrap_like_a_mail, 69)])
def test_break_between_two_digits_keeps_the_node_ids(change, width):
    texts = (
        "[TOTEM ] Token has not been received in 2343 ms",
        "[QUORUM] Sync members[3]: 1 12 13",
        "[MAIN  ] Completed service synchronization, ready to provide service.",
    )
    lines = change([f"Mar 03 10:15:00 pve2 corosync[1400]:   {text}" for text in texts], width)
    assert lines[2][-1].isdigit()
    assert lines[3][0].isdigit()
    _, listing, _ = open_logs("\n".join(lines)).logs.iter_lines()
    assert listing.values["ids"].split() == ["1", "12", "13"]


def test_question_after_a_line_is_no_continuation():
    text = "I/O error, dev sda, sector 5 op 0x1:(WRITE)"
    [line] = open_logs(f"Mar 03 10:15:00 pve2 kernel: {text}\nwhat does this mean?\n").logs.iter_lines()
    assert line.text == text


@pytest.mark.parametrize("quote", ["", "> ", pytest.param("    ", marks=pytest.mark.slow)])
@pytest.mark.parametrize("change", [pasting.wrap_like_a_terminal, pasting.wrap_like_a_mail])
def test_wrapped_json_is_read_at_any_width(change, quote, exhaustive):
    lines = (PASTED / "clean.json").read_text(encoding="utf-8").splitlines()
    incident = get_incident(explain_files("clean.json"))
    indented_step = 1 if exhaustive else 21
    for width in range(66, 131, indented_step if quote.isspace() else 6):
        report = explain_lines([quote + line for line in change(lines, width)])
        assert (get_incident(report), report["warnings"]) == (incident, ()), width


@pytest.mark.parametrize("indent", ["  ", "      "])
def test_hanging_indent_is_undone(indent):
    wrapper = textwrap.TextWrapper(72, subsequent_indent=indent, break_on_hyphens=False)
    lines = [piece for line in read_clean_lines(PASTED / "full.log") for piece in wrapper.wrap(line)]
    assert get_incident(explain_lines(lines)) == get_incident(explain_files("full.log"))


def test_stated_length_of_a_list_decides_where_an_id_ends():
    lines = (
        "Dec 23 02:02:05 pve-node01 corosync[2736]:   [TOTEM ] A new membership (1.d) was\n"
        "formed. Members left: 3 4 5\n"
        "Dec 23 02:02:05 pve-node01 corosync[2736]:   [QUORUM] Members[9]: 1 2 6 7 8 9 10\n"
        "11 12\n"
    )
    _, listing = open_logs(lines).logs.iter_lines()
    assert listing.values["ids"].split()[-3:] == ["10", "11", "12"]


def test_curly_quotes_change_nothing():
    text = (PASTED / "full.log").read_text(encoding="utf-8")
    assert explain(re.sub("'(.*?)'", "\u2018\\1\u2019", text)) == explain(text)


def test_dashes_from_a_word_processor_change_nothing():
    text = (PASTED / "full.log").read_text(encoding="utf-8")
    assert explain(text.replace(" - ", " \N{EN DASH} ")) == explain(text)


@pytest.mark.parametrize("template", ["{}  <-- here", "{} ← why?", "{} <<< see above", "**{}**", "{:160}│"])
def test_note_after_a_message_changes_nothing(template):
    lines = read_clean_lines(PASTED / "full.log")
    report = explain_lines([template.format(line) for line in lines])
    assert (get_incident(report), report["warnings"]) == (get_incident(explain_lines(lines)), ())


@pytest.mark.parametrize("note", ["# why?", "(not really)", "and then it rebooted"])
def test_message_with_other_text_after_it_is_counted(note):
    report = explain(make_log({0: f"pmxcfs[9]: [status] notice: node lost quorum {note}", 10: EXPIRY}))
    assert list_damage(report) == [(1, 1)]
    assert "no_quorum" not in report["outcome"]["states_s"]


@pytest.mark.parametrize(("old", "new"), [(" +", " "), (r"\[\d{3,}\]", "[xxx]"), (r"\[\d{3,}\]", "[<pid>]")])
def test_collapsed_spaces_and_redacted_process_ids_change_nothing(old, new):
    lines = read_clean_lines(PASTED / "full.log")
    report = explain_lines([re.sub(old, new, line) for line in lines])
    assert (get_incident(report), report["warnings"]) == (get_incident(explain_lines(lines)), ())


def test_redacted_host_name_is_no_arrow():
    assert len(explain(f"Dec 01 10:00:00 <<<host>>> {EXPIRY}\n")["outcome"]["fenced"]) == 1


def test_zero_bytes_before_a_line_are_no_damage():
    lines = read_clean_lines(PASTED / "full.log")
    assert explain_lines([*lines[:3], "\0" * 200 + lines[3], *lines[4:]]) == explain_lines(lines)


def test_line_with_a_damaged_time_is_counted():
    first, second, *others = read_clean_lines(PASTED / "full.log")
    assert list_damage(explain_lines([first, second[1:], *others])) == [(1, 2)]


def test_lines_that_have_run_together_are_counted():
    assert list_damage(explain(make_log({0: EXPIRY}) + " ".join(read_clean_lines(PASTED / "full.log")))) == [(1, 2)]


@pytest.mark.parametrize("path", ["syslog", "/var/log/remote/pve.example.com/corosync.log.1"])
def test_file_name_from_grep_changes_nothing(path):
    lines = read_clean_lines(PASTED / "full.log")
    assert explain_lines([f"{path}:{line}" for line in lines]) == explain_lines(lines)


def test_marker_alone_is_refused():
    with pytest.raises(UserError):
        explain("-- Boot 1f --\nsome text\n")


# Cut lines


def test_cut_line_about_a_pool_shows_a_failing_disk():
    report = explain(make_log({0: "kernel: WARNING: Pool 'rpool' has encountered an uncorrect>"}))
    assert "disk_failing" in report["outcome"]["states_s"]


def test_pager_output_keeps_the_fencing_and_counts_the_cut_lines():
    report = explain_files("pager80.log")
    cut_count = sum(line.endswith(">") for line in (PASTED / "pager80.log").read_text(encoding="utf-8").splitlines())
    assert report["outcome"]["fenced"] == ("pve3",)
    assert report["outcome"]["states_s"]["watchdog_overdue"] == {"pve3": 60.0}
    assert list_damage(report) == [(cut_count, 1)]


@pytest.mark.parametrize("width", [80, 90, 100])
def test_lines_that_are_cut_without_a_mark_are_named(width):
    report = explain_lines(pasting.cut_without_a_mark(read_clean_lines(PASTED / "full.log"), width))
    assert len(list_damage(report)) == 1
    assert report["outcome"]["fenced"] == ("pve3",)


@pytest.mark.parametrize(
    ("program", "start", "event", "values"),
    [
        ("corosync", "This node is within the non-primary comp", LogEvent.QUORUM_LOST, {}),
        ("corosync", "link: host: 3 link: 0 is d", LogEvent.LINK_DOWN, {"peer": "3", "link": "0"}),
        (
            "kernel",
            "INFO: task kworker/0:1:77 blocked for more than 122 sec",
            LogEvent.TASK_BLOCKED,
            {"task": "kworker/0:1"},
        ),
        ("corosync", "A processor failed, forming new", LogEvent.TOKEN_LOST, {}),
        ("watchdog-mux", "client (PID 5394) watchdog is about to", LogEvent.WATCHDOG_WARNED, {}),
    ],
)
def test_start_of_a_line_identifies_its_message(program, start, event, values):
    match = match_cut_line(program, start, is_known_cut=True)
    assert (match.message.event, match.values, match.lacks_values) == (event, values, False)


@pytest.mark.parametrize(
    ("program", "start"),
    [
        ("corosync", "This node is within the "),  # This might be the primary component or the other.
        ("corosync", "A new membership (1.d) was formed. Members left: 1"),  # This might be node 12.
        ("corosync", "A new membership (1.d) was formed. Mem"),
        ("corosync", "Token has not been received in 23"),
        ("pve-ha-crm", "node 'pve3': state changed from 'online'"),
        ("watchdog-mux", "client (PID 5394) watchdog "),
    ],
)
def test_ambiguous_start_of_a_line_states_nothing(program, start):
    match = match_cut_line(program, start, is_known_cut=True)
    assert match is None or match.lacks_values


@pytest.mark.parametrize(
    "text",
    [
        "pve-ha-crm[9]: crm command 'migrate vm:100 pve2' error - service 'vm:100' is locked on node 'pve2'",
        "pve-ha-crm[9]: recover service 'vm:100' later, because its storage is offline",
        "pmxcfs[9]: [main] crit: received log with an unknown version 3",
        "corosync[9]: [TOTEM ] Message received from 192.0.2.1 has no signature...  Ignoring.",
        "corosync[9]: [KNET  ] link: host: 2 link: 0 priority set to: 1",
    ],
)
def test_unknown_line_that_begins_like_a_known_one_is_whole(text):
    inputs = open_logs(make_log({0: text, 10: EXPIRY}))
    first_line, _ = inputs.logs.iter_lines()
    assert (first_line.message, inputs.warnings) == (None, [])


@pytest.mark.parametrize(
    ("ending", "damage"),
    [("about to exp", []), ("about...", []), ("about to", []), ("about…", [(1, 1)]), ("about >", [(1, 1)])],
)
def test_start_of_a_message_counts_as_cut_only_if_the_line_shows_it(ending, damage):
    report = explain(make_log({0: f"watchdog-mux[7]: client (PID 9) watchdog is {ending}", 10: CRON}))
    assert "watchdog_overdue" in report["outcome"]["states_s"]
    assert list_damage(report) == damage


@pytest.mark.parametrize("text", ["received all state", "starting data syncronisation..."])
@pytest.mark.parametrize("line_end", ["\n", ""])
def test_whole_line_that_resembles_a_longer_one_is_not_called_cut(text, line_end):
    log = make_log({0: EXPIRY, 10: f"pmxcfs[9]: [dcdb] notice: {text}"})
    assert not explain(log.rstrip() + line_end)["warnings"]


def test_line_that_ends_with_an_angle_bracket_is_whole():
    texts = ("kernel: <TASK>", "pvedaemon[5]: logout <root@pam>", "kernel: a =>", EXPIRY)
    assert not explain(make_log(dict(enumerate(texts))))["warnings"]


# Records


def test_prompt_before_json_changes_nothing():
    assert explain_files("prompt.json") == explain_files("clean.json")


def test_forum_tag_on_the_line_of_a_record_changes_nothing():
    assert explain(b"[CODE]" + (PASTED / "clean.json").read_bytes().strip() + b"[/CODE]") == explain_files("clean.json")


def test_text_can_follow_a_verbose_entry_directly():
    header = "Wed 2026-09-09 03:00:00.000000 UTC [s=ab;i=1;b=cd;m=1;t=65b0409a3ec00;x=1]"
    entry = f"{header}\n    _HOSTNAME=pve2\n    SYSLOG_IDENTIFIER=CRON\n    MESSAGE=(root) CMD (true)\n"
    assert explain(entry + make_log({0: EXPIRY}))["outcome"]["fenced"] == ("pve1",)


def test_units_are_read_without_a_host_name():
    text = (PASTED / "with-unit.log").read_text(encoding="utf-8")
    outcome = explain(text.replace(" pve3 ", " "))["outcome"]
    assert (len(outcome["fenced"]), [*outcome["without_quorum_s"].values()]) == (1, [64.0])
    assert "pmxcfs_down" in outcome["states_s"]


def test_damaged_json_record_is_counted():
    assert list_damage(explain_files("cut-record.json")) == [(1, 2)]


@pytest.mark.parametrize("first_time", ["2026-12-25T18:56:00Z", "12/25/26 6:56 PM"])
def test_row_with_an_unknown_time_is_counted_and_explained(first_time):
    header = "time,host,program,message"
    report = explain_lines(
        [
            header,
            f'{first_time},pve2,corosync,"[KNET  ] link: host: 3 link: 0 is down"',
            header,
            '12/25/26 6:57 PM,pve3,watchdog-mux,"client (PID 5394) watchdog expired - disable watchdog updates"',
        ]
    )
    assert list_damage(report) == [(2, 2) if first_time.endswith("PM") else (1, 4)]
    assert "watchdog expired" in " ".join([report["summary"], *report["log_messages"]])


def test_sentence_after_a_table_is_no_row():
    rows = ["time,host,message", f"2026-12-25T18:57:38Z,pve3,{EXPIRY}", "", "We have 3 nodes, one QDevice, and ZFS."]
    assert not explain_lines(rows)["warnings"]


def test_spaces_after_the_commas_of_a_table_change_nothing():
    rows = [
        "time,host,program,message",
        '2026-12-25T18:57:38Z,pve3,watchdog-mux,"client watchdog expired - disable watchdog updates"',
    ]
    report = explain_lines([row.replace(",", ", ") for row in rows])
    assert report["outcome"]["fenced"] == ("pve3",)


def test_json_and_text_can_share_a_paste():
    report = explain(b"$ journalctl\n".join((PASTED / name).read_bytes() for name in ("pve3.json", "pve1.log")))
    assert report["outcome"]["downtime_s"]["ct:103"] == pytest.approx(78, abs=0.1)


def test_short_binary_fields_survive_utf16():
    assert explain_files("utf16.export") == explain_files("utf8.export")


def test_binary_field_that_utf16_has_damaged_is_counted():
    entries = (PASTED / "utf16.export").read_bytes().decode("utf-16").replace("A\0\0\0\0\0\0\0", "\xc7\0\0\0\0\0\0\0")
    report = explain(entries.encode("utf-16"))
    assert list_damage(report) == [(1, 10)]
    assert "UTF-16" in report["warnings"][0]


@pytest.mark.parametrize(
    ("name", "clean_name"),
    [("by-unit.json", "by-unit.log"), ("late.json", "late.log"), ("with-unit.log", "late.log")],
)
def test_journal_formats_agree(name, clean_name):
    report = explain_files(name)
    clean = explain_files(clean_name)
    assert report["outcome"]["summary"] == clean["outcome"]["summary"]
    assert [step["text"] for step in report["outcome"]["chain"]] == [step["text"] for step in clean["outcome"]["chain"]]
    assert report["outcome"]["fenced"] == ("pve3",)
    assert report["outcome"]["without_quorum_s"] == {"pve3": 64.0}


@pytest.mark.parametrize("is_reversed", [False, True])
def test_export_has_boots(is_reversed):
    records = [json.loads(line) for line in (PASTED / "by-unit.json").read_text(encoding="utf-8").splitlines()]
    entries = [
        "".join(f"{name}={record[name]}\n" for name in sorted(record, key=lambda name: name != "__CURSOR"))
        for record in records
    ]
    report = explain("\n".join(entries[::-1] if is_reversed else entries))
    assert report["outcome"]["fenced"] == ("pve3",)


@pytest.mark.parametrize(
    "line",
    [
        "2026/09/09-03.00.01 pve1 corosync[9]: [QUORUM] Members[1]: 1",
        "2026-09-09T03:00:01+00:00 pve1 corosync[9]: [QUORUM] Mem\ufffd\ufffdrs[1]: 1",
        'ID": "5181", "MESSAGE": "client watchdog is about to expire"}',
    ],
)
def test_unreadable_lines_are_counted(line):
    assert list_damage(explain(f"{make_log({0: EXPIRY})}{line}\n{line}\n")) == [(2, 2)]


# Several outputs


def test_boot_marker_orders_only_its_own_output():
    report = explain_files("two-outputs.txt")
    assert "restarted" not in report["outcome"]["states_s"]
    assert [step["kind"] for step in report["outcome"]["chain"]] == ["pmxcfs_down", "off", "off_ended"]


@pytest.mark.parametrize("separator", ["", "root@pve1:~# journalctl -u pve-cluster\n", "and the other one:\n"])
def test_two_outputs_show_one_boot(separator):
    def make_output(program, stop, started_s):
        before = make_log({10: f"{program}[9]: {stop}"})
        return f"{before}-- Boot 1f --\n{make_log({started_s: CRON, started_s + 200: CRON})}"

    corosync = make_output("corosync", "[MAIN  ] Corosync Cluster Engine exiting normally", 108)
    pmxcfs = make_output("pmxcfs", "[main] notice: teardown filesystem", 95)
    lines = open_logs(corosync + separator + pmxcfs).logs.by_host["pve1"]
    assert [line.time_ns - lines[0].time_ns for line in lines if line.is_boot_marker] == [85 * 10**9]


def test_reversed_output_after_another_invents_no_restart():
    other = [line.replace("pve3", "pve1") for line in read_clean_lines(PASTED / "by-unit.log")[:10]] * 4
    report = explain_lines([*other, *read_clean_lines(PASTED / "by-unit.log")[::-1]])
    assert report["outcome"]["fenced"] == ("pve3",)
    assert "restarted" not in report["outcome"]["states_s"]


# Time zones


def test_unrelated_failures_are_no_evidence_of_a_zone():
    unrelated = "Dec 25 09:27:45 pve1 corosync[4886]:   [KNET  ] link: host: 2 link: 0 is down\n" * 5
    report = explain(unrelated, (PASTED / "pve3.json").read_bytes())
    assert report["outcome"]["fenced"] == ("pve3",)
    assert "link_down" not in report["outcome"]["states_s"]
    assert len(report["warnings"]) == 1
    assert not any("missing" in note or "moved" in note for note in report["notes"])


def test_failures_at_the_same_time_show_the_same_zone():
    other = "Sep 09 03:00:21 pve2 corosync[9]: [TOTEM ] A processor failed, forming new configuration.\n"
    report = explain(make_log({10: EXPIRY}), other)
    assert {"fenced", "token_timeout"} <= report["outcome"]["states_s"].keys()
    assert not report["warnings"]


def test_matching_failures_align_a_log_in_utc():
    report = explain_files("pve1.log", "pve2.log", "pve3.json")
    assert report["outcome"]["downtime_s"] == pytest.approx({"ct:103": 78, "vm:102": 78}, abs=0.1)
    assert report["began"].startswith("2026-12-25T19:57:28")
    assert report["began"].endswith("+01:00")
    assert any("+3,600 s" in note for note in report["notes"])


def test_coincidence_does_not_outweigh_the_report_of_the_ha_master():
    flap = "Dec 25 18:57:30 pve1 corosync[4886]:   [KNET  ] link: host: 2 link: 1 is down\n"
    contents = [(PASTED / name).read_bytes() for name in ("pve1.log", "pve2.log", "pve3.json")]
    report = explain(flap, *contents)
    assert report["outcome"]["fenced"] == ("pve3",)
    assert "token_timeout" not in report["outcome"]["states_s"]
    assert any("time zone" in warning for warning in report["warnings"])


def test_long_log_without_years_keeps_its_order():
    old_line = "Jan 10 03:00:00 pve1 corosync[4886]:   [KNET  ] link: host: 2 link: 0 is down\n"
    logs = open_logs(old_line.encode() + (PASTED / "pve1.log").read_bytes(), (PASTED / "pve3.json").read_bytes()).logs
    assert logs.by_host["pve1"][0].header.stamp == "Jan 10 03:00:00"


def test_missing_year_comes_from_the_other_logs():
    contents = [(PASTED / name).read_bytes() for name in ("pve1.log", "pve3.json")]
    logs = open_logs(*contents, written_s=1_900_000_000).logs
    assert abs(logs.by_host["pve1"][0].time_ns - logs.by_host["pve3"][-1].time_ns) < 15 * 10**9


@pytest.mark.parametrize(
    ("stamp", "cause"),
    [("Sep 09 04:07:00", "time zone"), ("Wed 2026-09-09 04:07:00 PST", "PST"), ("Wed 2026-09-09 04:07:00 CST", "CST")],
)
def test_logs_that_cannot_be_aligned_are_not_joined(stamp, cause):
    fenced = make_log({0: "watchdog-mux[7]: client (PID 9) watchdog is about to expire", 10: EXPIRY}, "pve3")
    report = explain(fenced, f"{stamp} pve1 corosync[9]: [TOTEM ] A processor failed, forming new configuration.\n")
    assert report["outcome"]["fenced"] == ("pve3",)
    assert "token_timeout" not in report["outcome"]["states_s"]
    [warning] = report["warnings"]
    assert warning.startswith("pve1")
    assert cause in warning


@pytest.mark.parametrize(
    ("stamp", "hours", "is_joined"),
    [
        ("2026-12-25T{}:52:19+00:00", [17, 18, 20], True),
        ("Dec 25 2026 {}:52:19", [17, 18, 20], False),
        ("Dec 25 2026 {}:52:19", [18], True),
        ("Dec 25 2026 {}:52:19", [19], False),
    ],
)
def test_log_without_a_zone_joins_a_capture_only_if_it_is_short_and_overlaps(stamp, hours, is_joined, tmp_path):
    texts = dict.fromkeys(hours, CRON) | {hours[len(hours) // 2]: "pmxcfs[9]: [status] notice: node lost quorum"}
    log = tmp_path / "pve1.log"
    log.write_text("".join(f"{stamp.format(hour)} pve1 {text}\n" for hour, text in texts.items()), encoding="utf-8")
    directory = find_recording("one-write").directory
    with InputOpener() as opener:
        inputs = opener.open_inputs(map(str, [log, directory / "pve1.pcap.gz", directory / "authkey"]))
        report = render_json(build_explain_report(inputs))
    assert ("no_quorum" in report["outcome"]["states_s"]) is is_joined
    assert any("time zone" in warning for warning in report["warnings"]) is not is_joined


def test_local_offset_applies_to_the_other_logs_of_its_host():
    journal = f"2026-09-09T03:00:00+02:00 pve1 {EXPIRY}\n"
    report = explain(journal, "Sep 09 02:59:00 pve1 pmxcfs[9]: [status] notice: node lost quorum\n")
    assert (report["outcome"]["without_quorum_s"], report["warnings"]) == ({"pve1": 71.0}, ())


# Long journals


def test_irrelevant_and_routine_lines_are_skipped_in_bulk(monkeypatch):
    split_count = 0

    def count_split(text):
        nonlocal split_count
        split_count += 1
        return split_line(text)

    monkeypatch.setattr(parser, "split_line", count_split)
    texts = (
        "systemd[1]: Started session-{0}.scope - Session {0} of User root.",
        "postfix/qmgr[{0}]: {0:X}: removed",
        "pmxcfs[1190]: [status] notice: received log",
    )
    lines = {number / 10: texts[number % 3].format(number) for number in range(30_000)}
    parsed = list(open_logs(make_log(lines | {1500.05: EXPIRY})).logs.iter_lines())
    assert split_count < 1000
    assert sum(line.count for line in parsed if line.event is LogEvent.PMXCFS_PROGRESSED) == 10_000
    assert [line.number for line in parsed if line.event is LogEvent.WATCHDOG_ABANDONED] == [30_001]


@pytest.mark.slow
def test_each_host_keeps_its_last_routine_line():
    routine = "pmxcfs[1190]: [status] notice: received log"
    lines = [make_log({second: routine}, "pve1") for second in range(3000)]
    lines += [make_log({second: routine}, "pve3") for second in range(2000)]
    lines.sort()
    last_lines = [host_lines[-1] for host_lines in open_logs("".join(lines)).logs.by_host.values()]
    assert (last_lines[0].time_ns - last_lines[1].time_ns) / 10**9 == pytest.approx(1000, abs=60)


def test_damage_is_found_at_any_block_boundary(monkeypatch):
    expected = explain_files("wrapped80.log", "cut-record.json")
    read_text = InputSource.iter_text

    def read_small_blocks(source):
        return re.findall("(?s).{1,97}", "".join(read_text(source)))

    monkeypatch.setattr(InputSource, "iter_text", read_small_blocks)
    assert explain_files("wrapped80.log", "cut-record.json") == expected


# Logs with other content


def explain_path(path):
    with InputOpener() as opener:
        return render_json(build_explain_report(opener.open_inputs([str(path)])))


def test_hole_after_a_short_first_line_is_no_binary_header(tmp_path):
    path = tmp_path / "syslog"
    path.write_bytes(b"Dec 25 18:5" + bytes(4000) + b"\n" + (PASTED / "full.log").read_bytes())
    assert explain_path(path)["outcome"]["fenced"] == ("pve3",)


def test_configuration_in_a_log_is_mentioned(tmp_path):
    path = tmp_path / "post.txt"
    path.write_bytes((SAMPLE_LOGS / "card-hangs.conf").read_bytes() + (PASTED / "full.log").read_bytes())
    assert sum(note.startswith(str(path)) and "corosync.conf" in note for note in explain_path(path)["notes"]) == 1


def test_one_log_line_in_a_configuration_is_a_stray_line():
    content = (SAMPLE_LOGS / "card-hangs.conf").read_bytes() + make_log({0: EXPIRY}).encode()
    assert detect_file_type(content) is FileType.CONF


@pytest.mark.parametrize(("day", "is_mentioned"), [("Dec 01", False), ("Dec 25", True)])
def test_only_a_recent_problem_of_a_pool_is_in_the_opening(day, is_mentioned):
    delay = f"{day} 18:50:00 pve1 zed[900]: eid=12 class=delay pool='rpool' vdev=sda3 size=4096 delay=30100ms\n"
    report = explain(delay.encode() + (PASTED / "full.log").read_bytes())
    assert ("the pool rpool" in report["summary"]) is is_mentioned
