"""Log message templates, and the loader for the catalog files in `messages/`.

The files group the templates by the upstream function that prints them. A message that diagnosis rules use is listed
with all its wordings under an uppercase name, and rules refer to it as an attribute of `matcher.catalog`.

    ["totemsrp.c: memb_leave_message_send"]
    "sending join/leave message" = "The daemon announces that it is shutting down."

    [harmless."totemsrp.c: message_handler_memb_commit_token"]
    "got commit token" = "The node received the commit token."

    [NO_COMMIT."totemsrp.c: timer_function_orf_token_timeout"]
    "The consensus timeout expired." = "No commit token arrived, so the node returns to GATHER."

`{}` matches any text. The `harmless` tables list messages that are known to indicate no problem by themselves. The
programs that print the messages are named in the `programs` key at the top of the file. In a file without that key,
they are the first part of each table name, as in `[kernel.NIC_SLOW."…"]`.
"""

from __future__ import annotations

import tomllib
from collections import defaultdict
from collections.abc import Iterator
from pathlib import Path
from types import SimpleNamespace
from typing import TYPE_CHECKING, Any

CATALOG_FILES = (
    "totem",
    "corosync_services",
    "votequorum",
    "corosync_unsimulated",
    "pmxcfs",
    "ha_daemons",
    "ha_resources",
    "system",
    "pacemaker",
)


class LogTemplate(str):
    """The template of a log message, as a string in which `{}` matches any text.

    Create one with `LogTemplate(template, source, text, harmless=False)`.

    Attributes:
        source: The upstream code that prints the message, as `file.c: function`.
        text: An explanation of the message for cluster admins.
        harmless: True if the message is known to indicate no problem by itself, even if it looks like an error.
    """

    source: str
    text: str
    harmless: bool

    def __new__(cls, template: str, source: str, text: str, *, harmless: bool = False) -> LogTemplate:
        """Create a template string with its metadata."""
        instance = super().__new__(cls, template)
        instance.source, instance.text, instance.harmless = source, text, harmless
        return instance


class NamedTemplates(SimpleNamespace):
    """A namespace of the log messages that diagnosis rules refer to by name, such as `catalog.TOKEN_LOST`.

    Each attribute is a tuple with one `LogTemplate` for each known wording of the message.
    """

    if TYPE_CHECKING:

        def __getattr__(self, name: str) -> tuple[LogTemplate, ...]: ...


def load_catalog() -> tuple[dict[str, tuple[LogTemplate, ...]], NamedTemplates]:
    """Load the catalog of known log messages from `messages/*.toml`.

    Returns:
        A tuple of (templates by the name of the program that prints them, namespace of the templates that have a name).
    """
    by_program: dict[str, list[LogTemplate]] = defaultdict(list)
    by_name: dict[str, list[LogTemplate]] = defaultdict(list)
    for name in CATALOG_FILES:
        document = tomllib.loads((Path(__file__).parent / "messages" / f"{name}.toml").read_text(encoding="utf-8"))
        programs = document.pop("programs", "")
        for program_names, table in {programs: document}.items() if programs else document.items():
            # If two templates match equally well, the named one wins.
            templates = sorted(_iter_templates(table), key=lambda pair: not pair[0])
            for group, template in templates:
                by_name[group].append(template)
                for program in program_names.split():
                    by_program[program].append(template)
    del by_name[""]
    return {program: tuple(members) for program, members in by_program.items()}, NamedTemplates(
        **{group: tuple(members) for group, members in by_name.items()}
    )


def _iter_templates(
    table: dict[str, Any], group: str = "", *, harmless: bool = False
) -> Iterator[tuple[str, LogTemplate]]:
    """Yield (name, template) for each template in a TOML table. The name is "" if it has none."""
    for key, inner in table.items():
        if key.isupper():
            yield from _iter_templates(inner, key)
        elif key == "harmless":
            yield from _iter_templates(inner, group, harmless=True)
        else:
            yield from (
                (group, LogTemplate(template, key, " ".join(text.split()), harmless=harmless))
                for template, text in inner.items()
            )
