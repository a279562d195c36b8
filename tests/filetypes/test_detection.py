"""A file keeps its type if people or tools have changed its form."""

import codecs
import json
import re

import pytest

from tests.explain.reading import EXPIRY, make_log
from tests.recording.recordings import SHIPPED
from totemviz.errors import UserError
from totemviz.filetypes.detection import FileType, detect_file_type
from totemviz.lint.report import lint_inputs
from totemviz.recording.input_files import InputOpener, load_conf

CONF = (SHIPPED / "hung-disk" / "corosync.conf").read_text(encoding="utf-8")
NODE = "node {\n  name: pve1\n  nodeid: 1\n}\n"


def add_margin(template, text=CONF):
    return "".join(f"{template.format(number)}{line}\n" for number, line in enumerate(text.splitlines(), 1))


def lint(path):
    with InputOpener() as opener:
        return lint_inputs(opener.open_inputs([str(path)]))


@pytest.mark.parametrize(
    "text",
    [
        *map(add_margin, ["{}:", "corosync.conf:", "/etc/pve/corosync.conf:{}:", "| ", "+", "# ", "&gt; ", "> > "]),
        add_margin("> ", CONF.replace(" {", "\n{")),
        f"Hello, this is my file:\n\n{add_margin('> ')}\nWhat is wrong with it?\n",
        CONF.upper(),
        CONF.replace(" ", "\N{NO-BREAK SPACE}"),
        re.sub("[{}]", "", CONF),
        NODE.replace("\n", " "),
        "interface {\n  linknumber: 0\n}\n",
        "name: pve1\nring0_addr: 192.0.2.1\n",
    ],
    ids=lambda text: ascii(text[:24]),
)
def test_damaged_configuration_is_recognized(text):
    assert detect_file_type(text.encode()) is FileType.CONF


@pytest.mark.parametrize(
    ("text", "cause"),
    [
        (CONF.replace(" {", "\n{"), "missing '{'"),
        (add_margin("{:6}\t"), "line number"),
        (add_margin("> "), "quoted"),
        (NODE, "no totem section"),
        ("", "empty"),
        (" \r\n", "empty"),
    ],
    ids=["braces", "cat -n", "quotation", "one node", "empty", "blank"],
)
def test_error_in_a_damaged_configuration_names_the_cause(text, cause, tmp_path):
    path = tmp_path / "corosync.conf"
    path.write_text(text, encoding="utf-8")
    for read in (lint, load_conf):
        with pytest.raises(UserError, match=rf"corosync\.conf:\d: .*{cause}"):
            read(path)


@pytest.mark.parametrize(
    "text",
    [
        make_log({0: "corosync[9]: [MAIN  ] parse error in config: totem { ring0_addr: missing"}),
        make_log({0: EXPIRY}) + add_margin("> "),
        add_margin("> ") + make_log({0: EXPIRY}),
        "[status] notice: node lost quorum\nclient watchdog is about to expire\nring0_addr: 192.0.2.1\n",
        'devices {\n  device {\n    vendor "x"\n  }\n}\n',
    ],
    ids=["in a message", "after a log", "before a log", "bare messages", "another program"],
)
def test_text_that_only_mentions_a_configuration_is_read_as_a_log(text):
    assert detect_file_type(text.encode()) in (FileType.LOG, FileType.TEXT)


@pytest.mark.parametrize("mark", [b"", codecs.BOM_UTF8])
@pytest.mark.parametrize("order", [sorted, reversed])
def test_order_of_the_keys_in_an_event_export_changes_nothing(order, mark, tmp_path):
    with InputOpener() as opener:
        original = opener.open_inputs([str(SHIPPED / "hung-disk" / "pve3.log")]).timeline
    events = (json.loads(line, object_pairs_hook=lambda pairs: dict(order(pairs))) for line in original.encode_jsonl())
    path = tmp_path / "events.jsonl"
    path.write_bytes(mark + "".join(f"{json.dumps(event)}\n" for event in events).encode())
    with InputOpener() as opener:
        assert list(opener.open_inputs([str(path)]).timeline) == list(original)


def test_log_without_a_byte_order_mark_is_damage_in_a_directory(tmp_path):
    (tmp_path / "pve1.log").write_text(make_log({0: EXPIRY}), encoding="utf-8")
    (tmp_path / "pve2.log").write_text(make_log({0: EXPIRY}, "pve2"), encoding="utf-16-le")
    with InputOpener() as opener:
        [warning] = opener.open_inputs([str(tmp_path)]).warnings
    assert (warning.file, warning.is_damage) == (str(tmp_path / "pve2.log"), True)


@pytest.mark.parametrize(
    ("name", "text"), [("resolv.conf", "\n"), ("vars.yml", "cluster_name: a\nexpected_votes: 3\nring0_addr: b\n")]
)
def test_configuration_of_another_program_is_skipped_in_a_directory(name, text, tmp_path):
    (tmp_path / "corosync.conf").write_text(CONF, encoding="utf-8")
    (tmp_path / name).write_text(text, encoding="utf-8")
    with InputOpener() as opener:
        inputs = opener.open_inputs([str(tmp_path)])
        assert not lint_inputs(inputs).has_errors
        assert [source.name for source in inputs.conf_texts] == [str(tmp_path / "corosync.conf")]
