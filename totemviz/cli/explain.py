"""`totemviz explain`: logs of real nodes, and what happened."""

from __future__ import annotations

import sys
from collections.abc import Iterator
from contextlib import contextmanager, nullcontext

import click

from totemviz.cli.dispatch import files_of, reading
from totemviz.cli.lint import say_conf
from totemviz.cli.output import authkey_option, conf_option, refusal, report_options, say, say_report
from totemviz.errors import UserError
from totemviz.fileio.filetypes import FileType
from totemviz.replay.logs import JOURNALCTL_COMMAND

MONITORING = ("OK", "WARNING", "CRITICAL", "UNKNOWN")
"""By exit code; a | would begin figures there."""
UNKNOWN = 3


@click.command()
@click.argument("files", nargs=-1, metavar="[FILE...]")
@conf_option
@authkey_option
@click.option(
    "--check",
    is_flag=True,
    help="For monitoring: one line, and exit code 0 quiet, 1 worth a look, 2 something broke, 3 cannot tell.",
)
@report_options
def explain(
    files: tuple[str, ...], conf: str | None, authkeys: tuple[str, ...], check: bool, form: str | None, anonymous: bool
) -> None:
    """Say what happened, from the logs of one or several nodes, what the cluster says of itself, or a whole post.

    What helps most is the whole log of every node for the same hours:

    journalctl --since yesterday -o short-iso-precise > NODE.log

    Without a file, or for -, standard input is read: journalctl --since yesterday | totemviz explain

    A post in a forum may hold pvecm status, ha-manager status, corosync-cfgtool -s, a corosync.conf, logs and words.
    A text may stand in a file's place: totemviz explain 'one line of a log' says what it means.

    --json prints one object. verdict: quiet, worth_a_look, something_broke or cannot_tell; headline: the same in a
    sentence. findings, in order of time: kind; nodes, those it happened to; at, the time in ISO 8601 without what the
    log does not tell (a missing year is that of the file); text. Sentences: guests, not_shown, advice, notes.
    recipes: what is advised, by name. node_names: by node id. lines: by file, how many were read, known and unknown.
    """
    from totemviz.diagnosis.report import Anonymizer

    if not files and sys.stdin.isatty():
        raise UserError(f"name a log, or send one: {JOURNALCTL_COMMAND} | totemviz explain")
    with _unknown() if check else nullcontext():
        given = files_of(files or ("-",), conf, authkeys)
        if given.primary_type is FileType.CONF:
            say_conf(given.build_report(), form, anonymous)
        with reading(given):
            found = given.build_report()
            state = given.diagnosis.health if check else 0
    if check and form != "json":
        headline = f"{MONITORING[state]}: {found.headline.replace('|', '/')}"
        say(Anonymizer(found.pseudonyms)(headline) if anonymous else headline)
    else:
        say_report(found, form, anonymous)
    if check:
        raise SystemExit(int(state))


@contextmanager
def _unknown() -> Iterator[None]:
    """For monitoring it is an answer, too, that there is none."""
    try:
        yield
    except (UserError, OSError) as error:
        say(f"{MONITORING[UNKNOWN]}: {refusal(error) if isinstance(error, OSError) else error}")
        raise SystemExit(UNKNOWN) from None
