"""Long logs, which are made by repeating a short one."""

import re
from datetime import datetime, timedelta

from tests.recording.recordings import SHIPPED

_TIME = re.compile(r"^(?:(?P<iso>\d{4}-\d\d-\d\dT[\d:]{8})|(?P<syslog>[A-Z][a-z]{2} [ \d]\d [\d:]{8}))", re.MULTILINE)
_RING_SEQ = re.compile(r"(?<=membership \(\d\.)[0-9a-f]+")
_RING_SEQS_PER_COPY = 256


def read_recording_logs(name: str) -> str:
    """Return the logs of all nodes of a bundled recording."""
    return "".join(path.read_text() for path in sorted((SHIPPED / name).glob("*.log")))


def repeat_log(log: str, count: int, pause_s: int) -> str:
    """Return `count` copies of a log, each of which begins `pause_s` after the previous one has ended."""
    times = [_parse_time(match) for match in _TIME.finditer(log)]
    period = max(times) - min(times) + timedelta(seconds=pause_s)
    return "".join(_shift(log, number * period, number * _RING_SEQS_PER_COPY) for number in range(count))


def _shift(log: str, delay: timedelta, seq_step: int) -> str:
    log = _TIME.sub(lambda match: (_parse_time(match) + delay).isoformat(), log)
    return _RING_SEQ.sub(lambda match: f"{int(match[0], 16) + seq_step:x}", log)


def _parse_time(match: re.Match[str]) -> datetime:
    if match["iso"]:
        return datetime.fromisoformat(match["iso"])
    return datetime.strptime(f"2026 {match['syslog']}", "%Y %b %d %H:%M:%S")


def make_failover_log(guest_count: int) -> str:
    """Return a log in which pve3 is fenced, and HA recovers its guests on pve1, where four start each second."""
    began = datetime.fromisoformat("2026-03-08T02:00:00")
    guests = [f"vm:{100 + number}" for number in range(guest_count)]
    lines = [(0, f"pve3 pve-ha-lrm[31]: service status {guest} started") for guest in guests]
    lines += [
        (10, "pve1 corosync[10]: [TOTEM ] A new membership (1.d) was formed. Members left: 3"),
        (15, "pve1 pve-ha-crm[12]: node 'pve3': state changed from 'online' => 'unknown'"),
        (65, "pve3 watchdog-mux[33]: client watchdog expired - disable watchdog updates"),
    ]
    for guest in guests:
        lines.append((130, f"pve1 pve-ha-crm[12]: recover service '{guest}' from fenced node 'pve3' to node 'pve1'"))
    for number, guest in enumerate(guests):
        lines.append((131 + number // 4, f"pve1 pve-ha-lrm[11]: service status {guest} started"))
    return "".join(f"{(began + timedelta(seconds=time_s)).isoformat()} {text}\n" for time_s, text in lines)
