"""Changing the cluster: writes, faults by menu, what is in flight, links. The cockpit has it."""

from __future__ import annotations

import re
from functools import partial
from itertools import count
from typing import TYPE_CHECKING

import msgspec

from totemviz.corosync.vote_table import majority
from totemviz.narration.formatting import DATAGRAM_WORDS, names, who
from totemviz.narration.status_commands import ha_status
from totemviz.session.session import Simulation
from totemviz.sim.interventions import AnyIntervention, Cut, ExpectedVotes, HaManager, Intervention, Write
from totemviz.state.file_trees import Trees
from totemviz.state.token import Flight
from totemviz.trace.events import Intervened
from totemviz.tui.keymap import RECORDED
from totemviz.tui.render.glyphs import letter, with_letters
from totemviz.tui.render.spans import LINK_BASE
from totemviz.tui.screens.dialogs import Ask, Menu, Table
from totemviz.tui.screens.fault_menu import MENU, Fault, FaultMenu, flight_faults, link_faults, write_from
from totemviz.tui.widgets.ring.links import host_link_table
from totemviz.units import SECOND

if TYPE_CHECKING:
    from totemviz.tui.app import Cockpit

CONTENT = r"cores: 2\nmemory: 2048\n"


class Changes:
    """What somebody does to the cluster."""

    menu = MENU

    def __init__(self, cockpit: Cockpit) -> None:
        self.app = cockpit
        self.struck = 0
        """The node that something was done to last, by menu."""

    def do(self, intervention: AnyIntervention, *more: AnyIntervention) -> None:
        """Do something to the cluster, or several things; what cannot be done is explained in one line."""
        if told := self.app.lesson.holds():
            self.app.say(told)
            return
        self.app.lesson.come_to_present()
        travel, session = self.app.travel, self.app.session
        travel.booting = None
        before = session.branch

        def done(_: object) -> None:
            for other in more:
                # the first has opened a branch if that was needed
                session.intervene(msgspec.structs.replace(other, together=True))
            session.advance(0)  # what comes of it in the same moment is there at once
            if travel.player.playing:
                travel.player.start(session.cursor_time_ns)
            opened = session.branch
            event = session.cursor.event
            is_told = event is not None and isinstance(event.body, Intervened) and not more
            what = "" if is_told else f"You: {self._in_words(intervention, *more)}."
            branch = f"On a branch of its own: “{self.app.named(opened)}”." if opened and opened is not before else ""
            after = "Time runs on." if travel.player.playing else travel.held()
            after = after or "→ or space shows what comes of it."
            travel.arrived(quiet=True, notice=" ".join(filter(None, (what, branch, after))))

        travel.work(session.intervening(intervention), done)

    def _in_words(self, *deeds: AnyIntervention) -> str:
        """What is done, with all the nodes that the same is done to."""
        found = [int(number) for deed in deeds for number in re.findall(r"\bnode (\d+)\b", deed.text)]
        text = re.sub(r"\bnode \d+\b", names(self.app.session.cursor.view, found), deeds[0].text, count=1)
        return with_letters(text if len(deeds) > 1 else deeds[0].text, self.app.known_nodes())

    def _ask(self, dialog: FaultMenu | Ask[tuple[Write]]) -> None:
        def answered(deeds: tuple[AnyIntervention, ...] | None) -> None:
            if not deeds:
                self.app.refresh_panels()
                return
            if isinstance(dialog, FaultMenu):
                self.struck = dialog.node
            self.do(*deeds)

        if not self.app.session.can_intervene:
            self.app.say(RECORDED)
        else:
            self.app.push_screen(dialog, answered)

    def ask_write(self) -> None:
        """Ask what to write; a guest nobody has yet is offered, for a second one of its number is refused."""
        taken = {write.path.rsplit("/", 1)[-1] for write in self.app.session.cursor.view.writes.values()}
        free = next(f"{vmid}.conf" for vmid in count(100) if f"{vmid}.conf" not in taken)
        nodes, chosen = self.app.known_nodes(), self.app.chosen or self.app.lesson.taught("write").node
        here = next((letter(node) for node in nodes if chosen in (0, node.info.nodeid)), "")
        hint = f"on node ({', '.join(map(letter, nodes))})"
        more = ("path below /etc/pve", f"qemu-server/{free}"), (r"content (\n is a new line)", CONTENT)
        self._ask(Ask("write a file below /etc/pve", hint, here, partial(write_from, nodes), *more))

    def ask_fault(self, at: str = "") -> None:
        """Ask what shall happen; the menu begins ``at`` this key."""
        nodes, taught = self.app.known_nodes(), self.app.lesson.taught("fault")
        node = self.app.chosen or taught.node or self.struck
        self._ask(FaultMenu(nodes, node, taught=taught, problem=self._problem, at=at))

    def _problem(self, deed: Intervention) -> str:
        """Why something cannot be done, or changes nothing; a command that only asks gets its answer here, too."""
        if isinstance(deed, ExpectedVotes) and (told := self._expects_device(deed)):
            return told
        if not isinstance(deed, HaManager) or deed.command.removeprefix("ha-manager").strip() != "status":
            return self.app.session.problem(deed)
        trees, cursor = Trees(), self.app.session.cursor
        while not trees.sync(self.app.session.timeline):
            pass
        view, tree = cursor.view, trees.at(deed.node, cursor.position)
        clock_ns = self.app.session.cursor_time_ns + view.nodes[deed.node].clock_ahead_ns
        began_ns = view.run.began_ns if view.run is not None else 0
        return "\n".join(ha_status(view.nodes[deed.node], tree, (began_ns + clock_ns) // SECOND))

    def _expects_device(self, deed: ExpectedVotes) -> str:
        """Why this gives no quorum; the real command does not say so (``votequorum.c: recalculate_quorum``)."""
        node, session = self.app.session.cursor.view.nodes[deed.node], self.app.session
        device_votes = (session.conf.quorum.device or 0) if isinstance(session, Simulation) else 0
        if node.quorate is not False or majority(max(deed.votes, node.votes + device_votes)) <= node.votes:
            return ""
        return "nothing would change, and the command says no word: corosync expects the vote of the quorum device, too"

    def mark(self, nodeid: int) -> None:
        """Mark a node, or let it go."""
        self.app.marked ^= {nodeid}
        names = " ".join(who(self.app.session.cursor.view, marked) for marked in sorted(self.app.marked))
        part = self.app.keys["part"].told
        self.app.say(f"Marked: {names}. {part} splits it off, esc forgets it." if names else "No node is marked.")

    def mark_chosen(self) -> None:
        if self.app.chosen in self.app.session.cursor.view.nodes:
            self.mark(self.app.chosen)
        else:
            self.app.say("Choose a node first: click it, or press n.")

    def part(self) -> None:
        """The marked nodes and the rest hear each other no more."""
        if not self.app.marked or len(self.app.marked) == len(self.app.session.cursor.view.nodes):
            self.app.say(f"Mark the nodes of one side first: {self.app.keys['mark'].told} marks the chosen one.")
        else:
            nodes, self.app.marked = tuple(sorted(self.app.marked)), frozenset()
            self.do(Cut(nodes=nodes))

    def open_menu(self, kind: str, value: int) -> None:
        """What can be done to a part of a drawing."""
        view = self.app.session.cursor.view
        if kind == "node":
            self.app.chosen = value
            self.ask_fault()
        elif kind == "flight":
            for flight in [flight for flight in view.flights.values() if flight.sent == value][:1]:
                self._tamper(flight)
        elif kind == "link":
            source, target = divmod(value, LINK_BASE)
            way = f"the link {who(view, source)} → {who(view, target)}" if target else "every link"
            self._ask_about(link_faults(source, target, way), "links")

    def ask_links(self) -> None:
        """What can be done to the links, or to those from the chosen node; of a recording, what is known of them."""
        view = self.app.session.cursor.view
        if self.app.session.can_intervene:
            way = "every link" + (f" from {who(view, self.app.chosen)}" if self.app.chosen else "")
            self._ask_about(link_faults(self.app.chosen, 0, way), "links")
        else:
            self.app.push_screen(Table("links", host_link_table(view, self.app.session.cursor_time_ns)))

    def ask_flights(self) -> None:
        """What is on its way now, and what can be done to it."""
        flights = list(self.app.session.cursor.view.flights.values())
        if not flights:
            self.app.say("Nothing is between two nodes now: press . until something is sent.")
        elif len(flights) == 1:
            self._tamper(flights[0])
        else:
            options = [(flight, self._told(flight)) for flight in flights]
            self.app.offer(Menu("on its way now", options, {"enter": "choose"}), lambda _, flight: self._tamper(flight))

    def _told(self, flight: Flight) -> str:
        view = self.app.session.cursor.view
        kind = DATAGRAM_WORDS.get(flight.kind, flight.kind)
        return f"{kind}  {who(view, flight.source)} → {who(view, flight.target)}"

    def _tamper(self, flight: Flight) -> None:
        view = self.app.session.cursor.view
        faults = flight_faults(flight, who(view, flight.source), who(view, flight.target))
        self._ask_about(faults, self._told(flight))

    def _ask_about(self, faults: tuple[Fault, ...], title: str) -> None:
        self._ask(FaultMenu(self.app.known_nodes(), self.app.chosen, faults, title, problem=self.app.session.problem))
