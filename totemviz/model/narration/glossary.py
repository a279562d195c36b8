"""Short definitions of cluster terms, loaded from `glossary.toml` and `packet_fields.toml`."""

import tomllib
from pathlib import Path

from totemviz.model.narration.packet_fields import FIELDS

GLOSSARY: dict[str, str] = tomllib.loads(Path(__file__).with_suffix(".toml").read_text(encoding="utf-8"))
"""The definition of each term."""
GLOSSARY |= {field.term: field.definition for table in FIELDS.values() for field in table.values() if field.term}
