"""Short definitions of cluster terms, loaded from `glossary.toml`."""

from __future__ import annotations

import tomllib
from pathlib import Path

GLOSSARY: dict[str, str] = tomllib.loads(Path(__file__).with_suffix(".toml").read_text(encoding="utf-8"))
"""The definition of each term, in the order in which a beginner meets the terms."""
