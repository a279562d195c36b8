"""Checks of the commands that consist of several writes and waits, such as a manual migration."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterator

from tests.oracle.sample import Sample, sometimes
from totemviz.pmxcfs.effects import FuseReply
from totemviz.pmxcfs.linux_errno import Errno
from totemviz.trace import events as ev
from totemviz.units import MS


@sometimes(0.05)
def check_writes_are_system_calls(sample: Sample) -> Iterator[str]:
    """Check that the duration and the error of each write that the views show are those of its system calls."""
    replies, calls = {event.body.call_id: event for event in sample.list_events(FuseReply)}, defaultdict(list)
    for event in sample.list_events(ev.SystemCallMade):
        calls[event.body.write].append((event, replies.get(event.body.call_id)))
    for number, write in sample.state.writes.items():
        if write.result is None or -write.result in (Errno.ENOTCONN, Errno.ECONNABORTED):  # pmxcfs didn't reply.
            continue
        answered = [(call, reply) for call, reply in calls[number] if reply is not None]
        if write.failed and write.result not in [reply.body.result for _, reply in answered]:
            yield f"write {number} failed with {write.result}, but none of its system calls did"
        idle_ns = write.finished_ns - write.started_ns - sum(reply.time_ns - call.time_ns for call, reply in answered)
        if idle_ns > MS and len(answered) == len(calls[number]):
            yield f"write {number} includes {idle_ns // MS} ms outside of system calls"


def check_manual_migrations_are_reported(sample: Sample) -> Iterator[str]:
    """Check the headline while all nodes have power, because a stalled ring takes precedence."""
    if (migrations := sample.find_manual_migrations()) and all(node.is_powered for node in sample.actual.values()):
        text = " ".join(statement.render(sample.state) for statement in sample.statements)
        if "The migration of" not in text or "is in progress" not in text:
            yield f"the migration of {', '.join(migrations)} isn't mentioned: {text}"
