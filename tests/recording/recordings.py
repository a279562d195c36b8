"""Paths of the bundled captures, the example recordings, and the lab recordings, and a way to open them."""

from collections.abc import Iterable
from itertools import combinations
from pathlib import Path

from tests.paths import ROOT
from totemviz.recording.input_files import InputOpener
from totemviz.session.session import Session
from totemviz.session.storage.input_loading import open_session

DATA = Path(__file__).parent / "data"
COLDBOOT = [DATA / f"coldboot-pve{node}.pcap.gz" for node in (1, 2, 3)]
KNET = DATA / "coldboot-knet-pve2.pcap.gz"
SHIPPED = ROOT / "lessons" / "recordings"
LAB = Path(__file__).parent / "lab"

LOST = DATA / "lost-messages"
SETTINGS = (LOST / "authkey", LOST / "corosync.conf")
CAPTURES = sorted(LOST.glob("*.pcap.gz"))
SUBSETS = [subset for count in (1, 2, 3) for subset in combinations(CAPTURES, count)]


def open_paths(paths: Iterable[Path], *, load_fully: bool = False) -> Session:
    with InputOpener() as opener:
        return open_session(opener.open_inputs(map(str, paths)), load_fully=load_fully)
