"""Reads and writes scenarios as TOML."""

import json
import re
from pathlib import Path
from typing import Any

import msgspec

from totemviz.errors import UserError
from totemviz.fileio.input_streams import InputSource, decode_text
from totemviz.fileio.strict_toml import escape_long_keys, find_line_number
from totemviz.filetypes.small_text import read_small_text
from totemviz.protocols.corosync.conf import CorosyncConf, parse
from totemviz.protocols.corosync.conf_parser import replace_invalid_bytes
from totemviz.protocols.corosync.conf_versions import require_current_version
from totemviz.protocols.pmxcfs.database import DatabaseError
from totemviz.protocols.pmxcfs.vmlist import DuplicateVmidError
from totemviz.sim.interventions import AnyIntervention
from totemviz.sim.scenario import Scenario, ScenarioError, resolve_scenario
from totemviz.sim.scenario_attachments import AttachmentError, read_attachment
from totemviz.sim.scenario_limits import (
    MAX_ATTACHED_CONF_BYTES,
    MAX_DATABASE_BYTES,
    MAX_SCENARIO_BYTES,
    parse_bounded_toml,
)
from totemviz.sim.scenario_upgrade import FORMAT_VERSION, upgrade_scenario
from totemviz.units import Duration

FILE_DEFAULTS: dict[str, Any] = {"idle_writes": True}
"""The top-level defaults in which a scenario file differs from the scenario of a lesson or an assignment."""

_DATABASE_PATTERN = re.compile(r'\ndatabase_compressed = "([A-Za-z0-9+/=]{100,}+)"')
"""Matches an embedded config.db. It bypasses the TOML libraries, which are too slow for it, and their size limit."""


def load_scenario(path: Path) -> tuple[Scenario, CorosyncConf]:
    """Load and validate a scenario and the files that it names, and return it with its corosync.conf.

    Raises:
        UserError: The scenario or one of its files is invalid.
        OSError: The scenario file can't be read.
    """
    return load_scenario_text(read_scenario_text(path), path)


def read_scenario_text(path: Path | InputSource) -> str:
    """Read a file that might embed a config.db. For the errors, see `read_small_text`."""
    return read_small_text(path, max_bytes=MAX_SCENARIO_BYTES)


def load_scenario_text(text: str, path: Path) -> tuple[Scenario, CorosyncConf]:
    """Do the work of `load_scenario` for the `text` that has been read from `path`."""
    scenario = parse_scenario(text, str(path))
    return resolve_scenario(_embed_attachments(scenario, path, text), str(path), text)


def _embed_attachments(scenario: Scenario, path: Path, text: str) -> Scenario:
    """Return the scenario with its files embedded. Raise `ScenarioError` or `ConfError` if they are bad."""
    cluster = scenario.cluster
    start = scenario.start
    key = ["cluster", "conf"]  # Error messages point to this key's line.
    try:
        if cluster.conf:
            content = decode_text(
                read_attachment(path.parent, cluster.conf, MAX_ATTACHED_CONF_BYTES), "surrogateescape"
            )
            # Parse the file now, so that an error names the file.
            require_current_version(parse(content, str(path.parent / cluster.conf)))
            cluster = msgspec.structs.replace(cluster, conf="", conf_text=replace_invalid_bytes(content))
        key = ["start", "database"]
        if name := start.database:
            from totemviz.sim.host.initial_database import compress_database  # noqa: PLC0415 - SQLite is slow to import

            database = read_attachment(path.parent, name, MAX_DATABASE_BYTES)
            has_wal = (path.parent / f"{name}-wal").exists()
            wal = read_attachment(path.parent, f"{name}-wal", MAX_DATABASE_BYTES) if has_wal else b""
            start = msgspec.structs.replace(start, database="", database_compressed=compress_database(database, wal))
    except UnicodeDecodeError:
        message = f"{cluster.conf} is damaged; save it with UTF-8 encoding"
        raise ScenarioError(f"{path}:{find_line_number(text, key)}: {message}") from None
    except AttachmentError as error:
        raise ScenarioError(f"{path}:{find_line_number(text, key)}: {error}") from None
    except (DatabaseError, DuplicateVmidError) as error:
        message = f"{start.database} isn't a config.db that totemviz can load ({error})"
        hint = "copy /var/lib/pve-cluster/config.db, and also config.db-wal if pmxcfs is running"
        raise ScenarioError(f"{path}:{find_line_number(text, key)}: {message}; {hint}") from None
    return msgspec.structs.replace(scenario, cluster=cluster, start=start)


def parse_scenario(text: str, path: str, *, is_saved: bool = False) -> Scenario:
    """Parse the TOML text of a scenario, and check its types and limits. `path` is the file name for error messages.

    Use `resolve_scenario` to check that the scenario also fits its cluster. `is_saved` is as for `upgrade_scenario`.

    Raises:
        ScenarioError: The text is invalid.
    """
    database = ""
    if match := _DATABASE_PATTERN.search(text):
        database = match[1]
        text = text[: match.start(1)] + text[match.end(1) :]

    def prepare(document: dict[str, Any]) -> dict[str, Any]:
        try:
            upgrade_scenario(document, text, path, is_saved=is_saved)
        except UserError as error:
            raise ScenarioError(str(error)) from None
        return FILE_DEFAULTS | document

    scenario = parse_bounded_toml(
        text, path, Scenario, ScenarioError, lambda _: "; to list the valid keys, run totemviz run --actions", prepare
    )
    return scenario.with_database(database) if database else scenario


def dump_scenario(scenario: Scenario, *, is_shared: bool = False) -> str:
    """Return a scenario as TOML text that parses back to an equal scenario.

    Raises:
        ScenarioError: The scenario has a session or `is_shared`, and it exceeds a limit, so that the user couldn't open
            the text.
    """
    import tomlkit  # noqa: PLC0415

    table: dict[str, Any] = {"format": FORMAT_VERSION, "idle_writes": scenario.idle_writes}
    table |= convert_to_toml_table(scenario)
    database = table.get("start", {}).pop("database_compressed", "")
    if "session" in table:  # Most runs have neither a talk nor an origin, whose tables would be empty.
        table["session"] = {key: value for key, value in table["session"].items() if value != {}}
    text = escape_long_keys(tomlkit.dumps(table))
    if is_shared or scenario.session is not None:
        _refuse_unreadable(text)
    if database:
        text = text.replace("\n[start]\n", f"\n[start]\ndatabase_compressed = {json.dumps(database)}\n", 1)
    return text


def _refuse_unreadable(text: str) -> None:
    try:
        resolve_scenario(parse_scenario(text, ""), "")
    except ScenarioError as error:
        _, _, reason = str(error).partition(": ")  # Omit the line number, because there is no file.
        raise ScenarioError(f"This run can't be saved, because it couldn't be opened again: {reason}") from None


def convert_to_toml_table(value: Scenario | AnyIntervention) -> dict[str, Any]:
    """Convert a scenario or an intervention to a dictionary that can be written as TOML."""
    tree = msgspec.to_builtins(value, enc_hook=str, builtin_types=())
    if isinstance(value, Scenario):
        tree = {"host_model": value.host_model.value} | tree
    table: dict[str, Any] = _format_durations(tree, value)
    return table


def _format_durations(tree: Any, value: Any) -> Any:
    """Replace the integers that msgspec produces for durations with strings that have a unit."""
    if isinstance(value, Duration):
        return str(value)
    if isinstance(value, msgspec.Struct):
        return {key: _format_durations(item, getattr(value, key, item)) for key, item in tree.items()}
    if isinstance(value, tuple):
        return [_format_durations(item, part) for item, part in zip(tree, value, strict=True)]
    return tree
