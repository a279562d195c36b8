"""One log line in every supported format."""

import tomllib
from pathlib import Path

FORMATS = tomllib.loads(Path(__file__).with_name("formats.toml").read_text(encoding="utf-8"))
