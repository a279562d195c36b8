"""Configuration files for the tests of `lint`."""

from pathlib import Path

from tests.paths import TESTS

DATA = TESTS / "protocols/corosync/data"


def make_conf_text(votes: list[int], totem: str = "", quorum: str = "", links: int = 2) -> str:
    """Return a corosync.conf for nodes n1, n2, and so on, with the given votes.

    `totem` and `quorum` are extra lines for those sections, separated by semicolons.
    """
    nodes = "".join(
        f"node {{\nname: n{number}\nnodeid: {number}\nquorum_votes: {count}\n"
        + "".join(f"ring{link}_addr: 10.0.{link}.{number}\n" for link in range(links))
        + "}\n"
        for number, count in enumerate(votes, 1)
    )
    totem = totem.replace(";", "\n")
    quorum = quorum.replace(";", "\n")
    head = f"totem {{\nversion: 2\nconfig_version: 1\nsecauth: on\n{totem}\n}}\n"
    return f"{head}nodelist {{\n{nodes}}}\nquorum {{\nprovider: corosync_votequorum\n{quorum}\n}}\n"


WARNING_CASES = [
    ([*map(int, votes.split())], totem, quorum, expected)
    for line in (Path(__file__).with_name("lint_cases.txt")).read_text(encoding="utf-8").splitlines()[2:]
    for votes, totem, quorum, *expected in [map(str.strip, line.split("|"))]
]
