"""The recordings of the repository, and those of a lab where a folder ``shared/traces`` lies beside it."""

from pathlib import Path

DATA = Path(__file__).parent / "data"
COLDBOOT = [DATA / f"coldboot-pve{node}.pcap.gz" for node in (1, 2, 3)]
KNET = DATA / "coldboot-knet-pve2.pcap.gz"
TRACES = Path(__file__).resolve().parents[3] / "shared" / "traces"


def plain_captures(pattern: str = "*/pve*.pcap*") -> list[Path]:
    """Captures that can be read as they are: not those of encrypted clusters, which have their key beside them."""
    return [path for path in sorted(TRACES.glob(pattern)) if not (path.parent / "authkey").exists()]
