"""``totemviz night``: an outage a day, to be solved."""

from __future__ import annotations

from collections.abc import Coroutine
from datetime import date
from pathlib import Path

import click

from totemviz.cli.output import need_terminal, on_screen, say
from totemviz.errors import UserError


@click.command()
@click.argument("day", metavar="[YYYY-MM-DD]", required=False)
@click.option("--logs", metavar="DIR", help="Write what the nodes logged, to read it with tools of your own.")
def night(day: str | None, logs: str | None) -> Coroutine[None, None, int] | None:
    """Solve the outage of the day: the same for everybody.

    The telephone rings at three in the morning. You have the logs and what the nodes say. What was it, what now? With a
    date: the night of that day.
    """
    from totemviz.lessons.challenges import night as night_of
    from totemviz.tui.controllers.challenges import utc_day

    try:
        wanted = date.fromisoformat(day) if day is not None else utc_day()
    except ValueError:
        raise UserError(f"{day}: no date; write it as {utc_day()}") from None
    if wanted > utc_day():
        raise UserError(f"{wanted}: nobody knows that night yet; the last one is that of {utc_day()} (UTC)")
    lesson = night_of(wanted)
    if logs is None:
        need_terminal()
        from totemviz.tui.controllers.main_menu import run_night

        return on_screen(run_night(lesson))
    from totemviz.export.logfiles import write_logs
    from totemviz.lessons.runner import LessonRun
    from totemviz.lessons.variants import UP_NS

    session = LessonRun.open(lesson).session
    paths = write_logs(session.timeline, Path(logs), lesson.scenario.start.epoch_s, since_ns=UP_NS)
    say(f"{logs}: {len(paths)} files from the log server; a daemon without one wrote nothing.")
    say(f"The telephone rings: {lesson.variant.call if lesson.variant else ''}")
    return None
