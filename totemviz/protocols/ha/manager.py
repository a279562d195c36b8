"""The HA master's main loop, which updates nodes, runs commands, and advances services.

A service is an HA-managed guest, identified by a service ID such as `vm:100`. The LRM (local resource manager) of each
node runs the commands that the master assigns to it. Source: `Manager.pm`.
"""

import hashlib
from base64 import b64encode
from collections.abc import Collection

import msgspec

from totemviz.protocols.ha import file_formats
from totemviz.protocols.ha.affinity_rules import resolve_rules
from totemviz.protocols.ha.cluster_fs import ClusterFs
from totemviz.protocols.ha.crm_commands import execute_crm_command
from totemviz.protocols.ha.node_status import NodeStatusTracker
from totemviz.protocols.ha.placement import PlacementScheduler
from totemviz.protocols.ha.service_transitions import SERVICE_STATES, STATES_DEFERRING_DISARM, ServiceContext
from totemviz.protocols.ha.states import HaNodeState, ServiceState
from totemviz.protocols.ha.syscalls import DaemonProcessApi, HaCoroutine, ReadFileCall, WriteFileCall

_FREEZABLE_STATES = (ServiceState.STARTED, ServiceState.STOPPED, ServiceState.REQUEST_STOP)
_FENCING_STATES = (ServiceState.FENCE, ServiceState.RECOVERY)


def _format_field(name: str, value: str | int | file_formats.MigrationOptions) -> str:
    """Return a field of `ServiceStatus` as the master logs it in a state change."""
    if isinstance(value, dict):
        return f"migrate-options = {file_formats.format_migration_options(value)}"
    return f"{name} = {value}"


class HaManager:
    """The state and logic of the HA master, which decides where the HA-managed guests run.

    pve-ha-crm creates it when it becomes the master, and then calls `run_round` every 10 seconds.

    Args:
        host: The process of pve-ha-crm.
        fs: That daemon's interface to /etc/pve.
        previous_status: The content of `ha/manager_status`, from which the master resumes. It is updated in place.
    """

    def __init__(self, host: DaemonProcessApi, fs: ClusterFs, previous_status: file_formats.ManagerStatus) -> None:
        self.host = host
        self.fs = fs
        self.status = previous_status
        self.status.master_node = host.name
        self.services = previous_status.service_status
        self.nodes = NodeStatusTracker(host, fs, previous_status.node_status)
        self.placement = PlacementScheduler((), ())
        self.lrm_modes: dict[str, str] = {}
        """The mode of each node's LRM, by node name."""
        self.disarmed = False
        self._rules: list[file_formats.NodeAffinityRule] = []
        self._rule_inputs: object = None
        """The file contents and node names from which `_rules` was last read."""
        self._uid_counter = 0

    def run_round(self) -> HaCoroutine[None]:
        """Update the node states, execute queued commands, advance each service, and write `ha/manager_status`.

        Call this with `yield from`, after `fs.refresh`. It also fences the nodes that need it. The round ends early if
        the master's own node appears to be offline. The source is `Manager.pm: manage`.

        Raises:
            SyscallError: An operation on /etc/pve failed during the round.
        """
        online = self.fs.cluster.online
        results = yield from self._read_lrm_statuses()
        self.nodes.update(online, self.lrm_modes)
        if self.nodes[self.host.name] not in (HaNodeState.ONLINE, HaNodeState.MAINTENANCE):
            self.host.log("info", "master seems offline")
            return
        resources = yield from self.fs.read_resources()
        if self.status.disarm is None:
            self._sync_services_with_config(resources)
        yield from self._read_rules()
        self._count_guests()
        for command in (yield from self.fs.pop_crm_commands()):
            execute_crm_command(self, command, resources)
        service_ids: Collection[str] = self.services
        if self.status.disarm is not None:
            service_ids = self._services_blocking_disarm()
            self._suspend_services(self.status.disarm)
            if not service_ids:
                yield from self._finish_disarming(self.status.disarm)
                return
        self.disarmed = False
        repeat = True
        while repeat:
            moved = yield from self._advance_services(service_ids, resources, results)
            fenced = yield from self._fence_nodes()
            repeat = moved or fenced
        yield from self._write_status()

    def change_service_state(
        self, sid: str, new_state: ServiceState, **fields: str | int | file_formats.MigrationOptions
    ) -> None:
        """Move a service to a new state, log the change, and give the service a new command ID.

        The target, migration options, timeout, running flag, and pending command are reset first.

        Args:
            sid: The service ID, such as `vm:100`.
            new_state: A state that can follow the current one, according to `SERVICE_STATES`.
            **fields: The `ServiceStatus` fields to set, such as `target="pve2"`.
        """
        service = self.services[sid]
        assert new_state in SERVICE_STATES[service.state].to, f"{sid}: {service.state} does not lead to {new_state}"
        details = ", ".join(_format_field(key, value) for key, value in sorted(fields.items()))
        text = f"service '{sid}': state changed from '{service.state}' to '{new_state}'"
        self.host.log("info", f"{text}  ({details})" if details else text)
        self.host.report_state_change("service", sid, service.state, new_state)
        if service.cmd:
            task, *_ = service.cmd
            requested_state = ServiceState.REQUEST_STOP if task == "stop" else task
            if new_state != requested_state:
                self._report_discarded_command(sid, "state_changed")
        service.state = new_state
        service.uid = self.make_uid(new_state)
        service.target = ""
        service.migrate_options = {}
        service.timeout = None
        service.running = 0
        service.cmd = []
        for key, value in fields.items():
            setattr(service, key, value)
        self.placement.set_usage(sid, SERVICE_STATES[new_state].get_used_nodes(service))

    def _report_discarded_command(self, sid: str, reason: str) -> None:
        """Report that a service's pending command won't run. The real master logs nothing."""
        task, argument, *_ = self.services[sid].cmd
        self.host.report_ignored_command(f"{task} {sid} {argument}", reason)

    def make_uid(self, state: str) -> str:
        """Return a new unique ID for a command to an LRM. `state` is the service state, and only goes into the hash."""
        self._uid_counter += 1
        seed = f"{state}{self.host.name}{self.host.pid}{self.host.now_s}{self._uid_counter}".encode()
        return b64encode(hashlib.md5(seed, usedforsecurity=False).digest()).decode().rstrip("=")

    def _read_lrm_statuses(self) -> HaCoroutine[dict[str, file_formats.CommandResult]]:
        """Update `lrm_modes` from the LRM status files, and return the command results by UID."""
        results: dict[str, file_formats.CommandResult] = {}
        self.lrm_modes = {}
        for node in sorted(self.nodes.states):
            report = yield from self.fs.read_lrm_status(node)
            self.lrm_modes[node] = report.mode
            results = report.results | results
        return results

    def _sync_services_with_config(self, resources: dict[str, file_formats.HaResource]) -> None:
        for sid, resource in sorted(resources.items()):
            if sid not in self.services and resource.state != "ignored":
                self.host.log("info", f"adding new service '{sid}' on node '{resource.node}'")
                # Assume that the guest is already running, so that a running guest isn't moved.
                starts = resource.state == "started"
                state = ServiceState.REQUEST_START if starts else ServiceState.REQUEST_STOP
                self.services[sid] = file_formats.ServiceStatus(state, resource.node, self.make_uid(state))
        for sid in sorted(self.services):
            if sid not in resources or resources[sid].state == "ignored":
                reason = "ignored state requested" if sid in resources else "no config"
                self.host.log("info", f"removing stale service '{sid}' ({reason})")
                self.host.report_state_change("service", sid, self.services[sid].state, "ignored")
                del self.services[sid]

    def _read_rules(self) -> HaCoroutine[None]:
        """Reload the affinity rules if the rules, the resources, or the set of nodes have changed."""
        rules_content = yield ReadFileCall(file_formats.RULES_PATH)
        resources_content = yield ReadFileCall(file_formats.RESOURCES_PATH)
        inputs = (rules_content, resources_content, set(self.fs.cluster.online))
        if inputs != self._rule_inputs:
            self._rule_inputs = inputs
            self._rules, reasons = resolve_rules(file_formats.parse_rules(rules_content), self.nodes.states)
            for reason in reasons:
                self.host.log("info", reason)

    def _count_guests(self) -> None:
        self.placement = PlacementScheduler(self.nodes.online, self._rules)
        for sid, service in self.services.items():
            self.placement.set_usage(sid, SERVICE_STATES[service.state].get_used_nodes(service))
        for sid, guest in self.fs.cluster.guests.items():
            if sid not in self.services and guest.running:
                self.placement.set_usage(sid, (guest.node,))

    def _write_status(self) -> HaCoroutine[None]:
        self.status.timestamp = self.host.now_s
        yield WriteFileCall(file_formats.MANAGER_STATUS_PATH, msgspec.json.encode(self.status))

    def _advance_services(
        self,
        service_ids: Collection[str],
        resources: dict[str, file_formats.HaResource],
        results: dict[str, file_formats.CommandResult],
    ) -> HaCoroutine[bool]:
        """Run the state handler of each service in `service_ids`, and return whether any state changed."""
        changed = False
        for sid, service in sorted(self.services.items()):
            if sid not in service_ids:
                continue
            old_state = service.state
            resource = resources.get(sid) or file_formats.HaResource(sid, service.node, "disabled")
            handler = SERVICE_STATES[old_state].handler
            if handler is not None:
                calls = handler(self, ServiceContext(sid, service, resource, results.get(service.uid)))
                if calls is not None:  # Only the handlers that make system calls return a generator.
                    yield from calls
            if self.lrm_modes.get(service.node) == "restart" and service.state in _FREEZABLE_STATES:
                self.change_service_state(sid, ServiceState.FREEZE)
            if service.state is not old_state:
                changed = True
        return changed

    def _fence_nodes(self) -> HaCoroutine[bool]:
        """Try to fence each node that needs it, and return whether any attempt succeeded.

        If a lock has already expired, the first attempt only asks pmxcfs to remove it. A second attempt in the same
        round comes too early, so recovery waits for the next round. This happened in nine of ten runs on a real
        cluster.
        """
        fenced: dict[str, bool] = {}
        for sid, service in sorted(self.services.items()):
            if service.state is ServiceState.FENCE:
                if service.node not in fenced:
                    fenced[service.node] = yield from self.nodes.fence(service.node)
                if fenced[service.node]:
                    self.change_service_state(sid, ServiceState.RECOVERY)
        has_fenced = any(fenced.values())
        for node in sorted(self.nodes.states):
            if self.nodes[node] is HaNodeState.FENCE and node not in fenced:
                reason = "in fence state but no services to-fence! admin interference?!"
                self.host.log("notice", f"node '{node}' {reason}")
                has_fenced |= yield from self.nodes.fence(node)
        return has_fenced

    def _services_blocking_disarm(self) -> list[str]:
        """Log and return the IDs of the services whose fencing, recovery, or migration delays a disarm."""
        blocking = []
        for sid, service in sorted(self.services.items()):
            if service.state in STATES_DEFERRING_DISARM:
                blocking.append(sid)
                text = f"deferring disarm - service '{sid}' is in '{service.state}' state"
                self.host.log("warning" if service.state in _FENCING_STATES else "info", text)
        return blocking

    def _suspend_services(self, disarm: file_formats.DisarmStatus) -> None:
        """Freeze or ignore all services that don't delay the disarm (`Manager.pm: handle_disarm`).

        They don't wait for the others, because an LRM can't restart while it has active services.
        """
        for sid, service in sorted(self.services.items()):
            old_state = service.state
            if old_state in STATES_DEFERRING_DISARM:
                continue
            reset_status = file_formats.ServiceStatus(
                old_state, service.node, service.uid, maintenance_node=service.maintenance_node
            )
            if disarm.mode == "freeze":
                if old_state in (ServiceState.FREEZE, ServiceState.ERROR):
                    continue
                self.host.log("info", f"disarm: freezing service '{sid}' (was '{old_state}')")
                self.host.report_state_change("service", sid, old_state, ServiceState.FREEZE)
                reset_status.state = ServiceState.FREEZE
                reset_status.uid = self.make_uid(ServiceState.FREEZE)
            if service.cmd:
                self._report_discarded_command(sid, "disarmed")
            self.services[sid] = reset_status

    def _finish_disarming(self, disarm: file_formats.DisarmStatus) -> HaCoroutine[None]:
        """Mark HA as disarmed once every online LRM is in disarm mode, and write `ha/manager_status`."""
        if disarm.state != "disarmed" and all(self.lrm_modes.get(node) == "disarm" for node in self.nodes.online):
            self.host.log("info", "all LRMs disarmed, HA stack is now fully disarmed")
            self.host.report_state_change("stack", "", disarm.state, "disarmed")
            disarm.state = "disarmed"
        self.disarmed = disarm.state == "disarmed"
        yield from self._write_status()
