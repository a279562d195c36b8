"""The placement of one guest at a point in a timeline."""

import msgspec


class GuestSnapshot(msgspec.Struct, frozen=True):
    """Where a guest belongs, and where it runs.

    Attributes:
        name: The HA service ID, such as `vm:130`.
        home: The ID of the node that has the guest's configuration, or 0 if it is unknown.
        runs_on: The nodes that run the guest. With more than one, several instances write to the same disk.
        state: The guest's state according to the HA master.
        ran_twice_on: The nodes on which the guest has ever run while it was also running on another node.
    """

    name: str
    home: int = 0
    runs_on: tuple[int, ...] = ()
    state: str = ""
    ran_twice_on: tuple[int, ...] = ()

    @property
    def vmid(self) -> str:
        """The guest's numeric ID, such as `130` for `vm:130`."""
        _, _, vmid = self.name.partition(":")
        return vmid
