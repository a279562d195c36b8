"""Display text for the identifiers that appear in events, such as packet types (`labels.toml`)."""

import tomllib
from pathlib import Path
from typing import NamedTuple

from totemviz.protocols.totem.states import GatherReason


class PurposeLabels(NamedTuple):
    """The purpose of a multicast, as a `label` for drawings and as a `phrase` for sentences."""

    label: str
    phrase: str


_LABELS = tomllib.loads(Path(__file__).with_suffix(".toml").read_text(encoding="utf-8"))

GATHER_REASONS: dict[int, str] = {GatherReason[name].value: label for name, label in _LABELS["gather_reasons"].items()}
"""Why a node entered GATHER, by corosync's reason code."""
PACKET_LABELS: dict[str, str] = _LABELS["packets"]
DISK_FAULT_LABELS: dict[str, str] = _LABELS["disk_faults"]
PURPOSE_LABELS = {purpose: PurposeLabels(*texts) for purpose, texts in _LABELS["purposes"].items()}
