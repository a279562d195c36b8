"""The warning that a lint rule returns, with its severity and its text from `rules.toml`."""

import tomllib
from enum import StrEnum
from pathlib import Path

import msgspec

from totemviz.lint.fixes import ConfEdit, describe_edits
from totemviz.protocols.corosync.conf import CorosyncConf
from totemviz.report.pve_manual import cite_manual
from totemviz.templating import TemplateEngine


class LintSeverity(StrEnum):
    """How serious a lint warning is: `DANGER` (the most serious), `WARNING`, or `NOTE` (for information)."""

    DANGER = "danger"
    WARNING = "warning"
    NOTE = "note"


class LintWarning(msgspec.Struct, frozen=True):
    """A problem that a lint rule found in a corosync.conf.

    Attributes:
        topic: A stable identifier for JSON output, such as `two_node`.
        text: An explanation of the consequence and the fix.
        line: The line number in the file, or 0 if no single line is concerned.
        edits: The fix, in a form that can be applied to the file.
    """

    topic: str
    severity: LintSeverity
    text: str
    line: int = 0
    edits: tuple[ConfEdit, ...] = ()


ENGINE = TemplateEngine(globals={"manual": cite_manual})
_WARNING_TEXTS = tomllib.loads(Path(__file__).with_name("rules.toml").read_text(encoding="utf-8"))


def make_warning(conf: CorosyncConf, name: str, line: int = 0, *edits: ConfEdit, **values: object) -> LintWarning:
    """Create a lint warning, with the text and severity that `rules.toml` defines for it.

    Args:
        conf: The file that is being checked.
        name: The name of the table in `rules.toml`, such as `two_node` or `two_node.many`.
        line: The number of the line that the warning is about, or 0 for none.
        *edits: The suggested fix.
        **values: The variables of the text's Jinja2 template.
    """
    topic, _, case = name.partition(".")
    table = _WARNING_TEXTS[topic][case] if case else _WARNING_TEXTS[topic]
    values["changes"] = describe_edits(conf, edits)
    text = ENGINE.render(table["template"], values)
    single_line = " ".join(text.split())
    return LintWarning(topic, LintSeverity(table["severity"]), single_line, line, edits)
