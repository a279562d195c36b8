"""Starts the process that checks the learner's code, and reads its updates."""

import asyncio
import os
import signal
import sys
from asyncio.subprocess import DEVNULL, PIPE, Process
from collections.abc import AsyncGenerator
from contextlib import suppress
from pathlib import Path

import msgspec

import totemviz
from totemviz.activities.exercises.reports import Abort, Mistake, Progress, Request, Update

_MAX_UPDATE_BYTES = 256 * 1024**2
_CRASH = Abort(Mistake("The check ended without a result. Does your code exit, or start a huge calculation?"))


async def check_in_child(request: Request) -> AsyncGenerator[Update]:
    """Run the learner's code in a child process, and yield its updates. Closing the generator ends that process.

    The last update is an `Abort`, or a `Progress` with `is_done` set.
    """
    decoder = msgspec.json.Decoder(Update)
    child = await _start_child()
    assert child.stdin is not None and child.stdout is not None
    try:
        child.stdin.write(msgspec.json.encode(request))
        child.stdin.close()
        while True:
            try:
                update = decoder.decode(await child.stdout.readline())
            except ValueError, msgspec.DecodeError:  # The line is too long, or the child has exited.
                update = _CRASH
            yield update
            if isinstance(update, Abort) or (isinstance(update, Progress) and update.is_done):
                return
    finally:
        _kill(child)
        await child.wait()


async def _start_child() -> Process:
    package_parent = Path(totemviz.__file__).parent.parent  # The child must import the same copy of totemviz.
    search_path = filter(None, (str(package_parent), os.environ.get("PYTHONPATH")))
    # With a fixed hash seed, the order of the learner's sets is the same in every run.
    environment = os.environ | {"PYTHONHASHSEED": "0", "PYTHONPATH": os.pathsep.join(search_path)}
    # Without -P, a file in the current directory could replace a standard module.
    command = sys.executable, "-P", "-m", "totemviz.activities.exercises.child"
    return await asyncio.create_subprocess_exec(
        *command,
        stdin=PIPE,
        stdout=PIPE,
        stderr=DEVNULL,
        env=environment,
        start_new_session=True,
        limit=_MAX_UPDATE_BYTES,
    )


def _kill(child: Process) -> None:
    """Kill the child process and, except on Windows, any processes that it has started."""
    with suppress(OSError):
        if sys.platform == "win32":
            child.kill()
        else:
            os.killpg(child.pid, signal.SIGKILL)
