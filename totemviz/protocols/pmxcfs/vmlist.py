"""The list of VM and container configurations, which keeps VMIDs unique across the cluster."""

import re
from collections.abc import Sequence

import msgspec

_GUEST_PATH = re.compile(
    r"nodes/(?P<node>[A-Za-z0-9](?:[A-Za-z0-9-]*[A-Za-z0-9])?)/(?P<kind>qemu-server|openvz|lxc)/(?P<vmid>[1-9][0-9]*)\.conf"
)
_GUEST_DIRECTORY = re.compile(r"nodes/[A-Za-z0-9](?:[A-Za-z0-9-]*[A-Za-z0-9])?/(?:qemu-server|openvz|lxc)")
_TYPE_BY_DIRECTORY = {"qemu-server": "qemu", "openvz": "openvz", "lxc": "lxc"}
_VMID_MAX = 2**32 - 1
_NOT_A_DIRECTORY = "vmlist_add_dir: assertion 'subdir->type == DT_DIR' failed"
"""What pmxcfs logs if a file has the path of a guest directory, such as `nodes/pve1/lxc`."""

DIRECTORY_BY_GUEST_TYPE = {type_: directory for directory, type_ in _TYPE_BY_DIRECTORY.items()}
"""The subdirectory of `nodes/NODE` that holds the configurations of each type of guest."""


class GuestPath(msgspec.Struct, frozen=True):
    """The parts of a guest configuration path: VMID, type (qemu, openvz, or lxc), and node name."""

    vmid: int
    type: str
    node: str


class GuestLocation(msgspec.Struct, frozen=True):
    """The type of a guest (qemu, openvz, or lxc), and the name of the node that holds its configuration."""

    type: str
    node: str


class DuplicateVmidError(ValueError):
    """An invalid guest list: a VMID is used twice, or a guest directory is a file.

    The message is the line that pmxcfs logs. `additional_errors` holds any further errors in the same tree.
    """

    additional_errors: Sequence[DuplicateVmidError] = ()

    @property
    def messages(self) -> list[str]:
        """The log lines of this error and of all additional errors."""
        return [str(error) for error in (self, *self.additional_errors)]


def parse_guest_path(path: str) -> GuestPath | None:
    """Parse a path such as `nodes/pve1/qemu-server/100.conf`, or return None if it isn't a guest configuration."""
    match = _GUEST_PATH.fullmatch(path)
    if match is None or int(match["vmid"]) > _VMID_MAX:
        return None
    return GuestPath(int(match["vmid"]), _TYPE_BY_DIRECTORY[match["kind"]], match["node"])


class GuestList:
    """The VMs and containers that have a configuration file in /etc/pve. `guests` maps each VMID to its location."""

    def __init__(self) -> None:
        self.guests: dict[int, GuestLocation] = {}

    def exists_elsewhere(self, guest: GuestPath) -> bool:
        """Return whether the guest's VMID is already used on another node or by another type of guest."""
        location = self.guests.get(guest.vmid)
        return location is not None and (location.type, location.node) != (guest.type, guest.node)

    def register(self, guest: GuestPath) -> None:
        """Add a guest, or update its type and node if its VMID is already listed."""
        self.guests[guest.vmid] = GuestLocation(guest.type, guest.node)

    def drop(self, vmid: int) -> None:
        """Remove the guest with this VMID, if it is listed."""
        self.guests.pop(vmid, None)

    def rebuild(self, paths: list[str]) -> None:
        """Rebuild the list from the paths of all files (`memdb.c: memdb_recreate_vmlist`).

        Raises:
            DuplicateVmidError: The paths conflict. The list is rebuilt anyway.
        """
        self.guests = {}
        duplicates = []
        for guest in filter(None, map(parse_guest_path, paths)):
            if guest.vmid in self.guests:
                duplicates.append(guest.vmid)
            else:
                self.register(guest)
        errors = [DuplicateVmidError(f"detected duplicate VMID {vmid}") for vmid in duplicates]
        errors += [DuplicateVmidError(_NOT_A_DIRECTORY) for path in paths if _GUEST_DIRECTORY.fullmatch(path)]
        if errors:
            first, *others = errors
            first.additional_errors = others
            raise first
