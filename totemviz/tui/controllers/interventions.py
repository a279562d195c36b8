"""The controller for actions that change the cluster: writes, faults, and packet or link changes."""

from __future__ import annotations

import re
from functools import partial
from itertools import count
from typing import TYPE_CHECKING

import msgspec

from totemviz.corosync.vote_table import majority
from totemviz.narration.formatting import PACKET_LABELS, format_node, format_nodes
from totemviz.narration.status_commands import render_ha_manager_status
from totemviz.session.session import Simulation
from totemviz.sim.interventions import (
    AnyIntervention,
    CutLinks,
    Intervention,
    RunHaManager,
    SetExpectedVotes,
    WriteFile,
)
from totemviz.state.file_trees import FileTreeIndex
from totemviz.state.token import InFlightPacket
from totemviz.trace.events import Intervened
from totemviz.tui.keymap import READ_ONLY_NOTICE
from totemviz.tui.render.glyphs import node_letter, replace_node_ids
from totemviz.tui.render.spans import LINK_ID_BASE
from totemviz.tui.screens.dialogs import MenuDialog, PromptDialog, TextDialog
from totemviz.tui.screens.fault_menu import (
    ALL_FAULTS,
    FaultMenu,
    FaultMenuItem,
    list_link_faults,
    list_packet_faults,
    parse_write,
)
from totemviz.tui.widgets.ring.links import host_link_table
from totemviz.units import SECOND

if TYPE_CHECKING:
    from totemviz.tui.app import TotemvizApp

DEFAULT_FILE_CONTENT = r"cores: 2\nmemory: 2048\n"


class InterventionController:
    """The controller that prompts for interventions and applies them to the simulation."""

    faults = ALL_FAULTS

    def __init__(self, app: TotemvizApp) -> None:
        self.app = app
        self.last_target_node = 0
        """The ID of the node that was last chosen in the fault menu, or 0."""

    def apply(self, intervention: AnyIntervention, *others: AnyIntervention) -> None:
        """Apply one or more interventions at the cursor, or show a notice if that isn't possible."""
        if reason := self.app.lesson.get_freeze_reason():
            self.app.show_notice(reason)
            return
        self.app.lesson.return_to_present()
        playback, session = self.app.playback, self.app.session
        playback.boot_job = None
        old_branch = session.branch

        def on_applied(_: object) -> None:
            for other in others:
                # The first intervention has already created a branch, if one was needed.
                session.intervene(msgspec.structs.replace(other, with_previous=True))
            session.advance(0)  # Show the immediate effects.
            if playback.clock.playing:
                playback.clock.start(session.cursor_time_ns)
            new_branch = session.branch
            event = session.cursor.event
            is_in_headline = event is not None and isinstance(event.body, Intervened) and not others
            summary = "" if is_in_headline else f"You: {self._describe(intervention, *others)}."
            branch = (
                f"On a branch of its own: “{self.app.format_branch_name(new_branch)}”."
                if new_branch and new_branch is not old_branch
                else ""
            )
            hint = "Time runs on." if playback.clock.playing else playback.get_pause_notice()
            hint = hint or "→ or space shows what comes of it."
            playback.refresh_after_move(
                suppress_highlights=True, notice=" ".join(filter(None, (summary, branch, hint)))
            )

        playback.run_job(session.intervene_job(intervention), on_applied)

    def _describe(self, *interventions: AnyIntervention) -> str:
        """Describe an intervention, listing all nodes if it was applied to several."""
        nodeids = [
            int(number) for intervention in interventions for number in re.findall(r"\bnode (\d+)\b", intervention.text)
        ]
        text = re.sub(
            r"\bnode \d+\b", format_nodes(self.app.session.cursor.state, nodeids), interventions[0].text, count=1
        )
        return replace_node_ids(text if len(interventions) > 1 else interventions[0].text, self.app.list_nodes())

    def _show_dialog(self, dialog: FaultMenu | PromptDialog[tuple[WriteFile]]) -> None:
        def on_close(interventions: tuple[AnyIntervention, ...] | None) -> None:
            if not interventions:
                self.app.refresh_panels()
                return
            if isinstance(dialog, FaultMenu):
                self.last_target_node = dialog.node
            self.apply(*interventions)

        if not self.app.session.can_intervene:
            self.app.show_notice(READ_ONLY_NOTICE)
        else:
            self.app.push_screen(dialog, on_close)

    def prompt_for_write(self) -> None:
        """Prompt for a file to write to /etc/pve.

        The default path has an unused VMID, because pmxcfs rejects a second guest with the same ID.
        """
        used_names = {write.path.rsplit("/", 1)[-1] for write in self.app.session.cursor.state.writes.values()}
        unused_name = next(f"{vmid}.conf" for vmid in count(100) if f"{vmid}.conf" not in used_names)
        nodes, nodeid = self.app.list_nodes(), self.app.selected_node or self.app.lesson.get_menu_hints("write").node
        default_node = next((node_letter(node) for node in nodes if nodeid in (0, node.info.nodeid)), "")
        hint = f"on node ({', '.join(map(node_letter, nodes))})"
        extra_fields = (
            ("path below /etc/pve", f"qemu-server/{unused_name}"),
            (r"content (\n is a new line)", DEFAULT_FILE_CONTENT),
        )
        self._show_dialog(
            PromptDialog("write a file below /etc/pve", hint, default_node, partial(parse_write, nodes), *extra_fields)
        )

    def show_fault_menu(self, initial_key: str = "") -> None:
        """Open the fault menu, highlighting the fault whose key is `initial_key`, if given."""
        nodes, hints = self.app.list_nodes(), self.app.lesson.get_menu_hints("fault")
        node = self.app.selected_node or hints.node or self.last_target_node
        self._show_dialog(FaultMenu(nodes, node, hints=hints, check=self._check_intervention, initial_key=initial_key))

    def _check_intervention(self, intervention: Intervention) -> str:
        """Return why an intervention is impossible or has no effect, or "" if it can be applied.

        For `ha-manager status`, which changes nothing, this returns the output of the command.
        """
        if isinstance(intervention, SetExpectedVotes) and (reason := self._check_expected_votes(intervention)):
            return reason
        if (
            not isinstance(intervention, RunHaManager)
            or intervention.command.removeprefix("ha-manager").strip() != "status"
        ):
            return self.app.session.find_intervention_error(intervention)
        trees, cursor = FileTreeIndex(), self.app.session.cursor
        while not trees.sync(self.app.session.timeline):
            pass
        state, tree = cursor.state, trees.get_tree(intervention.node, cursor.position)
        clock_ns = self.app.session.cursor_time_ns + state.nodes[intervention.node].clock_ahead_ns
        began_ns = state.run.effective_epoch_ns if state.run is not None else 0
        return "\n".join(
            render_ha_manager_status(state.nodes[intervention.node], tree, (began_ns + clock_ns) // SECOND)
        )

    def _check_expected_votes(self, intervention: SetExpectedVotes) -> str:
        """Return a warning if `pvecm expected` can't restore quorum because of the QDevice's vote, or "".

        The real command fails silently in this case (`votequorum.c: recalculate_quorum`).
        """
        node, session = self.app.session.cursor.state.nodes[intervention.node], self.app.session
        device_votes = (session.conf.quorum.device or 0) if isinstance(session, Simulation) else 0
        if node.quorate is not False or majority(max(intervention.votes, node.votes + device_votes)) <= node.votes:
            return ""
        return "nothing would change, and the command says no word: corosync expects the vote of the quorum device, too"

    def toggle_mark(self, nodeid: int) -> None:
        """Mark a node for partitioning, or unmark it."""
        self.app.marked_nodes ^= {nodeid}
        names = " ".join(format_node(self.app.session.cursor.state, marked) for marked in sorted(self.app.marked_nodes))
        partition_key = self.app.keys["part"].prose_label
        self.app.show_notice(
            f"Marked: {names}. {partition_key} splits it off, esc forgets it." if names else "No node is marked."
        )

    def toggle_mark_on_selected(self) -> None:
        if self.app.selected_node in self.app.session.cursor.state.nodes:
            self.toggle_mark(self.app.selected_node)
        else:
            self.app.show_notice("Choose a node first: click it, or press n.")

    def partition_marked_nodes(self) -> None:
        """Cut the network between the marked nodes and all other nodes."""
        if not self.app.marked_nodes or len(self.app.marked_nodes) == len(self.app.session.cursor.state.nodes):
            self.app.show_notice(
                f"Mark the nodes of one side first: {self.app.keys['mark'].prose_label} marks the chosen one."
            )
        else:
            nodes, self.app.marked_nodes = tuple(sorted(self.app.marked_nodes)), frozenset()
            self.apply(CutLinks(nodes=nodes))

    def show_context_menu(self, kind: str, value: int) -> None:
        """Open the fault menu for a clicked node, packet, or link. See `ClickRegion` for the arguments."""
        state = self.app.session.cursor.state
        if kind == "node":
            self.app.selected_node = value
            self.show_fault_menu()
        elif kind == "flight":
            for packet in [packet for packet in state.packets_in_flight.values() if packet.send_event_id == value][:1]:
                self._show_packet_faults(packet)
        elif kind == "link":
            source, target = divmod(value, LINK_ID_BASE)
            link_name = (
                f"the link {format_node(state, source)} → {format_node(state, target)}" if target else "every link"
            )
            self._show_faults(list_link_faults(source, target, link_name), "links")

    def show_link_menu(self) -> None:
        """Open the fault menu for the selected node's links, or for all links if no node is selected.

        For a recording, show the known status of the links instead.
        """
        state = self.app.session.cursor.state
        if self.app.session.can_intervene:
            link_name = "every link" + (
                f" from {format_node(state, self.app.selected_node)}" if self.app.selected_node else ""
            )
            self._show_faults(list_link_faults(self.app.selected_node, 0, link_name), "links")
        else:
            self.app.push_screen(TextDialog("links", host_link_table(state, self.app.session.cursor_time_ns)))

    def show_packets_in_flight(self) -> None:
        """Let the user choose a packet in flight, and then open the fault menu for that packet."""
        packets = list(self.app.session.cursor.state.packets_in_flight.values())
        if not packets:
            self.app.show_notice("Nothing is between two nodes now: press . until something is sent.")
        elif len(packets) == 1:
            self._show_packet_faults(packets[0])
        else:
            options = [(packet, self._describe_packet(packet)) for packet in packets]
            self.app.show_menu(
                MenuDialog("on its way now", options, {"enter": "choose"}),
                lambda _, packet: self._show_packet_faults(packet),
            )

    def _describe_packet(self, packet: InFlightPacket) -> str:
        state = self.app.session.cursor.state
        kind = PACKET_LABELS.get(packet.kind, packet.kind)
        return f"{kind}  {format_node(state, packet.source)} → {format_node(state, packet.target)}"

    def _show_packet_faults(self, packet: InFlightPacket) -> None:
        state = self.app.session.cursor.state
        faults = list_packet_faults(packet, format_node(state, packet.source), format_node(state, packet.target))
        self._show_faults(faults, self._describe_packet(packet))

    def _show_faults(self, faults: tuple[FaultMenuItem, ...], title: str) -> None:
        self._show_dialog(
            FaultMenu(
                self.app.list_nodes(),
                self.app.selected_node,
                faults,
                title,
                check=self.app.session.find_intervention_error,
            )
        )
