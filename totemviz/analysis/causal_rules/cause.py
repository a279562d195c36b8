"""The result of a causal rule: an earlier event, and how that event led to a later one."""

import msgspec

BECAUSE = "because"


class Cause(msgspec.Struct, frozen=True, gc=False):
    """An earlier event that led to another event.

    Attributes:
        event_id: The ID of the earlier event.
        relation: A phrase that connects the two events, such as `it was lost`. The default, `because`, is for a cause
            that needs no explanation.
    """

    event_id: int
    relation: str = BECAUSE
