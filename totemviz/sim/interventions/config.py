"""What can be done to corosync.conf, to what corosync has read from it, and to the quorum."""

from __future__ import annotations

from functools import partial
from typing import TYPE_CHECKING, Literal

from totemviz.corosync.conf import ConfError, CorosyncConf
from totemviz.pmxcfs.corosync_conf import COROSYNC_CONF, HOST_PATH
from totemviz.sim.conf_edits import KEY, edited, with_key
from totemviz.sim.host import pve_commands
from totemviz.sim.interventions.base import Intervention, Problem
from totemviz.totem.config import KEYS as TOTEM_KEYS
from totemviz.trace.events import ToolAnswered

if TYPE_CHECKING:
    from totemviz.sim.world import World

RELOADED_KEYS = tuple(key for key in TOTEM_KEYS if key not in ("heartbeat_failures_allowed", "max_network_delay"))
"""Keys of the totem section that take effect when a running corosync reads its file again: all that ``totemconfig.c:
totem_volatile_config_read`` reads, but the two of which ``totemsrp_initialize`` makes the heartbeat timeout once.
"""


VOTES_MAX = 255
"""votequorum keeps the quorum in 8 bits; more expected votes than this make no sense to it."""


class SetTimeout(Intervention, frozen=True, kw_only=True, tag="set_timeout"):
    """Change a key of the totem section on all nodes at once, whatever their files say, later starts included.

    What derives from the key follows it; a timer that runs keeps the time it was started with. No real cluster can do
    that: there one edits the file (``edit_conf``).
    """

    key: str
    value: int

    @property
    def bare_key(self) -> str:
        """The key without its section, which may be written as in ``edit_conf``."""
        return self.key.removeprefix("totem.")

    def problem(self, conf: CorosyncConf) -> Problem:
        if self.bare_key not in RELOADED_KEYS:
            return "key", f"totem.{self.bare_key} does not change at a reload; use one of {', '.join(RELOADED_KEYS)}"
        try:
            self.conf_after(conf)
        except ConfError as error:
            return "value", str(error).split(": ", 1)[-1]
        return None

    def conf_after(self, conf: CorosyncConf) -> CorosyncConf:
        return with_key(conf, self.bare_key, self.value)

    def do(self, world: World, event: int) -> None:
        world.force(partial(with_key, key=self.bare_key, value=self.value), event)


class EditConf(Intervention, frozen=True, kw_only=True, tag="edit_conf"):
    """An administrator on ``node`` edits a corosync.conf: ``key`` (such as ``totem.token``) gets ``value``.

    ``value`` empty: the line is deleted. ``file`` is the cluster's, which pmxcfs then copies to every node's
    /etc/corosync and has all corosyncs read; or the node's own there, which corosync reads at its next start or reload
    and nobody copies. ``bump``: config_version goes up by one, as it must for the others to take the file for newer.
    """

    node: int
    key: str
    value: str = ""
    file: Literal["/etc/pve/corosync.conf", "/etc/corosync/corosync.conf"] = "/etc/pve/corosync.conf"
    bump: bool = True

    def problem(self, conf: CorosyncConf) -> Problem:
        if not KEY.fullmatch(self.key):
            return "key", f"{self.key!r} is no key of corosync.conf; use e.g. totem.token or quorum.two_node"
        if not self.value.isprintable() or set(self.value) & set("{}"):
            return "value", f"{self.value!r} does not fit into a line of corosync.conf"
        return None

    def do(self, world: World, event: int) -> None:
        host, clients, own = world.hosts[self.node], world.clients, self.file == HOST_PATH
        tree = None if host.pmxcfs is None else host.pmxcfs.memdb.read(COROSYNC_CONF)
        text = ((host.host_conf.content if own else tree) or b"").decode(errors="replace")
        try:
            content = edited(text, key=self.key, value=self.value, bump=self.bump).encode()
        except ConfError as error:
            host.record(event, ToolAnswered(f"edit {self.file}", str(error)))
            return
        if own:
            host.host_conf.content = content
            return
        # as Proxmox' own tools do (atomic_write_conf)
        program = pve_commands.replace_file(host.processes.look, COROSYNC_CONF, f"{COROSYNC_CONF}.new", content)
        clients.run(self.node, COROSYNC_CONF, program, event, size=len(content))


class ReloadConf(Intervention, frozen=True, kw_only=True, tag="reload_conf"):
    """``corosync-cfgtool -R`` on ``node``: every corosync of the cluster reads its own file again."""

    node: int

    def do(self, world: World, event: int) -> None:
        world.hosts[self.node].reload_conf(event)


class QuorumDevice(Intervention, frozen=True, kw_only=True, tag="quorum_device"):
    """The machine that has the extra vote loses its ``power``, or gets it back.

    Who gets the vote it decides itself. Its lines are cut with ``cut`` and ``cut_one_way``, where it is node 0.
    """

    power: Literal["off", "on"] = "off"

    def problem(self, conf: CorosyncConf) -> Problem:
        if conf.quorum.device is None:
            mend = "add 'device {' with a model to its quorum"
            return "action", f"the cluster's corosync.conf has no quorum device; {mend}"
        return None

    def needless(self, world: World) -> str:
        is_so = world.device is not None and world.device.powered == (self.power == "on")
        return f"the quorum device is {self.power} already" if is_so else ""

    def do(self, world: World, event: int) -> None:
        if world.device is not None:
            world.device.set_power(self.power == "on", event)


class ExpectedVotes(Intervention, frozen=True, kw_only=True, tag="expected_votes"):
    """An operator on ``node`` tells the cluster how many votes to expect (``pvecm expected VOTES``)."""

    node: int
    votes: int

    def problem(self, conf: CorosyncConf) -> Problem:
        if not 1 <= self.votes <= VOTES_MAX:
            return "votes", f"{self.votes} votes cannot be expected; use 1 to {VOTES_MAX}"
        return None

    def do(self, world: World, event: int) -> None:
        host = world.hosts[self.node]
        host.processes.ask_corosync(
            event,
            lambda daemon: daemon.ask_votequorum(world.now_ns, lambda service: service.set_expected(self.votes)),
            lambda error: host.record(event, ToolAnswered(f"pvecm expected {self.votes}", error.name)),
        )
