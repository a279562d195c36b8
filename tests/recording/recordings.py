"""Paths of the bundled captures, and of the lab recordings in `shared/traces` next to the repository."""

import re
from pathlib import Path

import pytest

DATA = Path(__file__).parent / "data"
COLDBOOT = [DATA / f"coldboot-pve{node}.pcap.gz" for node in (1, 2, 3)]
KNET = DATA / "coldboot-knet-pve2.pcap.gz"
SHIPPED = Path(__file__).resolve().parents[2] / "lessons" / "recordings"
TRACES = Path(__file__).resolve().parents[3] / "shared" / "traces"
needs_lab_recordings = pytest.mark.skipif(
    not TRACES.is_dir(), reason="needs the lab recordings, which are too large for the repository"
)


def find_unencrypted_captures(pattern: str = "*/pve*.pcap*") -> list[Path]:
    """Return the lab captures that have no authkey file in their directory."""
    return [path for path in sorted(TRACES.glob(pattern)) if not (path.parent / "authkey").exists()]


def find_daemon_logs(recording: Path) -> list[Path]:
    """Return the logs in the directory of a recording, without those of the lab's own clients."""
    return [path for path in sorted(recording.glob("*.log*")) if re.match(r"(corosync-|pmxcfs-)?pve\d", path.name)]


def list_logged_recordings() -> list[Path]:
    """Return the directories of the real recordings that have logs. The lab's copy of a shipped one is left out."""
    logs = (path for root in (TRACES, TRACES.with_name("recordings"), SHIPPED) for path in root.rglob("*pve2*.log*"))
    return sorted({path.parent.name: path.parent for path in logs if path.stat().st_size}.values())
