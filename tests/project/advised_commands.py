"""The only commands that totemviz can recommend for a real cluster.

Advice can recommend a command that only reads, or one small step that is easy to undo, together with its risk. For
anything else, it says what has to be achieved and links to the Proxmox VE manual (`linked_sections.py`).

An uppercase word is a placeholder for one argument. Options can be left out.
"""

READ_ONLY_COMMANDS = (
    "ceph -s",
    "ceph health detail",
    "chronyc tracking",
    "corosync-cfgtool -s",
    "corosync-cmapctl -m stats KEY",
    "corosync-cpgtool",
    "corosync-quorumtool -s",
    "date",
    "df -h DIRECTORY",
    "du -xsh /*",
    "ethtool NIC",
    "ethtool -S NIC",
    "findmnt DIRECTORY",
    "findmnt -T DIRECTORY",
    "ha-manager status",
    "hostname",
    "ip address",
    "ip link",
    "ip route get ADDRESS",
    "ip -s link",
    "ipmitool sel list",
    "journalctl --list-boots",
    "journalctl -b BOOT -f -k -n COUNT -t TAG -u UNIT --file FILE --no-pager --since TIME --until TIME -o FORMAT",
    "ls DIRECTORY",
    "ls -d /etc/pve /dev/fuse",
    "lsblk -o COLUMNS",
    "lvs",
    "multipath -ll",
    "pgrep -a PROCESS",
    "ping ADDRESS",
    "ping -c COUNT -i SECONDS ADDRESS",
    "ping -M do -s BYTES ADDRESS",
    "ps -T -C PROCESS",
    "pvecm nodes",
    "pvecm status",
    "pveperf DIRECTORY",
    "pvesm list STORAGE",
    "pvesm status",
    "sha256sum FILE FILE",
    "smartctl -a DISK",
    "ssh HOST",
    "ssh -C HOST",
    "systemctl status UNIT UNIT",
    "systemd-analyze critical-chain",
    "tcpdump -i NIC -n -s 0 -U -w FILE --immediate-mode udp port 5405",
    "tcpdump -i NIC -n -s 0 -C MEGABYTES -W COUNT -Z root -U -w FILE --immediate-mode udp portrange 5405-5412",
    "tshark -G folders",
    "uptime",
    "zpool iostat -vl SECONDS",
    "zpool status -v",
)

SMALL_STEPS = {
    "corosync-cfgtool -r": "can delay",
    "dd if=/dev/urandom of=/var/tmp/disk-test bs=1M count=1024 conv=excl,fsync": "fenced",
    "rm /var/tmp/disk-test": "delete",
    "systemctl restart pve-cluster": "fenced",
    "systemctl stop corosync": "fenced",
    "umount -l /etc/pve": "while pmxcfs is running",
}
"""The steps that are easy to undo, each with the words that must state its risk in the same text."""

ADMIN_PROGRAMS = (
    "apt", "apt-get", "ceph", "chmod", "chown", "corosync-keygen", "cp", "crm", "dd", "dpkg", "fsck", "ifdown",
    "ifreload", "ifup", "iptables", "kill", "killall", "mkfs", "mount", "mv", "nft", "pcs", "pct", "pkill", "pmxcfs",
    "poweroff", "proxmox-boot-tool", "pveceph", "pvesh", "pvesr", "qm", "qmrestore", "reboot", "rm", "rmdir", "rsync",
    "scp", "sed", "shutdown", "sqlite3", "sudo", "sysctl", "umount", "update-grub", "zfs",
)  # fmt: skip
"""Programs that are allowed only as listed above. The test finds them even without a word such as "run" before them."""
