"""The bodies of the events about high availability: its daemons, the watchdog, and the guests.

`totemviz.events.events` registers them and makes them available with all other events.
"""

from totemviz.protocols.totem.effects import Observation


class LrmStateChanged(Observation, frozen=True, gc=False, tag="lrm_state_changed"):
    """The node's LRM changed state, to `wait_for_agent_lock`, `active`, `maintenance`, or `lost_agent_lock`.

    `old` and `new` are the names of the two states. If a simulated LRM has exited, `new` is `stopped`.
    """

    old: str
    new: str


class WatchdogFed(Observation, frozen=True, gc=False, tag="watchdog_fed"):
    """The LRM holds its lock and sent a keepalive to watchdog-mux."""


class WatchdogDisarmed(Observation, frozen=True, gc=False, tag="watchdog_disarmed"):
    """The LRM closed its connection to watchdog-mux cleanly, so it no longer has to send keepalives."""


class WatchdogWarned(Observation, frozen=True, gc=False, tag="watchdog_warned"):
    """An HA daemon has sent watchdog-mux no keepalive for `silent_s`, and 10 seconds remain."""

    silent_s: int


class WatchdogExpired(Observation, frozen=True, gc=False, tag="watchdog_expired"):
    """The watchdog-mux daemon stopped updating the watchdog device, so the node will be reset.

    `silent_s` is the time since the last keepalive. It is 0 if an HA daemon exited without closing its watchdog
    connection cleanly.
    """

    silent_s: int


class WatchdogChanged(Observation, frozen=True, gc=False, tag="watchdog_changed"):
    """The state or the deadline of the node's watchdog changed.

    Attributes:
        state: `idle`, `armed`, `paused` (watchdog-mux is paused), `expired` (updates no longer count), or `broken`.
        reset_ns: The virtual time of the reset if no more updates come, or -1 if there is none or it isn't known.
    """

    state: str
    reset_ns: int = -1


class HaLockChanged(Observation, frozen=True, gc=False, tag="ha_lock_changed"):
    """The LRM acquired its HA lock, failed to renew it, or gave it up.

    `state` is `held`, `lost`, or `released`. While watchdog-mux isn't running, each renewal is also reported as `held`.
    In a log, a successful attempt is `regained`. Later renewals aren't logged, so the lock's age is unknown.
    """

    state: str


class NodeFenced(Observation, frozen=True, gc=False, tag="node_fenced"):
    """The watchdog reset this node. `stays_off` is true if a simulated node isn't going to boot again."""

    stays_off: bool = False


class HaStateChanged(Observation, frozen=True, gc=False, omit_defaults=True, tag="ha_state_changed"):
    """The CRM on this node changed its own state or, as the master, the state of a node, a service, or the HA stack.

    `subject` is `crm`, `node`, `service`, or `stack`. `name` is the node name or the service ID, such as `vm:100`.
    `old` and `new` are the names of the two states. The stack is `armed`, `disarming`, or `disarmed`.
    """

    subject: str
    name: str
    old: str
    new: str


class HaCommandIgnored(Observation, frozen=True, gc=False, tag="ha_command_ignored"):
    """The HA master on this node read a command from its queue, and didn't carry it out.

    `command` is the queued line, such as `migrate vm:100 pve2`. `reason` is `unknown_service`, `node_not_online`,
    `node_affinity` (a rule doesn't allow the move), `disarmed`, `not_needed` (the requested state already applies),
    `state_changed` (the service entered another state first, which discards a pending command), or `invalid`.
    """

    command: str
    reason: str


class GuestConfigPlaced(Observation, frozen=True, gc=False, tag="guest_config_placed"):
    """The configuration file of a guest is now on this node, regardless of where the guest runs.

    `guest` is the HA service ID, such as `vm:100`.
    """

    guest: str


class GuestStarted(Observation, frozen=True, gc=False, tag="guest_started"):
    """A guest is now running on this node.

    Attributes:
        guest: The HA service ID, such as `vm:100`.
        source: The ID of the node that the guest was live-migrated from, or 0 if it was started here.
        twice: Whether the guest is also running on another node.
    """

    guest: str
    source: int = 0
    twice: bool = False


class GuestStartFailed(Observation, frozen=True, gc=False, tag="guest_start_failed"):
    """The LRM on this node tried to start a guest, and failed. `guest` is the HA service ID, such as `vm:100`."""

    guest: str


class GuestNotFound(Observation, frozen=True, gc=False, tag="guest_not_found"):
    """The LRM on this node was to run a guest, but didn't see its configuration file here, and reported a failure.

    `guest` is the HA service ID, such as `vm:100`. The guest might be running on this node anyway.
    """

    guest: str


class GuestCopyChanged(Observation, frozen=True, gc=False, tag="guest_copy_changed"):
    """A manual migration started or stopped copying a guest from this node to another node.

    `guest` is the HA service ID, such as `vm:100`. `target` is the ID of the other node. `is_copying` is false when the
    copy has ended, with or without success.
    """

    guest: str
    target: int
    is_copying: bool


class GuestMigrationFailed(Observation, frozen=True, gc=False, tag="guest_migration_failed"):
    """A guest stays on this node, because its migration has failed, for example for lack of quorum on either node.

    `guest` is the HA service ID, such as `vm:100`. `target` is the ID of the node that it was to move to.
    """

    guest: str
    target: int


class GuestStopped(Observation, frozen=True, gc=False, tag="guest_stopped", omit_defaults=True):
    """A guest is no longer running on this node.

    `guest` is the HA service ID, such as `vm:100`. `reason` is `stopped`, `moved`, `crashed`, or `host` (the node went
    down).
    """

    guest: str
    reason: str
