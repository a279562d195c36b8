"""Display text for the identifiers that appear in events, such as packet types (`labels.toml`)."""

import tomllib
from pathlib import Path

from totemviz.protocols.totem.states import GatherReason

_LABELS: dict[str, dict[str, str]] = tomllib.loads(Path(__file__).with_suffix(".toml").read_text(encoding="utf-8"))

GATHER_REASONS = {GatherReason[name].value: label for name, label in _LABELS["gather_reasons"].items()}
PACKET_LABELS = _LABELS["packets"]
DISK_FAULT_LABELS = _LABELS["disk_faults"]
PURPOSE_LABELS = _LABELS["purposes"]
