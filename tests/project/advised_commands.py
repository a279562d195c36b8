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
        "all that this machine logged, over every boot since then",
        "journalctl(1)",
        "systemd 234",
    ),
    AdvisedCommand(
        "journalctl --file FILE -o short-iso-precise", "a copied journal as text", "journalctl(1)", "systemd 234"
    ),
    AdvisedCommand("journalctl -t kernel", "the kernel's lines of all boots", "journalctl(1)"),
    AdvisedCommand("journalctl --since TIME --until TIME", "what was logged then", "journalctl(1)"),
    AdvisedCommand("journalctl -b -1 -n 50", "how the boot before this one ended", "journalctl(1)"),
    AdvisedCommand("journalctl --no-pager -n 300", "the last lines, to be copied", "journalctl(1)"),
    AdvisedCommand(
        "journalctl --no-pager -b -1 -n 300", "the last lines before a reboot, to be copied", "journalctl(1)"
    ),
    AdvisedCommand("journalctl -b -u corosync -u pve-cluster", "both daemons since this boot", "pve-docs: pvecm.adoc"),
    AdvisedCommand("journalctl -b -u SERVICE", "one service since this boot", "journalctl(1)"),
    AdvisedCommand("pvecm status", "votes, quorum and members, as this node sees them", "pve-docs: pvecm.adoc"),
    AdvisedCommand("pvecm nodes", "the members by name, as this node sees them", "pve-docs: pvecm.adoc"),
    AdvisedCommand(
        "ha-manager status",
        "the master, the watchdogs, every guest under HA and where it is",
        "pve-docs: ha-manager.adoc",
    ),
    AdvisedCommand(
        "systemctl restart ceph-osd@ID", "starts one of ceph's disks anew", "docs.ceph.com: Operating a Cluster"
    ),
    AdvisedCommand(
        "systemctl restart pvedaemon pveproxy pvestatd", "the web interface anew; guests run on", "systemctl(1)"
    ),
    AdvisedCommand(
        "systemctl status corosync pve-cluster", "which of them runs, and its last lines", "pve-docs: pvecm.adoc"
    ),
    AdvisedCommand("systemctl mask UNIT UNIT", "nothing can start them any more; unmask undoes it", "systemctl(1)"),
    AdvisedCommand("systemctl status SERVICE", "does it run, and its last lines", "systemctl(1)"),
    AdvisedCommand(
        "corosync-cfgtool -r", "corosync 2 alone: uses rings again that were marked faulty", "corosync-cfgtool(8)"
    ),
    AdvisedCommand(
        "systemctl disable --now systemd-networkd-wait-online", "nothing waits for it any more", "systemctl(1)"
    ),
    AdvisedCommand("corosync-cfgtool -s", "the state of this node's links", "corosync-cfgtool(8)"),
    AdvisedCommand(
        "corosync-cfgtool -n", "the links to each other node, with their MTU", "corosync-cfgtool(8)", "corosync 3.1.1"
    ),
    AdvisedCommand(
        "corosync-cmapctl -m stats", "corosync's own figures, of each link among them", "corosync-cmapctl(8)"
    ),
    AdvisedCommand("ping -D ADDRESS", "with the time of each answer", "ping(8)"),
    AdvisedCommand("ip -s link", "packets, errors and drops of each card", "ip-link(8)"),
    AdvisedCommand("ip route get ADDRESS", "which card and which route lead there", "ip-route(8)"),
    AdvisedCommand("ethtool -K CARD tso off gso off", "the processor cuts packets, not the card", "ethtool(8)"),
    AdvisedCommand("ethtool -S CARD", "the card's own counters of errors", "ethtool(8)"),
    AdvisedCommand("ping -M do -s BYTES ADDRESS", "does a packet of full size pass?", "ping(8)"),
    AdvisedCommand("tcpdump -i CARD -s 0 -w FILE", "writes whole packets into a file", "tcpdump(1)"),
    AdvisedCommand("tcpdump -i CARD -s 0 -w FILE udp port 5405", "the same of corosync's link 0 alone", "tcpdump(1)"),
    AdvisedCommand(
        "tcpdump -n -i CARD udp port 5405", "shows who sends on corosync's link 0, packet by packet", "tcpdump(1)"
    ),
    AdvisedCommand("tshark -G folders", "where Wireshark looks for plugins, and for all else", "tshark(1)"),
    AdvisedCommand("tcpdump -U -w -", "sends each packet on at once", "tcpdump(1)"),
    AdvisedCommand(
        "tcpdump -i CARD --immediate-mode -U -s 0 -w - udp portrange 5405-5412",
        "the same of all of corosync's links",
        "tcpdump(1)",
    ),
    AdvisedCommand("ssh -C HOST", "compresses what goes over the link", "ssh(1)"),
    AdvisedCommand("pveperf", "a short test of this machine, its disk's syncs among it", "pve-docs: pveperf.adoc"),
    AdvisedCommand("qmrestore FILE VMID", "makes a virtual machine of its backup", "qmrestore(1)"),
    AdvisedCommand("qm unlock VMID", "takes away the lock that a broken task left", "qm(1)"),
    AdvisedCommand("qm disk rescan --vmid VMID", "finds disks that no configuration names", "qm(1)"),
    AdvisedCommand("qm start VMID", "starts a virtual machine, or says why it cannot", "qm(1)"),
    AdvisedCommand("qm start VMID --timeout 300", "the same, with so many seconds for it", "qm(1)"),
    AdvisedCommand("qm stop VMID", "switches a virtual machine off, like pulling its plug", "qm(1)"),
    AdvisedCommand("qm migrate VMID NODE --online", "moves a virtual machine while it runs", "qm(1)"),
    AdvisedCommand("qm migrate VMID NODE --online --with-local-disks", "copies its disks, too", "qm(1)"),
    AdvisedCommand("pvesr delete JOB --force", "forgets a replication; its copy stays", "pvesr(1)"),
    AdvisedCommand("pct restore VMID FILE", "makes a container of its backup", "pct(1)"),
    AdvisedCommand(
        "sqlite3 COPY 'DELETE FROM tree WHERE inode = INODE'", "takes a row out of a config.db", "database.c"
    ),
    AdvisedCommand("dpkg -l PACKAGE", "the installed version", "dpkg(1)"),
    AdvisedCommand("dpkg --configure -a", "ends an update that was broken off", "dpkg(1)"),
    AdvisedCommand(
        "proxmox-boot-tool kernel pin VERSION", "starts this kernel from now on", "pve-docs: system-booting.adoc"
    ),
    AdvisedCommand("mount -o remount,rw /", "makes the root file system writable", "mount(8)"),
    AdvisedCommand("reboot -f", "restarts at once, without services", "reboot(8)"),
    AdvisedCommand("qm disk rescan", "finds disks of guests that no configuration names", "qm(1)"),
    AdvisedCommand("pvesm status", "which storages answer on this node", "pvesm(1)"),
    AdvisedCommand("chronyc tracking", "whom the clock of this machine follows, and how far off it is", "chronyc(1)"),
    AdvisedCommand("smartctl -a DISK", "what the disk says of its own health", "smartctl(8)"),
    AdvisedCommand("df -h", "free space", "df(1)"),
    AdvisedCommand("du -xsh /*", "how much lies in each folder of the root's own file system", "du(1)"),
    AdvisedCommand(
        "pvesm set STORAGE --is_mountpoint yes", "it counts as away while nothing is mounted there", "pvesm(1)"
    ),
    AdvisedCommand("pvesm set STORAGE --disable 1", "no node uses that storage any more; 0 undoes it", "pvesm(1)"),
    AdvisedCommand(
        "pvesm set STORAGE --preallocation off", "new disks take their room only when it is needed", "pvesm(1)"
    ),
    AdvisedCommand("umount -f -l FOLDER", "takes away a mount whose server is silent", "umount(8)"),
)
