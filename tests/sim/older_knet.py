"""The link monitoring of libknet 1.25, for comparisons with recordings of that version."""

from collections.abc import Iterator
from contextlib import contextmanager
from unittest.mock import patch

from totemviz.sim.net.heartbeat import LinkHeartbeat


@contextmanager
def without_early_link_up() -> Iterator[None]:
    """Let only the third pong bring a simulated link up, as before libknet 1.27. This also works as a decorator.

    The patch doesn't reach a spawned process, so decorate the function that the process runs.
    """
    with patch.object(LinkHeartbeat, "receive_data", lambda _: None):
        yield
