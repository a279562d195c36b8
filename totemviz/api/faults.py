"""Faults that are given as keyword arguments or as one line of text, with the same names as in a scenario file."""

from __future__ import annotations

import shlex
from collections.abc import Collection, Mapping

import msgspec

from totemviz.api.arguments import find_nodeid
from totemviz.errors import UserError, suggest_names
from totemviz.sim.interventions import INTERVENTION_TYPES, AnyIntervention, Intervention
from totemviz.sim.interventions.base import QNETD
from totemviz.sim.strict_toml import decode_duration, parse_validation_error
from totemviz.trace.events import NodeInfo


def split_fault(text: str) -> tuple[str, dict[str, str]]:
    """Split text such as `partition nodes=3,4 at=1min` into its action and its fields.

    Raises:
        UserError: The text doesn't have this form.
    """
    try:
        action, *words = shlex.split(text) or [""]
    except ValueError:
        raise UserError("A quotation mark is missing. Add it at the end of the value.") from None
    fields = {}
    for word in words:
        name, equals, value = word.partition("=")
        if not equals:
            raise UserError(f"{word!r} has no name. Write each field as NAME=VALUE, as in: pause node=3 duration=5s")
        fields[name] = value
    return action, fields


def build_intervention(action: str, fields: Mapping[str, object], nodes: Collection[NodeInfo]) -> AnyIntervention:
    """Return the intervention that an `[[interventions]]` table with this action and these fields describes.

    Numbers and Booleans can be given as text, and nodes by ID, host name, or letter. Only the names and types are
    checked, so call the result's `validate` method too.

    Raises:
        UserError: The action, a field, or a node doesn't exist, or a field is missing or has the wrong type.
    """
    values = {name: _resolve_nodes(name, value, nodes) for name, value in fields.items()}
    if (kind := INTERVENTION_TYPES.get(action)) is None:
        hint = suggest_names(INTERVENTION_TYPES, action)
        raise UserError(f"Unknown action {action!r}; {hint}. To see all actions, run: totemviz run --actions")
    own_fields = [field for field in msgspec.structs.fields(kind) if field.name not in Intervention.__struct_fields__]
    known = [*(field.name for field in own_fields), "at"]
    if unknown := [name for name in values if name not in known]:
        raise UserError(f"{action} has no field {unknown[0]!r}; {suggest_names(known)}.")
    if missing := [field.name for field in own_fields if field.required and field.name not in values]:
        raise UserError(f"{action} needs a value for {missing[0]}. Add {missing[0]}=VALUE.")
    try:
        return msgspec.convert(values, kind, strict=False, dec_hook=decode_duration)
    except msgspec.ValidationError as error:
        message, location = parse_validation_error(str(error))
        raise UserError(f"Invalid {location[0] if location else action}: {message.removesuffix('.')}.") from None


def _resolve_nodes(field: str, value: object, nodes: Collection[NodeInfo]) -> object:
    """Replace the names and letters of nodes with their IDs. The values of other fields are returned unchanged."""
    if field == "nodes":
        listed = value if isinstance(value, list | tuple | range) else str(value).strip("[]").split(",")
        return [_resolve_nodes("node", str(item).strip(), nodes) for item in listed]
    if field not in ("node", "source", "target") or value == QNETD:
        return value
    # Validation decides whether this action accepts 0, and whether an earlier action has added the node.
    return int(str(value)) if str(value).isdecimal() and len(str(value)) < 12 else find_nodeid(value, nodes)
