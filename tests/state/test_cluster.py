"""Tests for the dispatch of events to the handlers of the cluster state."""

from __future__ import annotations

import re

import pytest

from totemviz.state.cluster import ClusterState
from totemviz.state.node import NodeSnapshot
from totemviz.state.writes import WriteTracker
from totemviz.trace.events import BODY_BY_KIND


@pytest.mark.parametrize("owner", [ClusterState, NodeSnapshot, WriteTracker])
def test_every_handler_is_named_after_an_event_class(owner: type) -> None:
    """Handlers are found by name, so renaming an event class would silently disconnect its handler."""
    expected = {"on" + re.sub("[A-Z]", r"_\g<0>", body.__name__).lower() for body in BODY_BY_KIND.values()}
    handlers = {name.lstrip("_") for name in vars(owner) if name.lstrip("_").startswith("on_")}
    assert handlers
    assert handlers - expected == set()
