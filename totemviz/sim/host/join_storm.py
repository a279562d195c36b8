"""Limits on two endless loops of the membership protocol: join storms and merge loops.

The simulator can't afford to run them at full speed.

Corosync doesn't adopt the failed list of a node from another ring, but it still restarts GATHER and sends a join
(`totemsrp.c: memb_join_process`). Two rings with different failed lists therefore answer each other indefinitely. Only
the speed of the CPUs limits a real join storm, and simulated CPUs are infinitely fast.
"""

from collections import deque
from random import Random

from totemviz.units import MS, SECOND

STORM_REPEATS = 64
"""The number of identical joins from one node within `JOIN_WINDOW_NS` that marks the start of a storm."""

JOIN_WINDOW_NS = 25 * MS
"""During a storm, a node repeats its join at most once in this time."""

CALM_NS = SECOND
"""A storm is over if no join has been omitted for this long."""

LOOP_COMMITS = 16
"""The number of failed merges within `LOOP_WINDOW_NS` that marks a merge loop."""

LOOP_WINDOW_NS = SECOND

MAX_COMMIT_DELAY_NS = MS
"""The maximum random delay of a commit token during a merge loop."""


class JoinStormLimiter:
    """Decides which join messages of one node are simulated.

    Outside of a storm, all of them are. During a storm, most repetitions are omitted. The rest still restart the
    consensus timers of the other nodes, so the nodes stay stuck, as real nodes do.
    """

    def __init__(self) -> None:
        self._storm_end_ns = 0
        self._last_join = b""
        self._repeats = 0
        self._window_end_ns = 0

    def is_storming(self, now_ns: int) -> bool:
        """Return whether a join was omitted recently."""
        return now_ns < self._storm_end_ns

    def admit(self, now_ns: int, join: bytes) -> bool:
        """Return whether to send the encoded message `join`. A join with new content is always sent."""
        if join != self._last_join or now_ns >= self._window_end_ns:
            self._last_join = join
            self._repeats = 0
            self._window_end_ns = now_ns + JOIN_WINDOW_NS
            return True

        self._repeats += 1
        if self._repeats < STORM_REPEATS and not self.is_storming(now_ns):
            return True

        self._storm_end_ns = now_ns + CALM_NS
        return False


class MergeLoopBreaker:
    """Varies the timing of a node whose ring repeatedly fails to merge with another ring.

    A merge fails if it starts while some members are still in RECOVERY. If every hop takes exactly the same time, which
    it never does on a real network, each attempt can lose the same race.
    """

    def __init__(self, rng: Random) -> None:
        self._rng = rng
        self._commits_ns: deque[int] = deque(maxlen=LOOP_COMMITS)

    def note_partial_commit(self, now_ns: int) -> None:
        """Note that the node has entered COMMIT without some of the nodes that it knows of."""
        self._commits_ns.append(now_ns)

    def draw_delay_ns(self, now_ns: int) -> int:
        """Return the time by which to delay a commit token, which is 0 outside of a loop."""
        is_looping = len(self._commits_ns) == LOOP_COMMITS and now_ns - self._commits_ns[0] < LOOP_WINDOW_NS
        return self._rng.randrange(MAX_COMMIT_DELAY_NS) if is_looping else 0
