"""Paths of the bundled captures, the example recordings, and the lab recordings."""

from pathlib import Path

from tests.paths import ROOT

DATA = Path(__file__).parent / "data"
COLDBOOT = [DATA / f"coldboot-pve{node}.pcap.gz" for node in (1, 2, 3)]
KNET = DATA / "coldboot-knet-pve2.pcap.gz"
SHIPPED = ROOT / "lessons" / "recordings"
LAB = Path(__file__).parent / "lab"
