"""Tests that `--anonymous` hides every private name and changes nothing else."""

from __future__ import annotations

import re
from pathlib import Path

import msgspec
import pytest

from tests.commands import run_totemviz
from tests.diagnosis.check_cases import CASES
from totemviz.corosync.conf import parse_leniently
from totemviz.diagnosis.anonymize import REVIEW_NOTICE, Anonymizer
from totemviz.diagnosis.lint.report import lint_conf
from totemviz.diagnosis.report import render_json, render_markdown, render_text
from totemviz.errors import UserError
from totemviz.export.pcapng import write_capture
from totemviz.logcatalog.matcher import TEMPLATES_BY_PROGRAM
from totemviz.recording.packets.crypto import Keyring
from totemviz.recording.packets.decrypted_export import iter_decrypted_packets
from totemviz.session.input_loading import InputOpener

PRIVATE_INPUTS = Path(__file__).with_name("private_inputs")
RECORDINGS = Path(__file__).parents[2] / "lessons" / "recordings"
PLANTED_NAMES = (
    "zzhost",
    "zzfra-hv01.zzacme.com",
    "zzjdoe@zzacme.com!zztoken",
    "/mnt/pve/zzshare/100",
    "zzmüller",
    "203.77.88.99",
    "2A01:4F8:7788:12::9",
    "00:E0:4C:77:88:12",
    "enx00e04c778812",
    "3410843747",  # The node ID that corosync derives from the IPv4 address above.
    "db7788",
)
LEAK = re.compile(r"zz|77[.:]?88|3410843747|2a01|4f8:|e04c|\b10\.0\.[01]\.|pve\d\.lab", re.IGNORECASE)


def render_all_formats(*names: Path, anonymous: bool = True) -> str:
    """Return the report on the inputs as text, Markdown, and JSON."""
    with InputOpener() as opener:
        report = opener.open_inputs(map(str, names)).build_report(anonymous=anonymous)
    return "\n".join(
        [*render_text(report), *render_markdown(report), msgspec.json.encode(render_json(report)).decode()]
    )


def make_planted_lines(name: str) -> list[str]:
    """Return one log line for each known message, with `name` in all of its fields."""
    templates = {template: program for program, table in TEMPLATES_BY_PROGRAM.items() for template in table}
    return [
        f"2026-09-09T03:24:15+02:00 zznode {program}[900]: {template.replace('{}', f' {name} ')}"
        for template, program in templates.items()
        if "{}" in template
    ]


@pytest.mark.parametrize("name", PLANTED_NAMES)
def test_planted_names_are_masked_in_every_field_of_every_message(name: str, tmp_path: Path, exhaustive: bool) -> None:
    """A report quotes only a few lines, so check the whole masked diagnosis, from which the report is built."""
    lines, log = make_planted_lines(name), tmp_path / "zzfile.log"
    log.write_text("\n".join([*lines, *(line.replace(f" {name} ", name) for line in lines if "}{" not in line)]))
    with InputOpener() as opener:
        inputs = opener.open_inputs([str(log)])
        masked = inputs.anonymize_diagnosis(Anonymizer())
    assert sum(name in entry.text for entry in inputs.diagnosis.history.logs.entries) > len(lines)
    texts = [f"{entry.node} {entry.text} {entry.values}" for entry in masked.history.logs.entries]
    assert [text for text in texts if LEAK.search(text)] == []
    # A rule rightly reports a decimal number as a count or duration, and a hexadecimal one as a sequence number.
    for line in () if name.isdecimal() else lines[:: 1 if exhaustive else 40]:
        if "Retransmit" in line and re.fullmatch("[0-9a-f]+", name):
            continue
        log.write_text(line.replace(f" {name} ", name))
        assert not LEAK.search(render_all_formats(log)), line


@pytest.mark.parametrize("path", sorted(PRIVATE_INPUTS.iterdir()), ids=lambda path: path.name)
def test_private_names_are_masked_in_all_formats(path: Path) -> None:
    assert LEAK.search(render_all_formats(path, anonymous=False))
    assert not LEAK.search(render_all_formats(path))


def test_names_in_a_capture_and_its_configuration_are_masked(tmp_path: Path) -> None:
    recording, conf = RECORDINGS / "corosync-paused", tmp_path / "zz.conf"
    conf.write_text((recording / "corosync.conf").read_text().replace("pve", "zzpve"))
    report = render_all_formats(recording / "pve1.pcap.gz", recording / "authkey", conf)
    assert "node-c" in report
    assert not re.search(r"zz|pve\d|\bname-[a-z]", report)


def test_file_names_in_a_capture_are_masked(tmp_path: Path) -> None:
    directory = RECORDINGS / "one-write"
    packets = iter_decrypted_packets([directory / "pve1.pcap.gz"], Keyring.load([directory / "authkey"]))
    write_capture(tmp_path / "capture", (packet.replace(b"qemu-server", b"zz-customer") for packet in packets))
    assert "zz-customer" in render_all_formats(tmp_path / "capture", anonymous=False)
    assert not LEAK.search(render_all_formats(tmp_path / "capture"))


def test_advice_is_not_masked_even_if_a_name_appears_in_it(tmp_path: Path) -> None:
    text = (PRIVATE_INPUTS / "corosync.conf").read_text().replace("pve1.lab", "node").replace("pve2.lab", "quorum")
    (tmp_path / "corosync.conf").write_text(text)
    plain, masked = (run_totemviz("lint", "corosync.conf", *flag, cwd=tmp_path) for flag in ((), ["--anonymous"]))
    commands = [re.findall("`[^`]*corosync[^`]*`", result.stdout) for result in (plain, masked)]
    assert commands[0] == commands[1] != []
    assert masked.stderr == f"{REVIEW_NOTICE}\n"


def test_only_words_from_the_input_are_masked() -> None:
    """Otherwise, a rule puts its own words into a value of a finding, and the report becomes unreadable."""
    for path in sorted(CASES.glob("*/journal.txt")):
        text, anonymizer = path.read_text(errors="replace").lower(), Anonymizer()
        with InputOpener() as opener:
            try:
                findings = opener.open_inputs([str(path)]).diagnosis.findings
            except UserError:
                continue
        values = [value for finding in findings for value in finding.values.values() if isinstance(value, str)]
        words = {word for value in values for word in re.findall("[a-z]+", value.lower())}
        assert [word for word in words if word not in text and anonymizer.mask(word) != word] == [], path.parent.name


def test_masked_configuration_gets_the_same_warnings() -> None:
    def check(text: str) -> object:
        try:
            conf, errors = parse_leniently(text, "corosync.conf")
        except UserError as error:
            return str(error).split(":")[1]
        warnings = [(warning.topic, warning.line) for warning in lint_conf(conf)]
        return warnings, [error.line for error in errors], len(conf.warnings)

    for path in sorted(CASES.parent.rglob("*.conf")):
        text = path.read_text(errors="replace")
        assert check(Anonymizer().mask_conf(text)) == check(text), path


def test_harmless_values_are_kept_and_addresses_keep_their_network() -> None:
    harmless = "02:14:09.250 e1000e 0000:00:1f.6 eno1: vm:100 (1.2f) 3650 ms, Permission denied /etc/pve/100.conf"
    assert Anonymizer().mask(harmless) == harmless
    masked = Anonymizer().mask("10.0.0.5 10.0.1.5 10.0.0.6:5405 127.0.0.1 [FE80::2] fe80::2")
    assert masked == "192.0.2.1 198.51.100.1 192.0.2.2:5405 127.0.0.1 [2001:db8:0::1] 2001:db8:0::1"
