"""A line break between two digits is joined correctly, or gets a warning."""

import pytest

from tests.explain.reading import CASES, open_logs
from tests.recording.logs.pasted_reports import (
    explain_clean_log,
    explain_lines,
    get_incident,
    list_damage,
    list_timed_logs,
    read_clean_lines,
)
from tests.recording.logs.pasting import wrap_like_a_mail, wrap_like_a_terminal
from tests.tiers import mark_all_but

HEADER = "Mar 03 10:15:00 pve2 corosync[1400]:   "
RETRANSMIT = f"{HEADER}[TOTEM ] Retransmit List: "
FAILED = f"{HEADER}[TOTEM ] Failed to receive the leave message. failed: "


def read_texts(lines):
    inputs = open_logs("\n".join(lines))
    texts = [line.text for line in inputs.logs.iter_lines()]
    return texts, len(inputs.warnings)


def test_other_breaks_show_that_a_terminal_has_split_the_number():
    lines = (CASES / "log-one-message-again-and-again.txt").read_text(encoding="utf-8").splitlines()
    assert explain_lines(wrap_like_a_terminal(lines, 72))["summary"] == explain_lines(lines)["summary"]


def test_other_breaks_show_that_a_mail_has_dropped_a_space():
    late = f"{HEADER}[MAIN  ] Completed service synchronization, ready to provide service."
    texts, warning_count = read_texts([f"{FAILED}1", "2", *wrap_like_a_mail([late], len(FAILED) - 6)])
    assert (texts[0][-3:], warning_count) == ("1 2", 0)


@pytest.mark.parametrize("pieces", [(f"{RETRANSMIT}6", "7"), (f"{FAILED}1", "2")])
def test_break_that_nothing_decides_is_counted(pieces):
    assert list_damage(explain_lines([*pieces, *pieces])) == [(2, 1)]


@pytest.mark.parametrize(("first", "second", "seqs"), [("2c1 2c", "2", "2c1 2c2"), ("fe ff", "100", "fe ff 100")])
def test_entries_of_a_retransmit_list_are_close_together(first, second, seqs):
    assert read_texts([RETRANSMIT + first, second]) == ([f"Retransmit List: {seqs}"], 0)


@pytest.mark.parametrize(
    "pieces",
    [
        (f"{HEADER}[TOTEM ] Token has not been received in 23", "43 ms"),
        (f"{HEADER}[TOTEM ] A new membership (1.d) was formed. Members left:", "3"),
        ("Mar 03 10:15:00 pve2 pmxcfs[812]: [dcdb] notice: members: 1/790, 2/8", "12"),
        ("Mar 03 10:15:00 pve2 kernel: I/O error, dev sda, sector 51", "20 op 0x1:(WRITE)"),
    ],
)
def test_break_that_cannot_matter_is_not_counted(pieces):
    assert read_texts(pieces)[1] == 0


def test_uptime_can_begin_a_continuation():
    lines = read_clean_lines(CASES / "log-made-memory-behind-a-quorum-line.txt")
    assert get_incident(explain_lines(wrap_like_a_mail(lines, 58))) == get_incident(explain_lines(lines))


@pytest.mark.slow
@pytest.mark.parametrize("width", mark_all_but({72}, range(60, 133), pytest.mark.nightly))
@pytest.mark.parametrize("wrap", [wrap_like_a_terminal, wrap_like_a_mail])
def test_no_summary_changes_silently(wrap, width):
    for path in list_timed_logs():
        clean = explain_clean_log(path)
        report = explain_lines(wrap(read_clean_lines(path), width))
        assert get_incident(report) == get_incident(clean) or list_damage(report) != list_damage(clean), path.name
