"""Tests that the cost of a diagnosis and its events grows linearly with the log, which can have a million lines."""

from __future__ import annotations

import re
import sys
from datetime import datetime, timedelta
from pathlib import Path

import pytest

from totemviz.diagnosis.incident import diagnose
from totemviz.diagnosis.incident.timeline_events import derive_timeline_events
from totemviz.replay.logs import read_logs
from totemviz.replay.logs.combine_with_command_output import combine_evidence

INCIDENT = """\
corosync[9]:   [KNET  ] link: host: 3 link: 0 is down
corosync[9]:   [KNET  ] host: host: 3 has no active links
corosync[9]:   [TOTEM ] Token has not been received in 2737 ms
corosync[9]:   [TOTEM ] A processor failed, forming new configuration: token timed out (3650ms), waiting 4380ms for \
consensus.
corosync[9]:   [TOTEM ] Retransmit List: 1a 1b
corosync[9]:   [QUORUM] Sync members[1]: 1
corosync[9]:   [QUORUM] Sync left[2]: 2 3
corosync[9]:   [TOTEM ] A new membership (1.{first:x}) was formed. Members left: 2 3
corosync[9]:   [TOTEM ] Failed to receive the leave message. failed: 2 3
corosync[9]:   [QUORUM] This node is within the non-primary component and will NOT provide any services.
corosync[9]:   [QUORUM] Members[1]: 1
pmxcfs[8]: [status] notice: node lost quorum
corosync[9]:   [KNET  ] rx: host: 3 link: 0 is up
corosync[9]:   [QUORUM] Sync joined[2]: 2 3
corosync[9]:   [TOTEM ] A new membership (1.{second:x}) was formed. Members joined: 2 3
corosync[9]:   [QUORUM] Members[3]: 1 2 3
pmxcfs[8]: [status] notice: node has quorum
systemd[1]: Stopping corosync.service - Corosync Cluster Engine...
corosync[9]:   [MAIN  ] Corosync Cluster Engine 3.1.7 starting up
kernel: Linux version 6.8.12-4-pve (build@host)
"""


RESET = """\
kernel: igc nic0: NIC Link is Down
watchdog-mux[7]: client (PID 3) watchdog expired - disable watchdog updates
"""

FENCING = """\
pve-ha-crm[7]: node 'pve3': state changed from 'online' => 'unknown'
+50 pve-ha-crm[7]: node 'pve3': state changed from 'unknown' => 'fence'
+120 pve-ha-crm[7]: fencing: acknowledged - got agent lock for node 'pve3'
"""

RESYNC = """\
pmxcfs[8]: [dcdb] notice: members: 1/8, 2/8
pmxcfs[8]: [dcdb] notice: starting data syncronisation
+58 watchdog-mux[7]: client (PID 3) watchdog expired - disable watchdog updates
+60 pmxcfs[8]: [dcdb] notice: all data is up to date
+130 watchdog-mux[7]: Watchdog driver 'Software Watchdog', version 0
"""


def count_calls(file: Path, incident: str, incidents: int, interval_minutes: int) -> int:
    """Return the number of function calls needed to diagnose a log in which an incident repeats at an interval.

    Unlike the elapsed time, this number is the same on every machine. A line that starts with `+N` is N seconds late.
    """
    with file.open("w") as log:
        for number in range(incidents):
            lines = incident.format(first=8 * number + 4, second=8 * number + 8)
            for delay_s, line in re.findall(r"(?:\+(\d+) )?(.+)", lines):
                time = datetime(2026, 3, 1) + timedelta(minutes=number * interval_minutes, seconds=int(delay_s or 0))
                log.write(f"{time:%b %d %H:%M:%S} pve1 {line}\n")
    logs = read_logs([file])
    count = 0

    def count_call(_frame: object, event: str, _argument: object) -> None:
        nonlocal count
        count += event == "call"

    sys.setprofile(count_call)
    try:
        derive_timeline_events(diagnose(combine_evidence(logs)))
    finally:
        sys.setprofile(None)
    return count


@pytest.mark.parametrize(
    ("incident", "interval_minutes"),
    [(INCIDENT, 1), (RESET, 15), (FENCING, 15), (RESYNC, 15)],
    ids=["membership", "reset", "fencing", "resync"],
)
def test_work_grows_linearly_with_incidents(tmp_path, incident, interval_minutes):
    long, short = (count_calls(tmp_path / str(count), incident, count, interval_minutes) for count in (160, 80))
    assert long < 2.3 * short
