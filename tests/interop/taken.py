"""Does the real corosync take each corosync.conf of a folder? ``unshare … python -m tests.interop.taken FOLDER``

Prints a line for each file that it refuses, with the reason. It runs on the first node of each file.
"""

from __future__ import annotations

import os
import re
import subprocess
import sys
from pathlib import Path

_ADDRESS = re.compile(r"ring\d_addr: (\S+)")


def main(folder: Path) -> None:
    (folder / "authkey").write_bytes(os.urandom(256))
    names = {name for conf in folder.glob("*.conf") for name in _ADDRESS.findall(conf.read_text()) if name[0].isalpha()}
    (folder / "hosts").write_text("".join(f"10.0.8.{place} {name}\n" for place, name in enumerate(sorted(names), 1)))
    for source, place in ((folder / "hosts", "/etc/hosts"), (folder, "/etc/corosync")):
        subprocess.run(["mount", "--bind", source, place], check=True)
    subprocess.run(["mount", "-t", "tmpfs", "none", "/var/log"], check=True)
    subprocess.run(["ip", "link", "set", "lo", "up"], check=True)
    for place in range(1, len(names) + 1):
        subprocess.run(["ip", "addr", "add", f"10.0.8.{place}", "dev", "lo"], check=True)
    for conf in folder.glob("*.conf"):
        first, *_ = conf.read_text().partition("node {")[2].partition("}")
        for address in _ADDRESS.findall(first):
            subprocess.run(["ip", "addr", "add", address, "dev", "lo"], check=False, capture_output=True)
        for log in re.findall(r"logfile: (/var/log/\S+)", conf.read_text()):
            Path(log).parent.mkdir(exist_ok=True)
        command = ["corosync", "-t", "-c", conf]
        done = subprocess.run(
            command, check=False, capture_output=True, text=True, cwd="/var/log"
        )  # and a log of its own
        if done.returncode:
            print(conf.stem, " ".join(done.stderr.split()) or done.returncode)


main(Path(sys.argv[1]))
