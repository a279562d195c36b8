"""Tests for parsing and validating corosync.conf, including error messages and fuzzing."""

import re
import tomllib
from pathlib import Path

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from tests.tiers import IS_NIGHTLY
from totemviz.protocols.corosync.conf import CONF_SCHEMA, ConfError, dump, parse, parse_leniently
from totemviz.protocols.totem.config import Transport
from totemviz.recording.input_files import load_conf

DATA = Path(__file__).parent / "data"
FIVE_NODE_CONF = (DATA / "proxmox-5-nodes.conf").read_text()

TWO_NODE_CONF = """\
totem {
    version: 2
    token: 3000
}
nodelist {
    node {
        nodeid: 1
        ring0_addr: a
    }
    node {
        nodeid: 2
        ring0_addr: b
    }
}
quorum {
    provider: corosync_votequorum
}
"""


def test_loads_proxmox_conf() -> None:
    conf = load_conf(DATA / "proxmox-5-nodes.conf")
    assert (conf.cluster_name, conf.config_version, conf.transport) == ("homelab", 9, Transport.KNET)
    assert [(node.nodeid, node.name, node.votes) for node in conf.nodes] == [
        (1, "atlas", 1),
        (2, "boreas", 1),
        (3, "ceto", 1),
        (5, "doris", 1),
        (7, "echo", 2),
    ]
    assert conf.node(7).addresses == ("192.0.2.17", "198.51.100.17")
    assert conf.node(7).line == 35
    assert conf.expected_votes == 6
    assert conf.totem.token_ms == 4950
    assert conf.totem.consensus_ms == 5940
    assert conf.encrypted
    assert conf.warnings == ()


def test_loads_udpu_conf() -> None:
    conf = load_conf(DATA / "lab-3-nodes-udpu.conf")
    assert conf.transport is Transport.UDPU
    assert (conf.totem.token_ms, conf.totem.hold_ms, conf.totem.net_mtu) == (3650, 685, 1410)
    assert not conf.encrypted
    assert conf.warnings == ()


def test_dump_matches_proxmox_format() -> None:
    assert dump(load_conf(DATA / "proxmox-5-nodes.conf")) == FIVE_NODE_CONF


@pytest.mark.parametrize("name", ["proxmox-5-nodes.conf", "lab-3-nodes-udpu.conf"])
def test_dump_round_trips(name: str) -> None:
    conf = load_conf(DATA / name)
    reparsed = parse(dump(conf), conf.path)
    assert dump(reparsed) == dump(conf)
    assert (reparsed.totem, reparsed.quorum, reparsed.expected_votes) == (conf.totem, conf.quorum, conf.expected_votes)
    assert {node.nodeid for node in reparsed.nodes} == {node.nodeid for node in conf.nodes}


def test_transport_defaults_to_knet_and_sections_may_repeat() -> None:
    conf = parse(TWO_NODE_CONF + "totem {\n    token_warning: 50\n    cluster_name: x\n}\n", "c")
    assert conf.transport is Transport.KNET
    assert (conf.totem.token_warning_ms, conf.cluster_name) == (1500, "x")


def test_duplicate_key_uses_last_value_and_warns() -> None:
    conf = parse(TWO_NODE_CONF.replace("token: 3000", "token: 3000\n    token: 5000"), "c")
    assert conf.totem.token_ms == 5000
    assert tuple(map(str, conf.warnings)) == ("c:4: totem.token overrides the same key on line 3",)


def test_unknown_keys_are_kept_and_listed() -> None:
    conf = parse(TWO_NODE_CONF.replace("token: 3000", "tokn: 3000") + "resources {\n    memory_used: x\n}\n", "c")
    assert tuple(map(str, conf.warnings)) == ("c:3: unknown key totem.tokn; corosync ignores it",)
    assert "tokn: 3000" in dump(conf)
    assert "memory_used: x" in dump(conf)


def test_top_level_keys_and_unknown_sections_are_ignored() -> None:
    conf = parse("token: 9\nto tem {\n}\n" + TWO_NODE_CONF, "c")
    assert tuple(map(str, conf.warnings)) == (
        "c:1: key token is outside a section, so corosync ignores it",
        "c:2: unknown section to tem; corosync ignores it",
    )
    assert conf.totem.token_ms == 3000


@pytest.mark.parametrize(
    ("key", "value", "taken_as"),
    [("secauth", "true", "off"), ("block_unlisted_ips", "off", "yes"), ("clear_node_high_bit", "1", "no")],
)
def test_unrecognized_switch_value_warns_about_fallback(key: str, value: str, taken_as: str) -> None:
    conf = parse(TWO_NODE_CONF.replace("token: 3000", f"{key}: {value}"), "c")
    (warning,) = map(str, conf.warnings)
    assert warning.startswith(f"c:3: totem.{key}: '{value}' is not ")
    assert warning.endswith(f"corosync treats it as {taken_as}")
    assert not conf.encrypted


def test_second_nodelist_overrides_nodes_by_position() -> None:
    conf = parse(TWO_NODE_CONF + "nodelist {\n    node {\n        nodeid: 7\n        quorum_votes: 3\n    }\n}\n", "c")
    assert [(node.nodeid, node.votes, node.addresses) for node in conf.nodes] == [(7, 3, ("a",)), (2, 1, ("b",))]
    assert str(conf.warnings[-1]) == "c:19: a second nodelist overrides keys of the node on line 6"
    assert parse(dump(conf), "c").nodes[0].nodeid == 7


def conf_with_links(*numbers: int, count: int = 5, name: str = "name: n{n}\n") -> str:
    """Return a corosync.conf with `count` nodes that use the links in `numbers`."""
    nodes = "".join(
        f"node {{\nnodeid: {n}\n"
        + name.replace("{n}", str(n))
        + "".join(f"ring{link}_addr: 192.0.{link}.{n}\n" for link in numbers)
        + "}\n"
        for n in range(1, count + 1)
    )
    return f"totem {{\nversion: 2\n}}\nnodelist {{\n{nodes}}}\nquorum {{\nprovider: corosync_votequorum\n}}\n"


def test_links_can_have_gaps_and_only_link_0_increases_token_timeout() -> None:
    assert parse(conf_with_links(0), "c").totem.token_ms == 4950
    gap = parse(conf_with_links(0, 2), "c")
    assert (gap.links, gap.totem.token_ms) == ((0, 2), 4950)
    assert gap.node(3).addresses == ("192.0.0.3", "192.0.2.3")
    without_link_0 = parse(conf_with_links(1, 3), "c")
    assert (without_link_0.links, without_link_0.totem.token_ms, without_link_0.totem.consensus_ms) == (
        (1, 3),
        3000,
        3600,
    )


def test_several_links_need_names() -> None:
    with pytest.raises(
        ConfError, match=r"c:5: node 1 needs a name, because it uses a link other than 0; add 'name: NAME'"
    ):
        parse(conf_with_links(0, 1, name=""), "c")
    with pytest.raises(ConfError, match=r"c:5: node 1 needs a name"):
        parse(conf_with_links(1, name=""), "c")


@pytest.mark.parametrize(
    ("address", "version", "message"),
    [
        ("2001:db8::2", "", "c:12: ring0_addr: 2001:db8::2 and 192.0.2.1 mix IPv4 and IPv6; use one family"),
        ("2001:db8::2", "ipv4", "c:13: ring0_addr: 2001:db8::2 isn't an IPv4 address; see totem.ip_version"),
        ("192.0.2.2", "ipv6", "c:9: ring0_addr: 192.0.2.1 isn't an IPv6 address; see totem.ip_version"),
    ],
)
def test_addresses_of_a_link_must_use_one_ip_version(address: str, version: str, message: str) -> None:
    text = TWO_NODE_CONF.replace("ring0_addr: a", "ring0_addr: 192.0.2.1").replace(
        "ring0_addr: b", f"ring0_addr: {address}"
    )
    if version:
        text = text.replace("token: 3000", f"token: 3000\n    ip_version: {version}")
    with pytest.raises(ConfError) as caught:
        parse(text, "c")
    assert str(caught.value) == message


def test_netmtu_sets_frame_size() -> None:
    assert parse(TWO_NODE_CONF.replace("token: 3000", "netmtu: 9000"), "c").totem.net_mtu == 8910
    with pytest.raises(ConfError, match="c:3: corosync can't use frames of 99 bytes; use 256 to 65536"):
        parse(TWO_NODE_CONF.replace("token: 3000", "netmtu: 99"), "c")


def test_udpu_generates_missing_node_id() -> None:
    text = TWO_NODE_CONF.replace("        nodeid: 2\n", "").replace("token: 3000", "transport: udpu")
    assert [node.nodeid_generated for node in parse(text, "c").nodes] == [False, True]


def test_comments_blank_lines_carriage_returns_and_no_final_newline() -> None:
    text = "# a comment: {\n\n\t  # another }\n" + TWO_NODE_CONF.rstrip("\n").replace("\n", "  \r\n")
    assert parse(text, "c").totem == parse(TWO_NODE_CONF, "c").totem


ERRORS = [
    (old, *row)
    for old, rows in tomllib.loads((DATA / "errors.toml").read_text(encoding="utf-8")).items()
    for row in rows
] + [
    ("token: 3000", "cluster_name: " + 250 * "ö", 3, "line too long; keep it to 510 bytes"),
    ("token: 3000", 260 * "x" + ": 1", 3, "is too long; keep it to 254 characters"),
]


@pytest.mark.parametrize(("old", "new", "line", "message"), ERRORS, ids=[new[:20] for _, new, _, _ in ERRORS])
def test_error_message_has_file_line_and_fix(old: str, new: str, line: int, message: str) -> None:
    assert old in TWO_NODE_CONF
    with pytest.raises(ConfError) as caught:
        parse(TWO_NODE_CONF.replace(old, new, 1), "/etc/corosync/corosync.conf")
    assert str(caught.value).startswith(f"/etc/corosync/corosync.conf:{line}: ")
    assert message in str(caught.value)
    assert caught.value.line == line
    assert "\n" not in str(caught.value)


def test_nodes_without_ids_cannot_share_an_address() -> None:
    nodes = "node {\nring0_addr: 10.0.0.1\n}\n" * 2
    with pytest.raises(ConfError, match="no nodeid, and the same address as the node on line 6"):
        parse(f"totem {{\nversion: 2\ntransport: udpu\n}}\nnodelist {{\n{nodes}}}\n", "c")


def conf_with_nodes(count: int) -> str:
    nodes = "".join(f"node {{\nnodeid: {number}\nring0_addr: h{number}\n}}\n" for number in range(1, count + 1))
    return f"totem {{\nversion: 2\n}}\nnodelist {{\n{nodes}}}\nquorum {{\nprovider: corosync_votequorum\n}}\n"


def test_at_most_384_nodes() -> None:
    assert len(parse(conf_with_nodes(384), "c").nodes) == 384
    with pytest.raises(ConfError, match=r"c:1541: more than 384 nodes"):
        parse(conf_with_nodes(385), "c")


def conf_with_quorum(*keys: str) -> str:
    return TWO_NODE_CONF.replace("provider: c", "\n    ".join([*keys, "provider: c"]), 1)


def test_two_node_implies_wait_for_all_unless_it_is_set() -> None:
    assert parse(conf_with_quorum("two_node: 1"), "c").quorum.wait_for_all
    assert not parse(conf_with_quorum("two_node: 1", "wait_for_all: 0"), "c").quorum.wait_for_all


def test_auto_tie_breaker_disables_two_node() -> None:
    conf = parse(conf_with_quorum("two_node: 1", "auto_tie_breaker: 1"), "c")
    assert (conf.quorum.two_node, conf.quorum.auto_tie_breaker) == (False, True)
    assert conf.quorum.wait_for_all  # It follows two_node before two_node is disabled.
    assert len(conf.warnings) == 1


@pytest.mark.parametrize(
    ("option", "stays_enabled", "warning_count", "error_count"),
    [("wait_for_all: 1", True, 0, 0), ("wait_for_all: 0", False, 1, 0), ("last_man_standing: 1", True, 0, 1)],
)
def test_auto_tie_breaker_needs_wait_for_all_with_an_odd_vote_count(
    option: str, stays_enabled: bool, warning_count: int, error_count: int
) -> None:
    text = conf_with_quorum("auto_tie_breaker: 1", option).replace("nodeid: 2", "nodeid: 2\nquorum_votes: 2")
    conf, errors = parse_leniently(text, "c")
    assert conf.quorum.auto_tie_breaker is stays_enabled
    assert conf.quorum.wait_for_all is stays_enabled
    assert (len(conf.warnings), len(errors)) == (warning_count, error_count)


@pytest.mark.parametrize(
    ("value", "tie_breaker", "warnings"),
    [
        ("lowest", "lowest", 0),
        ("highest", "highest", 0),
        ("2", "2", 0),
        ("2 1", "2 1", 0),
        ("2,1", "2", 1),
        ("2 0 1", "2", 1),
        ("first", "", 1),
        ("0 1", "", 1),
    ],
)
def test_auto_tie_breaker_node(value: str, tie_breaker: str, warnings: int) -> None:
    conf = parse(conf_with_quorum("auto_tie_breaker: 1", f"auto_tie_breaker_node: {value}"), "c")
    assert conf.quorum.auto_tie_breaker is bool(tie_breaker)
    assert conf.quorum.auto_tie_breaker_node == (tie_breaker or "lowest")
    assert len(conf.warnings) == warnings


def conf_with_qdevice(*keys: str, options: str = "") -> str:
    section = "\n        ".join(["device {", "model: net", *keys])
    return conf_with_quorum(f"{section}\n    }}", *filter(None, [options]))


def test_qdevice_votes_default_to_node_count_minus_one() -> None:
    conf = parse(conf_with_qdevice(), "c")
    assert (conf.quorum.device, conf.expected_votes) == (1, 3)
    explicit = parse(conf_with_qdevice("votes: 1", "timeout: 500", "sync_timeout: 600"), "c")
    # Explicit votes are added only when the QDevice is detected.
    assert (explicit.quorum.device, explicit.expected_votes) == (1, 2)
    options = explicit.quorum
    assert (options.device_timeout_ms, options.device_sync_timeout_ms) == (500, 600)
    assert parse(conf_with_qdevice().replace("model: net", "model:"), "c").quorum.device is None


@pytest.mark.parametrize(
    ("text", "message"),
    [
        (conf_with_qdevice(options="two_node: 1"), "quorum.two_node can't be combined with a QDevice"),
        (conf_with_qdevice(options="last_man_standing: 1"), "quorum.last_man_standing can't be combined"),
        (conf_with_qdevice(options="auto_tie_breaker: 1"), "quorum.auto_tie_breaker can't be combined"),
        (conf_with_qdevice(options="expected_votes: 3"), "expected_votes is set, but the QDevice's votes aren't"),
        (
            conf_with_qdevice("votes: 2", options="expected_votes: 3"),
            "the QDevice can't have 2 of the 3 expected votes; use 0 to 1",
        ),
        (
            conf_with_qdevice().replace("nodeid: 2", "nodeid: 2\n        quorum_votes: 2"),
            "not every node has exactly one vote",
        ),
    ],
)
def test_options_that_conflict_with_qdevice_are_rejected(text: str, message: str) -> None:
    with pytest.raises(ConfError, match=re.escape(message)):
        parse(text, "c")


# Fuzzing

MAX_EXAMPLES = 3000 if IS_NIGHTLY else 40
KEY_NAMES = sorted(
    {key for keys in CONF_SCHEMA.values() for key in keys} | {"totem", "nodelist", "node", "quorum", "interface"}
)
VALUES = st.one_of(
    st.sampled_from(["2", "1", "0", "yes", "no", "on", "off", "knet", "udpu", "none", "sha256", "ipv4-6", ""]),
    st.integers(-(2**70), 2**70).map(str),
    st.text(max_size=12),
)
LINES = st.one_of(
    st.tuples(st.sampled_from(KEY_NAMES), VALUES).map(lambda pair: f"{pair[0]}: {pair[1]}"),
    st.sampled_from(KEY_NAMES).map(lambda word: f"{word} {{"),
    st.sampled_from(["}", "}", "# note", "", "{", ":", "} }", "a{b:c}"]),
    st.text(max_size=20),
)


def assert_parses_or_raises_conf_error(text: str) -> None:
    try:
        conf = parse(text, "f")
    except ConfError as error:
        assert re.match(r"f:[1-9][0-9]*: .", str(error))
        assert error.line <= text.count("\n") + 1
        assert len(str(error).splitlines()) == 1
    else:
        assert conf.nodes
        assert parse(dump(conf), "f").totem == conf.totem


@pytest.mark.slow
@settings(max_examples=MAX_EXAMPLES)
@given(st.lists(LINES, max_size=30).map("\n".join))
def test_arbitrary_lines_parse_or_raise_conf_error(text: str) -> None:
    assert_parses_or_raises_conf_error(text)


@pytest.mark.slow
@settings(max_examples=MAX_EXAMPLES)
@given(st.data())
def test_damaged_file_parses_or_raises_conf_error(data: st.DataObject) -> None:
    lines = FIVE_NODE_CONF.split("\n")
    for _ in range(data.draw(st.integers(1, 4))):
        index = data.draw(st.integers(0, len(lines) - 1))
        match data.draw(st.sampled_from(["drop", "insert", "value", "copy"])):
            case "drop":
                del lines[index]
            case "insert":
                lines.insert(index, data.draw(LINES))
            case "value":
                lines[index] = f"{lines[index].partition(':')[0]}: {data.draw(VALUES)}"
            case "copy":
                lines.insert(index, lines[data.draw(st.integers(0, len(lines) - 1))])
    assert_parses_or_raises_conf_error("\n".join(lines))


def test_lenient_parsing_corrects_typos_and_reports_every_error() -> None:
    text = TWO_NODE_CONF.replace(
        "token: 3000", "token:\u00a03000\n    transport: udpu\n    crypto_cipher: aes256\n    crypto_hash: md5"
    )
    conf, errors = parse_leniently(text.replace("nodeid: 1", "nodeid: 1 # one"), "c")
    assert [error.line for error in errors] == [3, 10, 5]
    assert (conf.totem.token_ms, conf.nodes[0].nodeid) == (3000, 1)
    text = TWO_NODE_CONF.replace("        nodeid: 2\n", "").replace(
        "ring0_addr: a", "ring0_addr: a\n        ring1_addr: c"
    )
    conf, errors = parse_leniently(f"root@a:~# cat corosync.conf\n{text}", "c")
    assert [error.line for error in errors] == [1, 12, 12]
    assert [(node.nodeid, node.addresses, node.nodeid_generated) for node in conf.nodes] == [
        (1, ("a",), False),
        (2, ("b",), False),
    ]
    lines = "totem { version: 2 }\nnodelist { node { nodeid: 1 name: a ring0_addr: fd00::1 }\nnode {\nnodeid: 1\n"
    conf, errors = parse_leniently(f"{lines}ring0_addr: fd00::2 }} }}\nquorum {{ provider: corosync_votequorum }}", "c")
    assert [error.line for error in errors] == [1, 2, 5, 6, 4]
    assert [(node.nodeid, node.addresses) for node in conf.nodes] == [(1, ("fd00::1",)), (2, ("fd00::2",))]
    assert conf.has_quorum
    assert parse_leniently(TWO_NODE_CONF.replace("addr: a", "addr: 10.0.0.1/24"), "c")[0].nodes[0].addresses == (
        "10.0.0.1",
    )
    wrong = TWO_NODE_CONF.replace("corosync_votequorum", "votequorum").replace("token: 3000", "crypto_cipher: 3des")
    assert [error.line for error in parse_leniently(wrong, "c")[1]] == [3, 16]
    assert parse_leniently(wrong, "c")[0].has_quorum
    with pytest.raises(ConfError, match="c:4: no node in the nodelist"):
        parse_leniently("totem {\nversion: 2\n}\nnodelist {\n\n}", "c")


def conf_without_names(nodes: int, nodeids: int = 0, extra_keys: str = "") -> str:
    """Return a udpu corosync.conf in which only the first `nodeids` nodes have an ID.

    The other nodes have only an address and `extra_keys`.
    """
    listed = "".join(
        f"node {{\nring0_addr: 10.0.0.{number}\n{f'nodeid: {number}' if number <= nodeids else extra_keys}\n}}\n"
        for number in range(1, nodes + 1)
    )
    return f"totem {{\nversion: 2\ntransport: udpu\n}}\nnodelist {{\n{listed}}}\n"


@pytest.mark.parametrize(
    ("text", "token_ms"),  # The values were read from the cmap of corosync 3.1.7.
    [
        (conf_without_names(2), 4300),
        (conf_without_names(3), 5600),
        (conf_without_names(3, nodeids=2), 4300),
        (conf_without_names(4, nodeids=1), 6250),
        (conf_without_names(3, extra_keys="name: x"), 3650),
        (conf_without_names(3, extra_keys="quorum_votes: 1"), 3650),
    ],
)
def test_address_only_node_counts_twice_for_token_timeout(text: str, token_ms: int) -> None:
    conf = parse(text, "c")
    assert conf.totem.token_ms == token_ms
    assert not conf.has_quorum
