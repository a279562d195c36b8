"""A session that shows a packet capture from a pipe while it is being recorded.

A background thread only reads packets. They are decoded in the caller's thread, by `LiveSession.grow`. The display lags
the cluster by at least `LOOKAHEAD_NS`, because the meaning of a packet can depend on later packets.
"""

from __future__ import annotations

import gzip
from collections.abc import Callable, Iterator
from pathlib import Path
from queue import Empty, Queue
from threading import Thread

import msgspec

from totemviz.errors import UserError
from totemviz.fileio.atomic import add_path_to_errors
from totemviz.narration.formatting import format_duration, format_nodes
from totemviz.recording.capture_loader import CaptureLoader, Recording
from totemviz.recording.packets.pcap import CapturedDatagram
from totemviz.session.jobs import EVENTS_PER_CHUNK, Job
from totemviz.session.session import Session
from totemviz.trace.events import UNKNOWN
from totemviz.units import MS, SECOND

DISCOVERY_NS = 3 * SECOND
"""How long to capture before starting, so that the token has visited and identified every node."""

LOOKAHEAD_NS = 500 * MS
"""How much later traffic must be available before a packet is turned into events."""

MAX_FOLLOW_LAG_NS = 750 * MS
"""Maximum lag of a following cursor. It covers the time for which an idle ring holds the token."""
CATCH_UP_SPEED = 1.25
"""The playback speed, relative to real time, at which a following cursor catches up."""

TOKEN_OVERDUE_NS = 250 * MS
"""How long the token can be missing, beyond the hold timeout, before a warning is shown."""

FOLLOW_THRESHOLD_NS = 3 * SECOND
"""Maximum distance from the newest event at which playback starts to follow the capture."""

NODE_SILENCE_NS = 1100 * MS
"""The time without packets after which a node is reported as silent. Nodes ping every second."""

BACKLOG_WARNING_NS = 5 * SECOND
"""The decoding backlog above which a warning is shown."""
PIPE_SILENCE_S = 5.0
"""The time without input after which a warning is shown."""

MAX_QUEUED_PACKETS = 5_000
"""Maximum number of undecoded packets. When the queue is full, the reader stops reading the pipe."""


class _PacketReader(Thread):
    """Thread that reads packets into a queue, and adds None at the end of the input."""

    def __init__(self, datagrams: Iterator[tuple[int, CapturedDatagram]]) -> None:
        super().__init__(name="reader", daemon=True)
        self.queue: Queue[tuple[int, CapturedDatagram] | None] = Queue(MAX_QUEUED_PACKETS)
        self.newest_ns = 0
        self.error: UserError | None = None
        self._datagrams = datagrams

    def run(self) -> None:
        try:
            for item in self._datagrams:
                self.newest_ns = item[1].time_ns
                self.queue.put(item)
        except UserError as error:
            self.error = error
        self.queue.put(None)


class LiveSession(Session):
    """A session whose timeline grows as captured packets arrive through a pipe.

    Call `wait_for_start` once, and then call `grow` regularly.

    Args:
        loader: The loader that reads the pipe. A background thread starts reading immediately.
        now_s: Returns the real time in seconds, as `time.monotonic` does.
    """

    def __init__(self, loader: CaptureLoader, now_s: Callable[[], float]) -> None:
        super().__init__(loader.timeline)
        self._loader, self._now_s = loader, now_s
        self._reader = _PacketReader(loader.iter_datagrams())
        self._reader.start()
        self._last_input_s = now_s()
        self._last_ns = self._clock_offset_ns = 0

    def wait_for_start(self) -> Recording | None:
        """Block until enough packets have arrived to identify the nodes.

        Input that arrives much faster than real time is treated as a file, and is read to the end.

        Returns:
            The complete recording if the input has ended, or None if the capture is live.

        Raises:
            CaptureError: The input contains no cluster traffic.
        """
        first: tuple[float, int] | None = None
        while (item := self._reader.queue.get()) is not None:
            self._loader.add_datagram(*item)
            self._last_ns = item[1].time_ns
            first = first or (self._now_s(), item[1].time_ns)
            elapsed_ns = (self._now_s() - first[0]) * SECOND
            if elapsed_ns >= DISCOVERY_NS and item[1].time_ns - first[1] < 2 * elapsed_ns:
                if not self._loader.has_messages:
                    break
                self.is_live = True
                self.grow()
                self.seek(self.timeline.position_at(self.now_ns), self.now_ns)
                return None
        if self._reader.error is not None:
            raise self._reader.error
        return self._loader.finish()

    def _feed_packet(self, file: int, datagram: CapturedDatagram) -> None:
        """Pass a packet to the loader, adjusting its time if the capturing host's clock went backward."""
        back_ns = self._last_ns - datagram.time_ns - self._clock_offset_ns
        if back_ns > SECOND:
            self._clock_offset_ns += back_ns
        time_ns = max(self._last_ns, datagram.time_ns + self._clock_offset_ns)
        if time_ns != datagram.time_ns:
            datagram = msgspec.structs.replace(datagram, time_ns=time_ns)
        self._loader.add_datagram(file, datagram)
        self._last_ns = time_ns

    def grow(self, max_packets: int = 200) -> bool:
        """Turn up to `max_packets` queued packets into timeline events, and return whether more packets are waiting.

        When the input ends, `is_live` becomes false. After that, or before `wait_for_start`, this does nothing and
        returns False.
        """
        if not self.is_live:
            return False
        last_ns = self._last_ns
        try:
            for _ in range(max_packets):
                item = self._reader.queue.get_nowait()
                if item is None:
                    self._loader.finish()
                    self.is_live = False
                    return False
                self._feed_packet(*item)
        except Empty:
            pass
        if self._last_ns != last_ns or not len(self.timeline):
            self._last_input_s = self._now_s()
            self._loader.build_events(self._last_ns - LOOKAHEAD_NS)
        return not self._reader.queue.empty()

    @property
    def now_ns(self) -> int:
        """The time since the start of the capture up to which packets have been turned into events."""
        return self._loader.complete_until_ns

    @property
    def warning(self) -> str:
        behind_ns, silent_s = (
            self._reader.newest_ns + self._clock_offset_ns - self._last_ns,
            self._now_s() - self._last_input_s,
        )
        if not self.is_live:
            return "The live capture has ended."
        if behind_ns > BACKLOG_WARNING_NS:
            return (
                "Packets are arriving faster than totemviz can process them, "
                f"so the display is {format_duration(behind_ns)} behind."
            )
        if silent_s > PIPE_SILENCE_S:
            return f"No packets have arrived for {silent_s:.0f} s. Check that tcpdump is still running."
        return self._format_overdue_warning()

    def _format_overdue_warning(self) -> str:
        """Return a warning that names the silent nodes if the token is overdue, otherwise ""."""
        token_ns, run = self._loader.last_token_ns, self.cursor.state.run
        now_ns = self._last_ns + int((self._now_s() - self._last_input_s) * SECOND)
        if not token_ns or run is None or now_ns - token_ns < run.timeouts_ms.get("hold", 0) * MS + TOKEN_OVERDUE_NS:
            return ""
        heard_ns = self._loader.get_last_heard_ns()
        silent = {
            node: now_ns - ns
            for node, ns in heard_ns.items()
            if now_ns - ns > NODE_SILENCE_NS and ns < token_ns and node != UNKNOWN
        }
        message = f"No token for {(now_ns - token_ns) / SECOND:.1f} s"
        if not silent:
            return f"{message}."
        return (
            f"{message}, and no packets from {format_nodes(self.cursor.state, silent)} "
            f"for {min(silent.values()) / SECOND:.1f} s."
        )

    def save_job(self, path: Path) -> Job[None]:
        """Return a job that writes the timeline to a new gzip file, which `totemviz FILE` can open.

        Canceling the job deletes the file. The job raises `OSError` if the file exists or can't be written.

        Yields:
            The progress, from 0 to 1. The work happens only while the job is iterated.
        """
        try:
            with add_path_to_errors(path), gzip.open(path, "xb", 1) as file:
                for number, line in enumerate(self.timeline.encode_jsonl()):
                    file.write(line)
                    if not number % EVENTS_PER_CHUNK:
                        yield number / len(self.timeline)
        except GeneratorExit:
            path.unlink()
            raise

    def start_following(self) -> None:
        is_near = self.cursor.at_end or self.now_ns - self.cursor_time_ns <= FOLLOW_THRESHOLD_NS
        self.is_following = self.is_live and is_near

    def follow(self, duration_ns: int) -> bool:
        self.pause_reason = None
        soon_ns = self.cursor_time_ns + int(duration_ns * CATCH_UP_SPEED)
        until_ns = min(self.now_ns, max(soon_ns, self.now_ns - MAX_FOLLOW_LAG_NS))
        if self._move_forward(self.timeline.position_at(until_ns), until_ns, check_breakpoints=True):
            return False
        self._cursor_clock = (self.cursor.position, max(until_ns, self.cursor.state.time_ns))
        return self.is_live
