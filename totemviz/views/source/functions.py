"""Tables that map each step of a run to the function responsible for it, which the source panel shows.

A step isn't listed if no protocol rule causes it, as with a user action or a lost packet, or if several rules could
cause it. Each function must fit in the source panel. The functions are only displayed and never called, so private
functions are listed too.
"""

from collections.abc import Callable
from enum import Enum, member

from totemviz.events import events as ev
from totemviz.events.status import State
from totemviz.model.steps.resync import ResyncStage
from totemviz.protocols.corosync.votequorum import Votequorum
from totemviz.protocols.ha import service_transitions
from totemviz.protocols.ha.daemon_base import HaDaemon
from totemviz.protocols.ha.node_status import NodeStatusTracker
from totemviz.protocols.ha.watchdog_mux import WatchdogMux
from totemviz.protocols.pmxcfs import effects as pmxcfs
from totemviz.protocols.pmxcfs.database import Database
from totemviz.protocols.pmxcfs.dcdb import Dcdb, select_leader
from totemviz.protocols.pmxcfs.dfsm import Dfsm
from totemviz.protocols.pmxcfs.lock_timeouts import LockTimers
from totemviz.protocols.totem import effects as totem
from totemviz.protocols.totem import membership, ordering, recovery, token
from totemviz.protocols.totem.state_machine import TotemStateMachine
from totemviz.protocols.totem.states import GatherReason, MembershipState
from totemviz.sim.host.disk_io import HostStorage
from totemviz.sim.host.threads import HostModel
from totemviz.sim.host.watchdog import WatchdogDevice
from totemviz.sim.storage.disk import Disk

type Function = Callable[..., object]


class Case(Enum):
    """A situation that can't be identified from the event type alone. Each value is the function that handles it."""

    WHOLE_VISIT = member(token.handle_token)
    REQUEST = member(token._request_missing)
    RESEND = member(token._resend_requested)
    ARU_UPDATE = member(token._update_aru)
    TOKEN_RESEND = member(token.retransmit_token)
    COMMIT_TOKEN_CREATED = member(membership._record_agreement)
    RECOVERY_RESEND = member(recovery._queue_old_messages)
    WRITE_CONFIRMED = member(Dfsm._apply)
    SHARED_THREAD = member(vars(HostModel)["threads"].fget)  # The property's getter.
    SILENT_HA_DAEMON = member(WatchdogMux._check_client)


BY_EVENT: dict[type, Function] = {
    totem.MessageSubmitted: TotemStateMachine.submit,
    totem.TokenReceived: token.receive,
    totem.RetransmitChecked: token.check_retransmits,
    totem.MessagesMulticast: token.multicast,
    totem.TokenPassed: token.update_and_pass,
    totem.PacketDelivered: ordering.deliver_messages,
    totem.MembershipInstalled: recovery._switch_membership,
    pmxcfs.ChangeQueued: Dfsm._send_change,
    pmxcfs.ChangeApplied: Dcdb.apply_operation,
    pmxcfs.ChangeCommitted: Database.write,
    ev.FsyncStarted: HostStorage._fsync,
    ev.FsyncFinished: HostStorage._fsync,
}


BY_GATHER_REASON: dict[int, Function] = {
    GatherReason.CONSENSUS_TIMEOUT: membership.handle_consensus_timeout,
    GatherReason.TOKEN_LOST_OPERATIONAL: membership.handle_token_loss_in_operational,
    GatherReason.CONSENSUS_EXPIRED: membership.handle_token_loss_in_gather,
    GatherReason.TOKEN_LOST_COMMIT: membership.handle_token_loss_in_commit,
    GatherReason.TOKEN_LOST_RECOVERY: membership.handle_token_loss_in_recovery,
    GatherReason.FAILED_TO_RECEIVE: token._check_aru_progress,
    GatherReason.FOREIGN_MESSAGE_OPERATIONAL: membership.handle_foreign_message_in_operational,
    GatherReason.FOREIGN_MESSAGE_GATHER: membership.handle_foreign_message_in_gather,
    GatherReason.MERGE_OPERATIONAL: membership.handle_foreign_message_in_operational,
    GatherReason.MERGE_GATHER: membership.handle_foreign_message_in_gather,
    GatherReason.MERGE_JOIN: membership.process_join,
    GatherReason.JOIN_OPERATIONAL: membership.handle_join_in_operational,
    GatherReason.JOIN_COMMIT: membership.handle_join_in_commit,
    GatherReason.JOIN_RECOVERY: membership.handle_join_in_recovery,
}

BY_PHASE: dict[MembershipState, Function] = {
    MembershipState.COMMIT: membership.handle_commit_token_in_gather,
    MembershipState.RECOVERY: recovery._plan_recovery,
    MembershipState.OPERATIONAL: recovery._switch_membership,
}

BY_RESYNC_STAGE: dict[ResyncStage, Function] = {
    ResyncStage.COMPARED: Dfsm._handle_sync_start,
    ResyncStage.LEADER_CHOSEN: select_leader,
    ResyncStage.SENT: Dcdb._send_updates,
    ResyncStage.ADOPTED: Dcdb.commit,
}

BY_STATE: dict[State, Function] = {
    State.TOKEN_RESENT: token.retransmit_token,
    State.MESSAGE_RESENT: token._resend_requested,
    State.WRITE_RECOVERED: recovery._queue_old_messages,
    State.REMOVED: recovery._switch_membership,
    State.SEPARATED: recovery._switch_membership,
    State.JOINED: recovery._switch_membership,
    State.NO_QUORUM: Votequorum._update_quorate,
    State.AWAITING_QUORUM: Votequorum._update_quorate,
    State.QUORUM_FORCED: Votequorum._update_quorate,
    State.PMXCFS_SYNCING: Dfsm._on_normal,
    State.CAUGHT_UP: Dcdb.commit,
    State.TREE_REPLACED: select_leader,
    State.LOCK_LOST: HaDaemon.acquire_lock,
    State.AWAITING_LOCK: NodeStatusTracker.fence,
    State.GUEST_REASSIGNED: service_transitions._next_state_recovery,
}

BY_SIMULATED_STATE: dict[State, Function] = {
    **BY_STATE,
    State.FSYNC_STALLED: HostStorage._fsync,
    State.PMXCFS_BLOCKED: Disk.start_io,
    State.COROSYNC_BLOCKED: HostStorage._store_ring_id,
    State.LOCK_EXPIRED: LockTimers.check_expired,
    State.FENCED: WatchdogDevice._check_timeout,
}
"""`BY_STATE`, extended with the states whose exact cause is known only in a simulation."""

BY_ENDED_STATE: dict[State, Function] = {
    State.REMOVED: recovery._switch_membership,
    State.SEPARATED: recovery._switch_membership,
    State.NO_QUORUM: Votequorum._update_quorate,
    State.AWAITING_QUORUM: Votequorum._update_quorate,
    State.LOCK_LOST: HaDaemon.acquire_lock,
}
