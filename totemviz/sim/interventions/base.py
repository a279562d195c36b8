"""The base class for interventions, and the checks that several interventions share."""

from collections.abc import Iterator, Sequence
from typing import TYPE_CHECKING, ClassVar, Final, Literal, NamedTuple, Self

import msgspec

from totemviz.events.actions import describe_action, format_node_ids
from totemviz.events.events import EventId, Intervened
from totemviz.events.wordings import NodeFormatter
from totemviz.protocols.corosync.conf import ConfError, CorosyncConf, parse
from totemviz.sim.not_modeled import iter_address_changes
from totemviz.sim.scenario_limits import find_limit_violation
from totemviz.units import Duration

if TYPE_CHECKING:
    from totemviz.sim.interventions.cluster_plan import ClusterPlan
    from totemviz.sim.interventions.simulation_api import SimulationApi


QNETD: Final = "qnetd"
"""The name of the QNetd host in interventions."""

Endpoint = int | Literal["qnetd"]  # A `type` statement would hide the union from the code that inspects the fields.
"""One end of a network link: a node ID, or `QNETD`."""

type FieldError = tuple[str, str] | None
"""The name of an invalid field and an error message, or None if there is no error."""


_NO_POSITION = -1
"""The `after_event` and `after_step` of an intervention that isn't tied to a point in a run."""


def find_unknown_node_error(nodeid: int | str, conf: CorosyncConf) -> str:
    """Return an error message if `conf` has no node with this ID, or "" if the node exists.

    `nodeid` is a number or its decimal text, such as the TOML key `"2"`. Node names aren't accepted.
    """
    nodeids = [str(node.nodeid) for node in conf.nodes]
    return "" if str(nodeid) in nodeids else f"there is no node {nodeid}; the cluster has {', '.join(nodeids)}"


def _find_unknown_endpoint_error(endpoint: Endpoint, conf: CorosyncConf) -> str:
    if endpoint != QNETD:
        return find_unknown_node_error(endpoint, conf)
    if conf.quorum.device is None:
        return "there is no QNetd host, because the cluster has no QDevice; add a QDevice"
    return ""


class NoEffect(NamedTuple):
    """The `reason` that an intervention has no effect, and any `advice` on what to do instead.

    The timeline records only the reason. If the intervention is refused, the error message also includes the advice.
    """

    reason: str
    advice: str = ""

    @property
    def refusal(self) -> str:
        """The error message for an intervention that is refused."""
        return f"{self.reason}; {self.advice}" if self.advice else self.reason


def find_address_change_error(conf: CorosyncConf, new_text: str) -> str:
    """Return an error message if `new_text` is a corosync.conf that changes an address in `conf`, and otherwise ""."""
    try:
        new_conf = parse(new_text, conf.path)
    except ConfError:
        return ""  # The effects of an invalid file are simulated.
    change = next(iter_address_changes(conf, new_conf), None)
    if change is None:
        return ""
    return (
        f"{change} isn't simulated (real corosync refuses to reload it, and a node that restarts with it "
        "can't reach the others on that link); keep the address, or use partition to isolate the node"
    )


class Intervention(
    msgspec.Struct, frozen=True, kw_only=True, forbid_unknown_fields=True, omit_defaults=True, tag_field="action"
):
    """The base class for the faults and commands that can be applied to a simulated cluster.

    Create a subclass with keyword arguments, as in `CutPower(node=2)`. Pass it to `World.intervene` to apply it now, or
    add it to `Scenario.interventions` to apply it at the time `at`. Nodes are given by ID.

    Attributes:
        at: The virtual time at which it is applied, counted from the start of the run.
        after_event: The ID of the preceding event, once the intervention has been applied. Otherwise -1.
        after_step: The number of preceding scheduler steps, or -1 if only `at` counts. This is needed for exact replay,
            because many steps record no event.
        scripted: Whether the intervention is part of a prepared scenario or lesson, so that the user can't undo it.
        with_previous: Whether undo treats this intervention and the previous one as a unit.
    """

    zero_means_all_nodes: ClassVar[bool] = False
    """Whether node ID 0 selects all nodes."""

    valid_processes: ClassVar[tuple[str, ...]] = ()
    """The values that are allowed in the `process` field."""

    needs_power: ClassVar[bool] = False
    """Whether the intervention has no effect while the host with the ID `node` is off."""

    undone_by: ClassVar[str] = ""
    """The name of the action that undoes this one, such as `repair_disk`, or "" if that is the same action."""

    settle_ns: ClassVar[int] = 0
    """The virtual time until the immediate effects, such as corosync's reply to a command, are visible."""

    at: Duration = Duration(0)
    after_event: int = _NO_POSITION
    after_step: int = _NO_POSITION
    scripted: bool = False
    with_previous: bool = False

    @property
    def was_applied(self) -> bool:
        """Whether the intervention comes from a run in which it has already been applied."""
        return self.after_event >= 0

    @property
    def has_exact_position(self) -> bool:
        """Whether the intervention is tied to one scheduler step, instead of only to the time `at`."""
        return self.after_step >= 0

    def without_position(self) -> Self:
        """Return a copy that is scheduled only by its time `at`, so that it can be used in another run.

        `after_event` and `after_step`, which tie it to an exact point in one run, are reset.
        """
        return msgspec.structs.replace(self, after_event=_NO_POSITION, after_step=_NO_POSITION)

    def adapt_to(self, actions: Sequence[Intervention]) -> Self:
        """Return this intervention, adjusted for the run's other `actions`. By default, it is unchanged."""
        return self

    @property
    def action_name(self) -> str:
        """The value of `action` in a scenario file, such as `power_loss`."""
        return str(self.__struct_config__.tag)

    @property
    def undoing_action(self) -> str:
        """The name of the action that can undo this intervention."""
        return self.undone_by or self.action_name

    def to_event_body(self, world: SimulationApi | None = None) -> Intervened:
        """Return the body of the event that records this intervention, including any lack of effect on `world`."""
        no_effect = None
        reason = ""
        if world is not None:
            no_effect = self.explain_no_effect(world)
            reason = no_effect.reason if no_effect else self.explain_delayed_effect(world)
        return Intervened(
            self.action_name,
            is_scripted=self.scripted,
            arguments=self.arguments,
            has_no_effect=no_effect is not None,
            with_previous=self.with_previous,
            no_effect_reason=reason,
            restores_setting=world is not None and self.restores_setting(world),
            assumption="" if world is None else self.name_assumption(world),
        )

    def describe(self, format_nodes: NodeFormatter = format_node_ids) -> str:
        """Return the intervention as a command, such as `isolate node 3`."""
        return describe_action(self.to_event_body(), format_nodes)

    def explain_delayed_effect(self, world: SimulationApi) -> str:
        """Return why the change takes effect only later, or "" if it acts now or a status already shows the delay."""
        return ""

    def name_assumption(self, world: SimulationApi) -> str:
        """Return what the intervention assumes about `world`, as a name for `describe_assumption`, or ""."""
        return ""

    def restores_setting(self, world: SimulationApi) -> bool:
        """Return whether the intervention sets something back to its value at the start of the run."""
        return False

    @property
    def is_random(self) -> bool:
        """Whether chance decides what the intervention does to each packet, so that a rerun can differ by luck."""
        return False

    @property
    def affects_fsync(self) -> bool:
        """Whether the intervention changes how an fsync behaves on the disk of its `node`. See `disks.DiskFault`.

        Its effect then depends on whether a checkpoint runs, and on the host model.
        """
        return False

    @property
    def arguments(self) -> dict[str, object]:
        """The fields that this type of intervention adds to the base class, with times as integer nanoseconds."""
        return {
            name: int(value) if isinstance(value, Duration) else value
            for name, value in msgspec.structs.asdict(self).items()
            if name not in Intervention.__struct_fields__
        }

    def apply(self, world: SimulationApi, event: EventId) -> None:
        """Make the change in `world`. Subclasses override this method, and `World.intervene` calls it.

        `event` is the ID of the `Intervened` event that was recorded for the intervention. Use it as the cause of any
        resulting events.
        """
        raise NotImplementedError

    def validate_fields(self, conf: CorosyncConf) -> FieldError:
        """Check the fields that are specific to this type of intervention against the cluster's configuration.

        Subclasses override this method, and `validate` calls it.

        Returns:
            The name of the invalid field and an error message, or None if the fields are valid.
        """
        return None

    def explain_inapplicable(self, plan: ClusterPlan) -> str:
        """Return why the intervention can't have an effect in any run of this cluster, or "" if it might have one.

        The user's own interventions are refused for this reason, even if they are scheduled for later. Interventions in
        saved runs and other prepared scenarios aren't refused. The intervention must be valid.
        """
        return ""

    def _explain_zero_duration(self, duration: Duration, plan: ClusterPlan) -> str:
        """Return an error message if `duration` is 0, unless the intervention might cut an earlier one short."""
        if duration or plan.follows(self.action_name):
            return ""
        return "a duration of 0 has no effect; use a longer duration"

    def explain_no_effect(self, world: SimulationApi) -> NoEffect | None:
        """Return why the intervention would have no effect on `world` right now, or None if no reason is known.

        Subclasses can add their own reasons. An example is starting a node that is already running.
        """
        if not self.needs_power:
            return None
        host = world.hosts[getattr(self, "node")]  # noqa: B009 - only the subclasses have this field
        return None if host.processes.powered else NoEffect("the node is off", "start it first")

    def get_resulting_conf(self, conf: CorosyncConf) -> CorosyncConf:
        """Return `conf` as it is after this intervention, so that later interventions can be validated against it.

        Most interventions return `conf` unchanged. The others raise `ConfError` if the result is invalid.
        """
        return conf

    def validate(self, conf: CorosyncConf) -> FieldError:
        """Return (field, message) if the intervention is invalid for this cluster, otherwise None."""
        if violation := find_limit_violation(self):
            key_path, message = violation
            field, *_ = key_path
            return field, message
        for field, endpoint in self._iter_endpoints():
            if error := _find_unknown_endpoint_error(endpoint, conf):
                return field, error
        process = getattr(self, "process", "")
        if process and process not in self.valid_processes:
            return "process", f"unknown process {process!r}; use {' or '.join(self.valid_processes)}"
        return self.validate_fields(conf)

    def _iter_endpoints(self) -> Iterator[tuple[str, Endpoint]]:
        """Yield each node or QNetd host that the intervention names, along with the name of the field."""
        for field in ("node", "nodes", "source", "target"):
            value = getattr(self, field, ())
            if isinstance(value, tuple):
                yield from ((field, endpoint) for endpoint in value)
                continue
            selects_all_nodes = value == 0 and self.zero_means_all_nodes
            if not selects_all_nodes:
                yield field, value
