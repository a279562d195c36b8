"""Paths of the bundled captures, and of the lab recordings in `shared/traces` next to the repository."""

from pathlib import Path

import pytest

DATA = Path(__file__).parent / "data"
COLDBOOT = [DATA / f"coldboot-pve{node}.pcap.gz" for node in (1, 2, 3)]
KNET = DATA / "coldboot-knet-pve2.pcap.gz"
TRACES = Path(__file__).resolve().parents[3] / "shared" / "traces"
needs_lab_recordings = pytest.mark.skipif(
    not TRACES.is_dir(), reason="needs the lab recordings, which are too large for the repository"
)


def find_unencrypted_captures(pattern: str = "*/pve*.pcap*") -> list[Path]:
    """Return the lab captures that have no authkey file in their directory."""
    return [path for path in sorted(TRACES.glob(pattern)) if not (path.parent / "authkey").exists()]
