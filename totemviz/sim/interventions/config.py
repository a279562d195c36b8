"""Changes to the corosync configuration and to quorum."""

from functools import partial
from typing import TYPE_CHECKING, Literal

from totemviz.events.events import EventId, ToolAnswered
from totemviz.protocols.corosync.conf import ConfError, CorosyncConf, dump
from totemviz.protocols.corosync.effects import CpgError
from totemviz.protocols.corosync.vote_table import compute_majority
from totemviz.protocols.pmxcfs.corosync_conf import COROSYNC_CONF, HOST_PATH
from totemviz.protocols.totem.config import TOTEM_KEYS
from totemviz.sim.conf_edits import EDITABLE_KEY_PATTERN, copy_with_totem_key, edit_conf_text
from totemviz.sim.host import pve_commands
from totemviz.sim.host.processes import IPC_NS
from totemviz.sim.interventions.base import FieldError, Intervention, NoEffect, find_address_change_error

if TYPE_CHECKING:
    from totemviz.sim.interventions.cluster_plan import ClusterPlan
    from totemviz.sim.interventions.simulation_api import SimulationApi

RELOADABLE_KEYS = tuple(key for key in TOTEM_KEYS if key not in ("heartbeat_failures_allowed", "max_network_delay"))
"""The `totem` keys that take effect on a reload (`totemconfig.c: totem_volatile_config_read`).

The two heartbeat keys are excluded, because only `totemsrp_initialize` uses them.
"""


MAX_EXPECTED_VOTES = 255
"""The highest useful number of expected votes, because votequorum stores the quorum in 8 bits."""


class SetTimeout(Intervention, frozen=True, kw_only=True, tag="set_timeout"):
    """Set a corosync timeout on all nodes, overriding their corosync.conf files.

    `key` is a key of the `totem` section that a reload can change, such as `token`. `value` has the same unit as in
    corosync.conf, which is milliseconds for timeouts. Derived timeouts change too, but running timers keep their
    deadlines. A real cluster has no such command. Use `edit_conf` to simulate the real procedure.
    """

    key: str
    value: int

    @property
    def bare_key(self) -> str:
        """The key without its optional `totem.` prefix."""
        return self.key.removeprefix("totem.")

    def validate_fields(self, conf: CorosyncConf) -> FieldError:
        if self.bare_key not in RELOADABLE_KEYS:
            return "key", f"totem.{self.bare_key} can't be changed by a reload; use one of {', '.join(RELOADABLE_KEYS)}"
        try:
            self.get_resulting_conf(conf)
        except ConfError as error:
            return "value", error.message
        return None

    def get_resulting_conf(self, conf: CorosyncConf) -> CorosyncConf:
        return copy_with_totem_key(conf, self.bare_key, self.value)

    def explain_inapplicable(self, plan: ClusterPlan) -> str:
        if plan.might_edit_conf:
            return ""
        if self.bare_key == "token_coefficient" and len(plan.conf.nodes) <= 2:
            return "totem.token_coefficient applies only with three or more nodes; set totem.token instead"
        # Setting a derived timeout to its current value keeps it from following a later change of the token timeout.
        if self.bare_key != "token" or plan.might_undo(self.action_name):
            return ""
        is_unchanged = self.get_resulting_conf(plan.conf).totem == plan.conf.totem
        return f"totem.token is already {self.value}; use another value" if is_unchanged else ""

    def restores_setting(self, world: SimulationApi) -> bool:
        try:
            return self.get_resulting_conf(world.conf_at_start).totem == world.conf_at_start.totem
        except ConfError:  # The value is valid only together with an earlier change.
            return False

    def apply(self, world: SimulationApi, event: EventId) -> None:
        world.override_conf(partial(copy_with_totem_key, key=self.bare_key, value=self.value), event)


class EditConf(Intervention, frozen=True, kw_only=True, tag="edit_conf"):
    """Edit corosync.conf on `node`, and set `key` (such as `totem.token`) to `value`.

    An empty `value` deletes the key. If `file` is `/etc/pve/corosync.conf` (the default), pmxcfs copies it to all nodes
    and corosync reloads it. A change to `/etc/corosync/corosync.conf` affects only this node, at its next start or
    reload. `increment_version` increments `config_version`, so that corosync can detect an outdated file.

    Nodes and interfaces are counted from 0, as in `nodelist.node.0.quorum_votes`. A node's address can't be changed.
    """

    needs_power = True

    node: int
    key: str
    value: str = ""
    file: Literal["/etc/pve/corosync.conf", "/etc/corosync/corosync.conf"] = "/etc/pve/corosync.conf"
    increment_version: bool = True

    def explain_delayed_effect(self, world: SimulationApi) -> str:
        return "corosync reads this file only at its next start or reload" if self.file == HOST_PATH else ""

    def validate_fields(self, conf: CorosyncConf) -> FieldError:
        if not EDITABLE_KEY_PATTERN.fullmatch(self.key):
            return "key", f"can't edit {self.key!r}; use a key such as totem.token or nodelist.node.0.quorum_votes"
        has_brace = "{" in self.value or "}" in self.value
        if has_brace or not self.value.isprintable():
            return "value", f"{self.value!r} isn't valid on a single line of corosync.conf"
        try:
            text = edit_conf_text(dump(conf), self.key, self.value, increment_version=False)
        except ConfError as error:
            return "key", error.message
        message = find_address_change_error(conf, text)
        return ("key", message) if message else None

    def apply(self, world: SimulationApi, event: EventId) -> None:
        host = world.hosts[self.node]
        is_local = self.file == HOST_PATH
        if is_local:
            old_content = host.host_conf.content
        else:
            old_content = None if host.pmxcfs is None else host.pmxcfs.memdb.read(COROSYNC_CONF)
        text = (old_content or b"").decode(errors="replace")
        try:
            content = edit_conf_text(
                text, key=self.key, value=self.value, increment_version=self.increment_version
            ).encode()
        except ConfError as error:
            host.record(event, ToolAnswered(f"edit {self.file}", str(error)))
            return
        if is_local:
            host.host_conf.content = content
            return
        # Proxmox VE writes the file in the same way, in `atomic_write_conf`.
        program = pve_commands.replace_file(host.processes.read_file, COROSYNC_CONF, f"{COROSYNC_CONF}.new", content)
        world.clients.run(self.node, COROSYNC_CONF, program, event, content=content)


class ReloadConf(Intervention, frozen=True, kw_only=True, tag="reload_conf"):
    """Run `corosync-cfgtool -R` on `node`, which makes all nodes reload their corosync.conf."""

    needs_power = True
    settle_ns = IPC_NS
    node: int

    def apply(self, world: SimulationApi, event: EventId) -> None:
        world.hosts[self.node].reload_conf(event)


class SetQdevicePower(Intervention, frozen=True, kw_only=True, tag="qdevice_power"):
    """Turn the QNetd host off or on, depending on whether `power` is `off` or `on`.

    To cut its network connection instead, use `partition` or `partition_one_way` with `"qnetd"`.
    """

    power: Literal["off", "on"] = "off"

    def validate_fields(self, conf: CorosyncConf) -> FieldError:
        if conf.quorum.device is None:
            hint = "add a 'device' section with a model to the 'quorum' section"
            return "action", f"the cluster's corosync.conf has no QDevice; {hint}"
        return None

    def explain_inapplicable(self, plan: ClusterPlan) -> str:
        if self.power == "on" and not plan.might_undo(self.action_name):
            return "the QNetd host is already on"
        return ""

    def explain_no_effect(self, world: SimulationApi) -> NoEffect | None:
        is_unchanged = world.qnetd is not None and world.qnetd.powered == (self.power == "on")
        return NoEffect(f"the QNetd host is already {self.power}") if is_unchanged else None

    def apply(self, world: SimulationApi, event: EventId) -> None:
        if world.qnetd is not None and not self.explain_no_effect(world):
            world.qnetd.set_power(self.power == "on", event)


class SetExpectedVotes(Intervention, frozen=True, kw_only=True, tag="expected_votes"):
    """Run `pvecm expected` on `node` to set the expected votes to `votes`."""

    needs_power = True
    settle_ns = IPC_NS
    node: int
    votes: int

    def validate_fields(self, conf: CorosyncConf) -> FieldError:
        if not 1 <= self.votes <= MAX_EXPECTED_VOTES:
            return "votes", f"can't set the expected votes to {self.votes}; use 1 to {MAX_EXPECTED_VOTES}"
        return None

    def explain_inapplicable(self, plan: ClusterPlan) -> str:
        qdevice_votes = plan.conf.quorum.device or 0
        total_votes = plan.conf.node_votes + qdevice_votes
        is_unchanged = self.votes == total_votes and total_votes >= plan.conf.expected_votes
        if plan.is_undisturbed and is_unchanged:
            return f"the expected votes are already set to {self.votes}"
        return ""

    def explain_no_effect(self, world: SimulationApi) -> NoEffect | None:
        daemon = world.hosts[self.node].daemon
        if daemon is not None and daemon.votequorum.quorate:
            votequorum = daemon.votequorum
            is_unchanged = votequorum.total_votes == votequorum.us.expected_votes == self.votes
            # The command also lowers a quorum that is left over from a higher value.
            would_lower_quorum = compute_majority(self.votes) < votequorum.quorum
            if is_unchanged and not would_lower_quorum:
                return NoEffect(f"the expected votes are already set to {self.votes}")
        if self._is_blocked_by_qdevice(world):
            return NoEffect("corosync silently ignores the command, because it also expects the QDevice's vote")
        return super().explain_no_effect(world)

    def _is_blocked_by_qdevice(self, world: SimulationApi) -> bool:
        """Return whether only the QDevice's vote keeps the node from quorum (`votequorum.c: recalculate_quorum`)."""
        daemon = world.hosts[self.node].daemon
        if daemon is None or daemon.votequorum.quorate:
            return False
        votes = daemon.votequorum.total_votes
        qdevice_votes = daemon.conf.quorum.device or 0
        meets_requested_quorum = votes >= compute_majority(self.votes)
        meets_quorum_with_qdevice = votes >= compute_majority(votes + qdevice_votes)
        return meets_requested_quorum and not meets_quorum_with_qdevice

    def apply(self, world: SimulationApi, event: EventId) -> None:
        host = world.hosts[self.node]

        def record_reply(error: CpgError) -> None:
            reason = ""
            if error is CpgError.INVALID_PARAM and host.daemon is not None:
                reason = "too_few_votes" if self.votes < host.daemon.votequorum.total_votes else "too_many_votes"
            host.record(event, ToolAnswered(f"pvecm expected {self.votes}", error.name, reason))

        host.processes.call_corosync(
            event,
            lambda daemon: daemon.call_votequorum(world.now_ns, lambda service: service.set_expected(self.votes)),
            record_reply,
        )
