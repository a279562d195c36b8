"""Checks each corosync.conf in a directory with the real `corosync -t`.

Run this module in private namespaces, with the directory as its argument. It acts as the first node of each file, and
prints the name and the error message of each file that corosync rejects.
"""

import os
import re
import subprocess
import sys
from pathlib import Path

_ADDRESS = re.compile(r"ring\d_addr: (\S+)")


def main(directory: Path) -> None:
    (directory / "authkey").write_bytes(os.urandom(256))
    names = {
        name for conf in directory.glob("*.conf") for name in _ADDRESS.findall(conf.read_text()) if name[0].isalpha()
    }
    (directory / "hosts").write_text(
        "".join(f"10.0.8.{target} {name}\n" for target, name in enumerate(sorted(names), 1))
    )
    for source, target in ((directory / "hosts", "/etc/hosts"), (directory, "/etc/corosync")):
        subprocess.run(["mount", "--bind", source, target], check=True)
    subprocess.run(["mount", "-t", "tmpfs", "none", "/var/log"], check=True)
    subprocess.run(["ip", "link", "set", "lo", "up"], check=True)
    for target in range(1, len(names) + 1):
        subprocess.run(["ip", "addr", "add", f"10.0.8.{target}", "dev", "lo"], check=True)
    for conf in directory.glob("*.conf"):
        first, *_ = conf.read_text().partition("node {")[2].partition("}")
        for address in _ADDRESS.findall(first):
            subprocess.run(["ip", "addr", "add", address, "dev", "lo"], check=False, capture_output=True)
        for log in re.findall(r"logfile: (/var/log/\S+)", conf.read_text()):
            Path(log).parent.mkdir(exist_ok=True)
        command = ["corosync", "-t", "-c", conf]
        result = subprocess.run(
            command, check=False, capture_output=True, text=True, cwd="/var/log"
        )  # Run in the private /var/log, because corosync can create a log file in its directory.
        if result.returncode:
            print(conf.stem, " ".join(result.stderr.split()) or result.returncode)


main(Path(sys.argv[1]))
