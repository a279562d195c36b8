"""The dialog that starts a cluster with the most common options of `totemviz run`."""

from __future__ import annotations

from typing import ClassVar

from textual.app import ComposeResult
from textual.binding import Binding, BindingType
from textual.containers import Grid
from textual.content import Content
from textual.widgets import Input, Label

from totemviz.api.scenario_builder import ClusterOptions, build_scenario
from totemviz.errors import UserError
from totemviz.events.events import FileSystem
from totemviz.model.narration.formatting import format_sentence
from totemviz.protocols.corosync.conf import CorosyncConf
from totemviz.session.simulation import Simulation
from totemviz.sim.scenario import Scenario
from totemviz.sim.storage.disk_profiles import DISK_PROFILES
from totemviz.tui.widgets.choice_field import ChoiceField
from totemviz.tui.widgets.dialogs import Dialog
from totemviz.tui.workspace.state import Workspace

MAX_NUMBER_CHARS = 20
_ON_OFF = {"on": "On", "off": "Off"}


def _create_number_field(field_id: str, value: int, *, default: int) -> Input:
    """Return a text field that shows `default` while it is empty, because an empty field selects that value."""
    return Input(str(value), placeholder=str(default), id=field_id, compact=True, max_length=MAX_NUMBER_CHARS)


class ClusterDialog(Dialog[Simulation | None]):
    """A form with the options of a cluster. Its result is a new simulation, or None if the user cancels.

    Args:
        simulation: The simulation whose options fill the fields, or None for the default cluster.
    """

    AUTO_FOCUS = "Input"
    CLOSES_ON_OUTSIDE_CLICK = False
    BINDINGS: ClassVar[list[BindingType]] = [
        Binding("enter", "start", "Start", show=False, priority=True),
        Binding("up", "app.focus_previous", "Previous field", show=False),
        Binding("down", "app.focus_next", "Next field", show=False),
    ]

    def __init__(self, simulation: Simulation | None) -> None:
        super().__init__("Choose a cluster", {"enter": "start", "down": "next", "escape": "cancel"})
        self._default = build_scenario(ClusterOptions())
        self._initial = (simulation.scenario, simulation.conf) if simulation else self._default

    def compose_content(self) -> ComposeResult:
        scenario, conf = self._initial
        _, default_conf = self._default
        disk = scenario.default_disk_profile
        disks = {profile.name: profile.title for profile in (*DISK_PROFILES.values(), disk)}
        with Grid(classes="form"):
            yield Label("Nodes")
            yield _create_number_field("node-count", len(conf.nodes), default=len(default_conf.nodes))
            yield Label("HA")
            yield ChoiceField(_ON_OFF, "on" if scenario.has_ha(conf) else "off", id="ha")
            yield Label("QDevice")
            yield ChoiceField(_ON_OFF, "on" if conf.quorum.device else "off", id="qdevice")
            yield Label("Disk type")
            yield ChoiceField(disks, disk.name, id="disk")
            yield Label("File system")
            yield ChoiceField({name.value: name.label for name in FileSystem}, scenario.filesystem, id="filesystem")
            yield Label("Token timeout (ms)")
            yield _create_number_field("token", conf.totem.token_base_ms, default=default_conf.totem.token_base_ms)
        added_ms = default_conf.totem.token_coefficient_ms
        yield Label(f"Each node after the second adds {added_ms} ms to the token timeout.")
        yield Label("All other settings return to their defaults.", classes="note")
        yield Label(id="error")

    def on_input_changed(self) -> None:
        self.query_one("#error").display = False

    def action_start(self) -> None:
        """Close the dialog with a simulation of the chosen cluster. If an option is invalid, show the error."""
        try:
            scenario, conf = build_scenario(self._read_options(*self._default))
        except UserError as error:
            label = self.query_one("#error", Label)
            label.update(Content(format_sentence(str(error))))
            label.display = True
        else:
            self.dismiss(Simulation(scenario, conf))

    def _read_options(self, default: Scenario, default_conf: CorosyncConf) -> ClusterOptions:
        """Return the options that differ from the default cluster, as a user would pass them to `totemviz run`."""
        options = ClusterOptions(qdevice=self._read_choice("qdevice") == "on")
        if nodes := self._read_text("node-count"):
            # Pass nonnumeric text through, so that `build_scenario` reports the error.
            options = options._replace(nodes=int(nodes) if nodes.isdecimal() else nodes)
        if self._read_choice("ha") == "off":
            options = options._replace(ha=False)
        if (disk := self._read_choice("disk")) != default.default_disk_profile.name:
            options = options._replace(disk=(disk,))
        if (filesystem := self._read_choice("filesystem")) != default.filesystem:
            options = options._replace(filesystem=filesystem)
        token_ms = self._read_text("token")
        if token_ms and token_ms != str(default_conf.totem.token_base_ms):
            options = options._replace(totem=(f"token={token_ms}",))
        return options

    def _read_text(self, field_id: str) -> str:
        return self.query_one(f"#{field_id}", Input).value.strip()

    def _read_choice(self, field_id: str) -> str:
        return self.query_one(f"#{field_id}", ChoiceField).value


def choose_cluster(workspace: Workspace) -> None:
    """Let the user choose a cluster, and open it. Both simulations are autosaved, even if they have no changes."""

    def open_cluster(simulation: Simulation) -> None:
        previous = workspace.autosaver
        if previous is not None:
            previous.keeps_unchanged = True
        workspace.open(simulation)
        assert workspace.autosaver is not None
        workspace.autosaver.keeps_unchanged = True
        if previous is not None and not previous.error:
            workspace.screen.notify(f"To return to the previous run, press {workspace.keymap.describe('resume')}.")

    # The options of a lesson's cluster could give away the answer to a challenge.
    is_own_simulation = workspace.session.can_intervene and workspace.lesson is None
    workspace.playback.pause()
    workspace.show_dialog(ClusterDialog(workspace.simulation if is_own_simulation else None), open_cluster)
