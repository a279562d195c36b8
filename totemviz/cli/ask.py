"""``totemviz ask``: questions that have an answer."""

from __future__ import annotations

import sys
from collections.abc import Coroutine
from typing import Any

import click

from totemviz.cli.dispatch import files_of
from totemviz.cli.output import is_dumb, is_terminal, report_options, say_report
from totemviz.errors import UserError
from totemviz.fileio.atomic import is_text


@click.command()
@click.argument("words", nargs=-1, metavar="[QUESTION]")
@report_options
def ask(words: tuple[str, ...], form: str | None, anonymous: bool) -> Coroutine[Any, Any, None] | None:
    """Answer a question about a Proxmox VE cluster, in your own words: totemviz ask how do I remove a node

    Without one, in a terminal: all questions that have an answer, filtered while you type.

    An error message is explained, as totemviz explain does it.

    --json prints one object. headline: the question that is answered; answer: with its source, "" if none is near
    enough; near: other questions that have one.
    """
    if not words and sys.stdin.isatty() and is_terminal() and not is_dumb():
        from totemviz.tui.questions import Questions
        from totemviz.tui.settings import load_settings

        return Questions(load_settings()).run_async()
    asked = " ".join(words) or ("" if sys.stdin.isatty() else sys.stdin.read())
    if not asked.strip():
        raise UserError("ask something: totemviz ask 'How do I remove a node?'")
    from totemviz.diagnosis import answers

    say_report(files_of([asked]).report() if is_text(asked) else answers.report(asked), form, anonymous)
    return None
