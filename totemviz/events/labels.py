"""The English words for the names that appear in events, such as the types of packets (`labels.toml`)."""

import tomllib
from pathlib import Path

_LABELS: dict[str, dict[str, str]] = tomllib.loads(Path(__file__).with_suffix(".toml").read_text(encoding="utf-8"))

GATHER_REASONS = _LABELS["gather_reasons"]
PACKET_LABELS = _LABELS["packets"]
DISK_FAULT_LABELS = _LABELS["disk_faults"]
PURPOSE_LABELS = _LABELS["purposes"]
