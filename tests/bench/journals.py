"""A generator of long journals in which the cluster's lines are rare, as on a real node."""

from collections.abc import Callable, Iterator
from datetime import UTC, datetime, timedelta
from pathlib import Path
from random import Random

Noise = Callable[[Random], str]


def _hex(random: Random, digits: int) -> str:
    return f"{random.getrandbits(4 * digits):0{digits}x}"


def _address(random: Random) -> str:
    return f"192.0.2.{random.randrange(1, 255)}"


def _word(random: Random) -> str:
    return "".join(random.choices("abcdefghijklmnopqrstuvwxyz", k=random.randrange(4, 9)))


def _pid(random: Random) -> int:
    return random.randrange(900, 4_000_000)


NOISE: dict[Noise, int] = {
    lambda r: f"CRON[{_pid(r)}]: pam_unix(cron:session): session opened for user root(uid=0) by (uid=0)": 10,
    lambda r: f"CRON[{_pid(r)}]: (root) CMD (cd / && run-parts --report /etc/cron.hourly)": 6,
    lambda r: f"sshd[{_pid(r)}]: Accepted publickey for root from {_address(r)} port {r.randrange(65536)} ssh2": 8,
    lambda r: f"sshd[{_pid(r)}]: Invalid user {_word(r)} from {_address(r)} port {r.randrange(65536)}": 4,
    lambda r: f"systemd[1]: Started session-{r.randrange(99999)}.scope - Session {r.randrange(99999)} of User root.": 9,
    lambda r: f"systemd[1]: session-{r.randrange(99999)}.scope: Deactivated successfully.": 9,
    lambda r: f"systemd-logind[812]: New session {r.randrange(99999)} of user root.": 6,
    lambda r: f"pvedaemon[{_pid(r)}]: <root@pam> successful auth for user 'monitor@pve'": 10,
    lambda r: f"pvedaemon[{_pid(r)}]: <root@pam> starting task UPID:pve1:{_hex(r, 8)}:{_hex(r, 8)}:vncproxy:100:": 4,
    lambda r: f"pveproxy[{_pid(r)}]: worker {_pid(r)} finished": 8,
    lambda r: f"postfix/qmgr[1203]: {_hex(r, 10)}: from=<root@pve1.example>, size={r.randrange(9999)}, nrcpt=1": 4,
    lambda r: f"kernel: fwbr{r.randrange(100, 130)}i0: port 2(tap{r.randrange(100, 130)}i0) entered blocking state": 5,
    lambda r: f'kernel: audit: type=1400 audit({r.getrandbits(31)}.1:7): apparmor="DENIED" pid={_pid(r)}': 8,
    lambda r: f"ceph-osd[2100]: {_hex(r, 12)} -1 osd.{r.randrange(12)} {_pid(r)} scrub ok {_hex(r, 24)}": 6,
    lambda _: "pmxcfs[1190]: [status] notice: received log": 3,
}
"""The makers of lines, and the percentage of lines that each makes."""


def iter_noise(seed: int) -> Iterator[str]:
    """Yield lines in the format of `-o short-iso-precise`, about one per second."""
    random = Random(seed)
    time = datetime(2026, 12, 10, tzinfo=UTC)
    while True:
        for make in random.choices(list(NOISE), list(NOISE.values()), k=1000):
            time += timedelta(microseconds=random.randrange(2_000_000))
            yield f"{time:%Y-%m-%dT%H:%M:%S.%f}+0000 pve1 {make(random)}\n"


def write_journal(path: Path, size_bytes: int, seed: int = 1) -> None:
    """Write a journal of about this size, which ends with the expiry of a watchdog."""
    with path.open("w") as file:
        for line in iter_noise(seed):
            size_bytes -= file.write(line)
            if size_bytes < 0:
                stamp = line.partition(" ")[0]
                file.write(f"{stamp} pve1 watchdog-mux[700]: client watchdog expired - disable watchdog updates\n")
                return
