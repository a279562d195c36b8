"""The visible contents of a picture, which determine the available steps and the topics of the headline."""

from __future__ import annotations

from dataclasses import dataclass
from functools import cache

from totemviz.events.actions import get_action_row
from totemviz.events.events import WORLD
from totemviz.events.state_table import ProtocolStage
from totemviz.events.status import Part
from totemviz.model.steps.layers import HA_LAYERS, VALUE_ONLY, Layer
from totemviz.model.steps.step import Step, StepKind

_RING_PARTS = (Part.HOST, Part.COROSYNC, Part.NETWORK, Part.KNET, Part.TOKEN, Part.MEMBERSHIP)

_LAYER_PARTS = {
    Layer.QUORUM: (Part.QUORUM, Part.QDEVICE),
    Layer.PMXCFS: (Part.PMXCFS, Part.REPLICATION, Part.QUORUM, Part.CLIENT),
    Layer.DISK: (Part.DISK, Part.FSYNC),
    Layer.LOCK: (Part.LOCK, Part.HA_DAEMON, Part.HA, Part.CLOCK),
    Layer.WATCHDOG: (Part.WATCHDOG,),
    Layer.GUESTS: (Part.GUEST, Part.HA),
}

_SLOW_LAYERS = HA_LAYERS | {Layer.QUORUM, Layer.MEMBERSHIP, Layer.FILE, Layer.PMXCFS}
"""The layers that change more slowly than the token.

If one is visible, token visits are steps only if the `STAGES` layer is also visible.
"""


@dataclass(frozen=True)
class Focus:
    """The visible contents of a picture. Use `get_focus` to get an instance.

    Attributes:
        layers: The visible layers.
        parts: The parts whose states are drawn.
        has_visits: Whether the token's visits are steps.
        has_phases: Whether the phases of a membership change are steps.
    """

    layers: frozenset[Layer]
    parts: frozenset[Part]
    has_visits: bool
    has_phases: bool

    @property
    def has_stages(self) -> bool:
        """Whether the steps include protocol stages in addition to cascade steps."""
        return self.has_visits or self.has_phases or Layer.FILE in self.layers

    @property
    def has_places(self) -> bool:
        """Whether the rack shows the watched line's value in the page cache and on the disk."""
        return Layer.FILE in self.layers and Layer.DISK in self.layers

    @property
    def has_token_resends(self) -> bool:
        """Whether each attempt to resend a lost token is a step.

        This is false for the rack, on which all attempts would look the same.
        """
        return self.has_visits and Layer.FILE not in self.layers

    def stops_at(self, step: Step, *, only_if_drawn: bool = False) -> bool:
        """Return whether the cursor stops at a cascade step. A step that duplicates a protocol stage is skipped.

        If the affected part isn't drawn, the node's title is highlighted instead. If `only_if_drawn` is true, such a
        step is skipped.
        """
        span = step.spans[0]
        can_show = not only_if_drawn or span.status.part in self.parts
        if step.kind is StepKind.RECURS:
            return can_show
        if action := span.intervention:
            is_ordinary_use = get_action_row(action).tile is None
            return not (is_ordinary_use and self.has_stages)
        match span.row.stage:
            case ProtocolStage.WRITE:
                return Layer.FILE in self.layers and not self.has_visits
            case ProtocolStage.TOKEN_RESEND:
                # If the hop is unknown, there is no packet to show as a stage.
                return not self.has_token_resends or span.node == WORLD
            case ProtocolStage.MESSAGE_RESEND:
                return not (self.has_visits and Layer.MESSAGES in self.layers)
            case ProtocolStage.GATHER:
                return step.hides_repeats or not self.has_phases
        return can_show


@cache
def get_focus(layers: frozenset[Layer]) -> Focus:
    """Return the `Focus` of a picture with the given layers."""
    parts = frozenset(_RING_PARTS).union(*(_LAYER_PARTS.get(layer, ()) for layer in layers))
    has_visits = Layer.STAGES in layers or layers.isdisjoint(_SLOW_LAYERS)
    has_phases = Layer.MEMBERSHIP in layers or (has_visits and Layer.FILE not in layers)
    return Focus(layers, frozenset() if layers == VALUE_ONLY else parts, has_visits, has_phases)
