"""The syntax of a fault in the UI, the shell, and Python: `ACTION FIELD=VALUE...`, as in `pause node=C duration=5s`.

The actions and fields are those of a scenario file. Values are quoted as in a POSIX shell.
"""

import re
import shlex
from collections.abc import Collection, Mapping

import msgspec

from totemviz.errors import UserError, suggest_names
from totemviz.events.events import NodeInfo
from totemviz.fileio.strict_toml import decode_duration, parse_validation_error
from totemviz.sim.interventions import INTERVENTION_TYPES, AnyIntervention, Intervention
from totemviz.sim.interventions.base import QNETD

_NODE_ID = re.compile(r"[0-9]{1,11}")
SINGLE_NODE_FIELDS = ("node", "source", "target")
"""The fields in which an intervention names a single node."""

_SEVERAL_NODES_ADVICE = "Give the whole action once for each node."


def split_words(text: str) -> list[str]:
    """Split text at the spaces outside quotation marks, or raise `UserError` if a quotation mark is missing."""
    try:
        return shlex.split(text)
    except ValueError:
        raise UserError("A quotation mark is missing. Add it at the end of the value.") from None


def split_node_list(text: str) -> list[str]:
    """Return the names in a list of nodes, such as `3,4`, `[3, 4]`, or `nodes C and D`."""
    words = re.findall(r"[^\s,]+", text.strip("[]"))
    return [word for word in words if word.lower() not in ("node", "nodes", "and")]


def split_fault(text: str) -> tuple[type[Intervention], dict[str, object]]:
    """Split text such as `partition nodes=3,4 at=1min` into the class of its action and the text of each field.

    Raises:
        UserError: The text doesn't have this form, repeats a field, or names an action that doesn't exist.
    """
    words = split_words(text)
    action = words.pop(0) if words else ""
    if action not in INTERVENTION_TYPES:
        hint = suggest_names(INTERVENTION_TYPES, action)
        raise UserError(f"Unknown action {action!r}; {hint}. To see all actions, run: totemviz run --actions")
    fields: dict[str, object] = {}
    for word in words:
        name, equals, value = word.partition("=")
        if not equals:
            raise UserError(f"{word!r} has no name. Write each field as NAME=VALUE, as in: pause node=3 duration=5s")
        add_field(fields, name, value)
    return INTERVENTION_TYPES[action], fields


def add_field(fields: dict[str, object], name: str, value: object) -> None:
    """Add a field to those that the user has given so far, or raise `UserError` if it is already among them."""
    if name in fields:
        advice = _SEVERAL_NODES_ADVICE if name in SINGLE_NODE_FIELDS else "Give each field only once."
        raise UserError(f"The field {name!r} is repeated. {advice}")
    fields[name] = value


def list_field_names(action_type: type[Intervention]) -> list[str]:
    """Return the names of an action's fields in order, without those that all actions have."""
    return [name for name in action_type.__struct_fields__ if name not in Intervention.__struct_fields__]


def build_intervention(
    action_type: type[Intervention], fields: Mapping[str, object], nodes: Collection[NodeInfo]
) -> AnyIntervention:
    """Return the intervention of type `action_type` with the given fields.

    Numbers and Booleans can be given as text, and nodes by ID, host name, or letter. Only the names and types are
    checked, so call the result's `validate` method too.

    Raises:
        UserError: A field or a node doesn't exist, or a field is missing or has the wrong type.
    """
    _check_field_names(action_type, fields)
    _check_encoding(fields)
    values = {name: _convert_value(name, value, nodes) for name, value in fields.items()}
    try:
        return msgspec.convert(values, action_type, strict=False, dec_hook=decode_duration)
    except msgspec.ValidationError as error:
        message, key_path = parse_validation_error(str(error))
        subject = key_path[0] if key_path else "input"
        raise UserError(f"Invalid {subject}: {message.removesuffix('.')}.") from None


def find_nodeid(node: object, nodes: Collection[NodeInfo]) -> int:
    """Return the ID of the node with the given ID, host name, or letter. Case and a leading "node" are ignored.

    Raises:
        UserError: There is no such node.
    """
    # If two nodes have the same label, an ID takes precedence over a name, and a name over a letter.
    by_label = {info.letter: info.nodeid for info in nodes if info.letter}
    by_label |= {info.name: info.nodeid for info in nodes}
    by_label |= {str(info.nodeid): info.nodeid for info in nodes}
    by_lowercase_label = {label.lower(): nodeid for label, nodeid in by_label.items()}

    text = str(node)
    for label in (text, text.lower(), text.lower().removeprefix("node").strip()):
        if label in by_label:
            return by_label[label]
        if label in by_lowercase_label:
            return by_lowercase_label[label]
    if len(split_node_list(text)) > 1:
        raise UserError(f"“{node}” isn't a single node. Name only one node.")
    labels = ", ".join(info.label for info in nodes)
    raise UserError(f"There is no node “{node}”. Use a node ID, a host name, or one of these: {labels}.")


def _check_encoding(fields: Mapping[str, object]) -> None:
    """Reject the invalid bytes that a command line can contain, because the timeline can't store them."""
    for name, value in fields.items():
        try:
            str(value).encode()
        except UnicodeEncodeError:
            raise UserError(f"{name} isn't valid UTF-8; retype its special characters") from None


def _check_field_names(action_type: type[Intervention], names: Collection[str]) -> None:
    action = action_type.__struct_config__.tag
    valid_names = [*list_field_names(action_type), "at"]
    for name in names:
        if name not in valid_names:
            raise UserError(f"{action} has no field {name!r}; {suggest_names(valid_names)}.")
    for field in msgspec.structs.fields(action_type):
        if field.required and field.name not in names:
            raise UserError(f"{action} needs a value for {field.name}. Add {field.name}=VALUE.")


def _convert_value(field: str, value: object, nodes: Collection[NodeInfo]) -> object:
    """Convert the forms of a value that a scenario file doesn't accept, such as the letter of a node."""
    if field in SINGLE_NODE_FIELDS:
        if len(split_node_list(str(value))) > 1:
            raise UserError(f"The field {field!r} takes only one node. {_SEVERAL_NODES_ADVICE}")
        return _find_endpoint(str(value), nodes)
    if field == "nodes":
        items = value if isinstance(value, list | tuple | range) else split_node_list(str(value)) or [""]
        return [_find_endpoint(str(item).strip(), nodes) for item in items]
    if field.endswith("percent") and isinstance(value, str):
        return value.removesuffix("%")
    return value


def _find_endpoint(text: str, nodes: Collection[NodeInfo]) -> int | str:
    """Return the ID of the node that `text` names, or `QNETD` for the QNetd host."""
    if text == QNETD:
        return QNETD
    if _NODE_ID.fullmatch(text):
        # Validation decides whether this action accepts 0, and whether an earlier action has added the node.
        return int(text)
    return find_nodeid(text, nodes)
