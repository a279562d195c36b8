"""The example recordings of real clusters, which are bundled with the lessons."""

import tomllib
from collections.abc import Callable
from dataclasses import dataclass
from datetime import datetime
from pathlib import Path
from typing import TYPE_CHECKING

from totemviz.errors import UserError
from totemviz.events.events import DatagramSent, Event
from totemviz.fileio.lessons_directory import find_lessons_dir
from totemviz.units import SECOND

if TYPE_CHECKING:
    from totemviz.events.timeline import Timeline
    from totemviz.protocols.corosync.conf import CorosyncConf
    from totemviz.session.session import Session
    from totemviz.sim.scenario import Scenario

download_recording: Callable[[str], bool] | None = None
"""Fetches the directory of the named recording and returns whether that worked. Only the browser sets this."""


@dataclass(frozen=True)
class ExampleRecording:
    """A bundled recording, and the scenario that simulates the same events.

    Attributes:
        name: The name of the directory, and the value of `--example`.
        title: A short title for menus.
        look_for: One or two sentences about what the recording shows.
        fault: A label for the first action performed on the cluster, such as "pve3 disk hangs".
        fault_time: The time of that action, with a time zone. The logs and captures don't contain this time.
        limitations: Sentences about how the recording differs from one of a production cluster.
        starts_with_write: Whether the first action is a write. Unlike a fault, a write is visible in a capture.
    """

    name: str
    title: str
    look_for: str
    fault: str
    fault_time: datetime
    limitations: tuple[str, ...]
    starts_with_write: bool = False

    @property
    def directory(self) -> Path:
        """The directory that holds the recording's files.

        In the browser, the first access downloads the files, and raises `UserError` if that fails.
        """
        directory = find_lessons_dir() / "recordings" / self.name
        if download_recording is not None and not directory.is_dir():
            has_downloaded = download_recording(self.name)
            if not has_downloaded:
                raise UserError("Can't download the recording. Check your network connection, and try again.")
        return directory

    def list_input_paths(self) -> list[str]:
        """Return the paths of the captures, the logs, the corosync.conf, and the authkey. Skip empty files."""
        paths = sorted(self.directory.iterdir())
        return [str(path) for path in paths if path.suffix != ".toml" and path.stat().st_size > 0]

    def open_session(self) -> Session:
        """Read the recording, and return a session with the cursor at its first anomaly."""
        from totemviz.recording.input_files import InputOpener  # noqa: PLC0415 - Listing the recordings must stay fast.
        from totemviz.session.storage.input_loading import open_session  # noqa: PLC0415 - Listing the recordings must stay fast.

        with InputOpener() as opener:
            session = open_session(opener.open_inputs(self.list_input_paths()), load_fully=True)
        session.example_name = self.name
        return session

    def load_scenario(self) -> tuple[Scenario, CorosyncConf]:
        """Return the scenario that simulates the recording, and its corosync configuration."""
        from totemviz.sim.scenario_files import load_scenario  # noqa: PLC0415 - Listing the recordings must stay fast.

        return load_scenario(self.directory / "scenario.toml")

    def get_fault_time_ns(self, timeline: Timeline) -> int:
        """Return the time of the fault in nanoseconds since the start of `timeline`.

        `timeline` can be that of the recording or that of its simulation.
        """
        return int(self.fault_time.timestamp()) * SECOND - timeline.start.effective_epoch_ns

    def find_fault_event(self, timeline: Timeline) -> Event | None:
        """Return the first packet in `timeline` that writes a file, or None unless `starts_with_write` is set."""
        from totemviz.events.multicast_dissector import extract_file_path  # noqa: PLC0415 - Listing must stay fast.

        if not self.starts_with_write:
            return None
        for event in timeline:
            if isinstance(event.body, DatagramSent) and extract_file_path(event.body.data):
                return event
        return None


def list_recordings() -> list[ExampleRecording]:
    """Return the example recordings in menu order, without reading their files."""
    catalog = tomllib.loads((find_lessons_dir() / "recordings" / "catalog.toml").read_text(encoding="utf-8"))
    common_limitations = catalog["limitations"]
    recordings = []
    for name, entry in catalog["recordings"].items():
        entry["limitations"] = (*entry["limitations"], *common_limitations)
        recordings.append(ExampleRecording(name, **entry))
    return recordings


def find_recording(name: str) -> ExampleRecording:
    """Return the example recording called `name`, or raise `UserError` if there is none."""
    recordings = {recording.name: recording for recording in list_recordings()}
    if name not in recordings:
        raise UserError(f"There is no example recording named {name!r}. Use one of these: {', '.join(recordings)}.")
    return recordings[name]
