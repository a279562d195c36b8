"""Paths of the bundled captures, the example recordings, and the lab recordings."""

from pathlib import Path

DATA = Path(__file__).parent / "data"
COLDBOOT = [DATA / f"coldboot-pve{node}.pcap.gz" for node in (1, 2, 3)]
KNET = DATA / "coldboot-knet-pve2.pcap.gz"
SHIPPED = Path(__file__).resolve().parents[2] / "lessons" / "recordings"
LAB = Path(__file__).parent / "lab"
