"""The words of the field, each in a sentence or two: ``glossary.toml``."""

from __future__ import annotations

import tomllib
from pathlib import Path

GLOSSARY: dict[str, str] = tomllib.loads(Path(__file__).with_suffix(".toml").read_text(encoding="utf-8"))
"""What a newcomer meets first comes first."""
