"""The commands that totemviz can recommend although no runbook contains them.

These commands don't change the cluster's configuration or membership. Commands that do belong in
`totemviz/diagnosis/runbooks`, where they are tested on real daemons. An uppercase word is a placeholder, and so is the
time after `--since`.
"""

from __future__ import annotations

from typing import NamedTuple


class AdvisedCommand(NamedTuple):
    """A shell command that totemviz can recommend.

    Attributes:
        text: The command line.
        description: What the command shows or changes.
        source: The documentation that confirms the command.
        since: The package version that introduced it, if clusters might run an older one.
    """

    text: str
    description: str
    source: str
    since: str = ""


ADVISED_COMMANDS = (
    AdvisedCommand(
        "journalctl --since yesterday -o short-iso-precise",
        "Shows all messages since then, across boots",
        "journalctl(1)",
        "systemd 234",
    ),
    AdvisedCommand(
        "journalctl --file FILE -o short-iso-precise",
        "Converts a copied journal file to text",
        "journalctl(1)",
        "systemd 234",
    ),
    AdvisedCommand("findmnt /etc/pve", "Shows that /etc/pve is a FUSE mount", "findmnt(8)"),
    AdvisedCommand("journalctl -t kernel", "Shows the kernel messages of all boots", "journalctl(1)"),
    AdvisedCommand("journalctl --since TIME --until TIME", "Shows the messages in a time range", "journalctl(1)"),
    AdvisedCommand("journalctl -b -1 -n 50", "Shows how the previous boot ended", "journalctl(1)"),
    AdvisedCommand("journalctl --no-pager -n 300", "Prints the latest messages for copying", "journalctl(1)"),
    AdvisedCommand(
        "journalctl --no-pager -b -1 -n 300", "Prints the last messages before a reboot for copying", "journalctl(1)"
    ),
    AdvisedCommand(
        "journalctl -b -u corosync -u pve-cluster",
        "Shows the messages of both daemons since boot",
        "pve-docs: pvecm.adoc",
    ),
    AdvisedCommand("journalctl -b -u SERVICE", "Shows the messages of one service since boot", "journalctl(1)"),
    AdvisedCommand("journalctl -b -1 -k", "Shows the kernel messages of the previous boot", "journalctl(1)"),
    AdvisedCommand("journalctl -b -1 -u SERVICE", "Shows a service's messages from the previous boot", "journalctl(1)"),
    AdvisedCommand("sha256sum FILE FILE", "Prints checksums for comparing files", "sha256sum(1)"),
    AdvisedCommand("systemd-analyze critical-chain", "Shows what delayed the boot", "systemd-analyze(1)"),
    AdvisedCommand("pvesm list STORAGE", "Lists the volumes on a storage", "pvesm(1)"),
    AdvisedCommand("ipmitool sel list", "Shows the hardware event log", "ipmitool(1)"),
    AdvisedCommand("sudo passwd root", "Sets the root password", "passwd(1)"),
    AdvisedCommand("zpool status", "Shows the state of the ZFS pools and their disks", "zpool-status(8)"),
    AdvisedCommand("zpool clear POOL", "Resumes a suspended pool whose disks are back", "zpool-clear(8)"),
    AdvisedCommand("proxmox-boot-tool refresh", "Applies a new kernel command line", "pve-docs: system-booting.adoc"),
    AdvisedCommand("journalctl --list-boots", "Lists the start and end of each boot", "journalctl(1)"),
    AdvisedCommand("pvecm status", "Shows this node's view of votes, quorum, and members", "pve-docs: pvecm.adoc"),
    AdvisedCommand("pvecm nodes", "Lists the members by name", "pve-docs: pvecm.adoc"),
    AdvisedCommand(
        "ha-manager status",
        "Shows the HA master, the watchdogs, and the HA-managed guests",
        "pve-docs: ha-manager.adoc",
    ),
    AdvisedCommand("systemctl restart ceph-osd@ID", "Restarts a Ceph OSD", "docs.ceph.com: Operating a Cluster"),
    AdvisedCommand(
        "systemctl restart pvedaemon pveproxy pvestatd",
        "Restarts the web interface without affecting guests",
        "systemctl(1)",
    ),
    AdvisedCommand(
        "systemctl status corosync pve-cluster",
        "Shows the state and latest messages of both daemons",
        "pve-docs: pvecm.adoc",
    ),
    AdvisedCommand("systemctl mask UNIT UNIT", "Prevents the units from starting", "systemctl(1)"),
    AdvisedCommand("systemctl status SERVICE", "Shows the state and latest messages of a service", "systemctl(1)"),
    AdvisedCommand("corosync-cfgtool -r", "Reenables faulty rings (corosync 2 only)", "corosync-cfgtool(8)"),
    AdvisedCommand(
        "systemctl disable --now systemd-networkd-wait-online",
        "Stops the boot from waiting for the network",
        "systemctl(1)",
    ),
    AdvisedCommand("corosync-cfgtool -s", "Shows the state of this node's links", "corosync-cfgtool(8)"),
    AdvisedCommand(
        "corosync-cfgtool -n",
        "Shows the links to the other nodes and their MTUs",
        "corosync-cfgtool(8)",
        "corosync 3.1.1",
    ),
    AdvisedCommand(
        "corosync-cmapctl -m stats", "Shows corosync's statistics, including those of each link", "corosync-cmapctl(8)"
    ),
    AdvisedCommand("ping -D ADDRESS", "Pings with a timestamp on each reply", "ping(8)"),
    AdvisedCommand("ip -s link", "Shows the packet, error, and drop counters of each NIC", "ip-link(8)"),
    AdvisedCommand("ip route get ADDRESS", "Shows the NIC and route for an address", "ip-route(8)"),
    AdvisedCommand("ethtool -K CARD tso off gso off", "Disables segmentation offloading", "ethtool(8)"),
    AdvisedCommand("ethtool -S CARD", "Shows the NIC's error counters", "ethtool(8)"),
    AdvisedCommand("ping -M do -s BYTES ADDRESS", "Tests whether a full-size packet gets through", "ping(8)"),
    AdvisedCommand("tcpdump -i CARD -s 0 -w FILE", "Captures complete packets to a file", "tcpdump(1)"),
    AdvisedCommand("tcpdump -i CARD -s 0 -w FILE udp port 5405", "Captures corosync link 0 to a file", "tcpdump(1)"),
    AdvisedCommand("tcpdump -n -i CARD udp port 5405", "Prints the packets on corosync link 0", "tcpdump(1)"),
    AdvisedCommand("tshark -G folders", "Shows Wireshark's directories, including those for plugins", "tshark(1)"),
    AdvisedCommand("tcpdump -U -w -", "Streams packets without buffering", "tcpdump(1)"),
    AdvisedCommand(
        "tcpdump -i CARD --immediate-mode -U -s 0 -w - udp portrange 5405-5412",
        "Streams all corosync links without buffering",
        "tcpdump(1)",
    ),
    AdvisedCommand("ssh -C HOST", "Connects with compression", "ssh(1)"),
    AdvisedCommand("pveperf", "Runs a short benchmark that includes the fsync rate", "pve-docs: pveperf.adoc"),
    AdvisedCommand("qmrestore FILE VMID", "Restores a VM from a backup", "qmrestore(1)"),
    AdvisedCommand("qm unlock VMID", "Removes a stale lock from a VM", "qm(1)"),
    AdvisedCommand("qm disk rescan --vmid VMID", "Finds the unreferenced disks of a VM", "qm(1)"),
    AdvisedCommand("qm start VMID", "Starts a VM", "qm(1)"),
    AdvisedCommand("qm start VMID --timeout 300", "Starts a VM with a longer timeout", "qm(1)"),
    AdvisedCommand("qm stop VMID", "Powers off a VM", "qm(1)"),
    AdvisedCommand("qm migrate VMID NODE --online", "Live-migrates a VM", "qm(1)"),
    AdvisedCommand(
        "qm migrate VMID NODE --online --with-local-disks", "Live-migrates a VM with its local disks", "qm(1)"
    ),
    AdvisedCommand("pvesr delete JOB --force", "Deletes a replication job but keeps the replica", "pvesr(1)"),
    AdvisedCommand("pct restore VMID FILE", "Restores a container from a backup", "pct(1)"),
    AdvisedCommand(
        "sqlite3 COPY 'DELETE FROM tree WHERE inode = INODE'", "Deletes a row from a copy of config.db", "database.c"
    ),
    AdvisedCommand("dpkg -l PACKAGE", "Shows the installed version", "dpkg(1)"),
    AdvisedCommand("dpkg --configure -a", "Completes an interrupted upgrade", "dpkg(1)"),
    AdvisedCommand(
        "proxmox-boot-tool kernel pin VERSION", "Pins the kernel for future boots", "pve-docs: system-booting.adoc"
    ),
    AdvisedCommand("mount -o remount,rw /", "Makes the root file system writable", "mount(8)"),
    AdvisedCommand("reboot -f", "Reboots immediately without stopping services", "reboot(8)"),
    AdvisedCommand("qm disk rescan", "Finds the unreferenced disks of all VMs", "qm(1)"),
    AdvisedCommand("pvesm status", "Shows the status of the storages on this node", "pvesm(1)"),
    AdvisedCommand("chronyc tracking", "Shows the time source and the clock offset", "chronyc(1)"),
    AdvisedCommand("smartctl -a DISK", "Shows the SMART data of a disk", "smartctl(8)"),
    AdvisedCommand("df -h", "Shows the free space", "df(1)"),
    AdvisedCommand("du -xsh /*", "Shows the size of each top-level directory", "du(1)"),
    AdvisedCommand(
        "pvesm set STORAGE --is_mountpoint yes", "Treats a storage as offline unless it is mounted", "pvesm(1)"
    ),
    AdvisedCommand("pvesm set STORAGE --disable 1", "Disables a storage on all nodes", "pvesm(1)"),
    AdvisedCommand("pvesm set STORAGE --preallocation off", "Disables preallocation for new disks", "pvesm(1)"),
    AdvisedCommand("umount -f -l FOLDER", "Force-unmounts an unresponsive file system", "umount(8)"),
)
