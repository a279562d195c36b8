"""Text in an unsupported encoding is refused, even if it is only a part of the file."""

import quopri

import pytest

from tests.explain.reading import EXPIRY, SAMPLE_LOGS, explain, make_log, open_logs
from tests.recording.logs import pasting
from tests.recording.logs.pasted_reports import PASTED
from totemviz.errors import UserError
from totemviz.fileio.input_streams import InputSource
from totemviz.filetypes.small_text import read_small_text
from totemviz.recording.logs.line_reader import clean_line

LOG = (PASTED / "full.log").read_text(encoding="utf-8")
LINE = make_log({0: EXPIRY})
NEXT_NUMBER = LOG.count("\n") + 1


@pytest.mark.parametrize("encoding", ["utf-16-le", "utf-16-be", "utf-32"])
def test_log_without_a_known_byte_order_mark_is_refused(encoding):
    with pytest.raises(UserError, match=r"^0\.log:1: .*UTF-16"):
        explain(LOG.encode(encoding))


@pytest.mark.parametrize(
    ("first", "second"),
    [("utf-8", "utf-16"), ("utf-8", "utf-16-le"), ("utf-8", "utf-16-be"), ("utf-16", "utf-8")],
)
def test_one_appended_line_in_another_encoding_is_refused(first, second):
    with pytest.raises(UserError, match=rf"^0\.log:{NEXT_NUMBER}: .*UTF-16"):
        explain(LOG.encode(first) + LINE.encode(second))


def test_line_number_counts_the_earlier_blocks(monkeypatch):
    monkeypatch.setattr(InputSource, "iter_text", lambda _: [LOG, LOG, LINE.encode("utf-16-le").decode()])
    with pytest.raises(UserError, match=rf":{2 * NEXT_NUMBER - 1}: "):
        explain("")


def test_configuration_without_a_byte_order_mark_is_refused():
    content = (SAMPLE_LOGS / "card-hangs.conf").read_text(encoding="utf-8").encode("utf-16-le")
    with pytest.raises(UserError, match="UTF-16"):
        read_small_text(InputSource("corosync.conf", content=content))


@pytest.mark.parametrize(
    "comment", ["═" * 80, "…" * 80, "集群中的第三个节点在昨天晚上突然重启了但是我不知道原因是什么"]
)
def test_wide_characters_are_no_other_encoding(comment):
    assert explain(f"{comment}\n{LINE}".encode("utf-16"))["outcome"]["fenced"] == ("pve1",)


@pytest.mark.parametrize("name", ["full.log", "clean.json", "utf8.export"])
def test_source_of_a_mail_is_refused(name):
    with pytest.raises(UserError, match="quoted-printable"):
        explain(quopri.encodestring((PASTED / name).read_bytes()))


@pytest.mark.parametrize(
    "text",
    [
        EXPIRY,
        "corosync[9]: [TOTEM ] Retransmit List: 6a ",
        "corosync[9]:\N{NO-BREAK SPACE}[QUORUM] Members[1]: 1",
        "zed[9]: eid=12 class=delay",
    ],
)
def test_one_line_from_the_source_of_a_mail_is_refused(text):
    encoded = quopri.encodestring(f"Dec 25 19:59:00 pve1 {text}\n".encode())
    with pytest.raises(UserError, match=rf"^0\.log:{NEXT_NUMBER}: .*quoted-printable"):
        explain(LOG.encode() + encoded + LOG.encode())


@pytest.mark.parametrize(
    "text", ["kernel: timeout=20", "kernel: code=C2", "backup[7]: started with the variable OPTIONS=", "cron[7]: a=3D"]
)
def test_equals_sign_in_a_message_is_no_encoding(text):
    assert explain(f"Dec 25 19:59:00 pve1 {text}\n{LOG}")["outcome"]["fenced"] == ("pve3",)


def test_terminal_that_breaks_after_an_equals_sign_is_no_mail():
    start = "Dec 25 19:59:00 pve1 kernel: Buffer I/O has failed on a device, error="
    lines = pasting.wrap_like_a_terminal([*LOG.splitlines(), f"{start}5"], len(start))
    assert open_logs("\n".join(lines)).logs.has_times


def test_a_log_line_keeps_its_joiners():
    text = "pvedaemon[1]: می\u200cخواهم 👩\u200d💻"
    assert clean_line(f"\u200b{text}\u202e".replace("pve", "pve\u200c")) == text
