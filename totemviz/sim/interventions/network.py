"""What can happen to links between nodes, and to single datagrams on them."""

from __future__ import annotations

from collections.abc import Callable
from functools import partial
from typing import TYPE_CHECKING

from totemviz.corosync.conf import CorosyncConf
from totemviz.narration.formatting import DATAGRAM_WORDS
from totemviz.sim.interventions.base import Intervention, Problem
from totemviz.sim.net.links import DEVICE, Drop
from totemviz.totem.wire import MCAST, ORF_TOKEN
from totemviz.trace import events as ev
from totemviz.units import SECOND, US, Duration

if TYPE_CHECKING:
    from totemviz.sim.world import World


def change_links(world: World, event: int, chosen: Callable[[int, int], bool], **state: object) -> None:
    """Give the links that are ``chosen`` (source, target) another state: fields of ``network.Link``.

    Nothing happens to a link that is in this state already: what changed it is why it is so.
    """
    for (source, target), link in world.network.links.items():
        if chosen(source, target) and any(getattr(link, field) != value for field, value in state.items()):
            for field, value in state.items():
                setattr(link, field, value)
            body = ev.LinkChanged(source, target, link.cut, link.loss_percent, link.delay_ns)
            link.changed_by = world.record(ev.WORLD, event, body)
    world.reach_changed(event)


class OnLinks(Intervention, frozen=True, kw_only=True):
    """Of links from ``source`` to ``target``; 0 stands for every node."""

    zero_is_every = True
    source: int = 0
    target: int = 0

    @property
    def links(self) -> str:
        if self.source and self.target:
            return f"the link from node {self.source} to node {self.target}"
        if self.source:
            return f"every link from node {self.source}"
        return f"every link to node {self.target}" if self.target else "all links"

    @property
    def datagrams(self) -> str:
        return f"the datagrams on {self.links}" if self.source or self.target else "all datagrams"

    def means(self, source: int, target: int) -> bool:
        return self.source in (0, source) and self.target in (0, target)


class Cut(Intervention, frozen=True, kw_only=True, tag="cut"):
    """Cut every link between ``nodes`` and the rest of the cluster, both ways; 0 is the quorum device."""

    zero_is_device = True
    nodes: tuple[int, ...]

    def do(self, world: World, event: int) -> None:
        change_links(world, event, lambda source, target: (source in self.nodes) != (target in self.nodes), cut=True)


class CutOneWay(Intervention, frozen=True, kw_only=True, tag="cut_one_way"):
    """Nothing that ``source`` sends reaches ``target`` any more; the other way still works. 0 is the quorum device."""

    zero_is_device = True
    source: int
    target: int

    def do(self, world: World, event: int) -> None:
        change_links(world, event, lambda *link: link == (self.source, self.target), cut=True)


class Heal(OnLinks, frozen=True, kw_only=True, tag="heal"):
    """Links that were cut work again."""

    def do(self, world: World, event: int) -> None:
        change_links(world, event, lambda *link: self.means(*link) and world.network.links[link].cut, cut=False)
        if world.knet is not None and not (self.source or self.target):
            world.knet.mend(event)


class Loss(OnLinks, frozen=True, kw_only=True, tag="loss"):
    """From now on links lose ``percent`` of the datagrams."""

    percent: float

    def do(self, world: World, event: int) -> None:
        change_links(world, event, self.means, loss_percent=self.percent)


class Duplicate(OnLinks, frozen=True, kw_only=True, tag="duplicate"):
    """From now on links deliver ``percent`` of the datagrams twice."""

    percent: float

    def do(self, world: World, event: int) -> None:
        change_links(world, event, self.means, duplicate_percent=self.percent)


class Delay(OnLinks, frozen=True, kw_only=True, tag="delay"):
    """From now on datagrams take ``delay``, and up to ``jitter`` longer; so that one can overtake another."""

    delay: Duration
    jitter: Duration = Duration(0)

    def do(self, world: World, event: int) -> None:
        change_links(world, event, self.means, delay_ns=int(self.delay), jitter_ns=int(self.jitter))


def _gone_for(world: World, event: int, duration: int, chosen: Callable[[int, int], bool]) -> None:
    """Cut the links that are ``chosen``, for so long; those that were cut before stay so."""
    gone = {pair for pair, link in world.network.links.items() if chosen(*pair) and not link.cut}
    change_links(world, event, lambda *pair: pair in gone, cut=True)
    come_back = partial(change_links, cut=False)
    world.scheduler.after(duration, come_back, world, event, lambda *pair: pair in gone)


class FailSwitch(Intervention, frozen=True, kw_only=True, tag="fail_switch"):
    """The switch between all nodes fails for ``duration``: none hears another, unless corosync has a second link.

    That one is taken to run over another switch, as it should; knet takes it once the first answers no
    ping. Only the quorum device is not heard then.
    """

    duration: Duration

    def do(self, world: World, event: int) -> None:
        knet = world.knet if len(world.conf.links) > 1 else None
        _gone_for(world, event, int(self.duration), lambda *pair: DEVICE in pair or knet is None)
        if knet is not None:
            link = world.conf.best_link(world.conf.links)
            knet.fail(link, event)
            world.scheduler.after(int(self.duration), knet.mend, event, event)


class FlapLink(Intervention, frozen=True, kw_only=True, tag="flap_link"):
    """The network card of ``node`` flaps for ``duration``: ``every`` so often its links are gone for ``down``."""

    node: int
    duration: Duration = Duration(30 * SECOND)
    every: Duration = Duration(10 * SECOND)
    down: Duration = Duration(4 * SECOND)

    def problem(self, conf: CorosyncConf) -> Problem:
        if not 0 < self.down < self.every:
            return "down", f"{self.down} does not fit into {self.every}; use more than 0 and less than 'every'"
        return None

    def do(self, world: World, event: int) -> None:
        end_ns = world.now_ns + int(self.duration)

        def go() -> None:
            _gone_for(world, event, int(self.down), lambda *pair: self.node in pair)
            if world.now_ns + int(self.every) < end_ns:
                world.scheduler.after(int(self.every), go)

        go()


class Tamper(Intervention, frozen=True, kw_only=True):
    """Of one datagram in flight to ``target``: the last of its ``kind`` (mcast, orf_token …) that was sent.

    Where ``sent`` names the event that sent it, it is that one. ``target`` 0: every copy of it that is still on its
    way. A copy that has arrived is out of reach.
    """

    zero_is_every = True
    sent: int = 0
    target: int = 0
    kind: str = ""

    @property
    def datagram(self) -> str:
        what = DATAGRAM_WORDS[self.kind] if self.kind else f"the datagram of event {self.sent}"
        return f"{what} to node {self.target}" if self.target else what

    def problem(self, conf: CorosyncConf) -> Problem:
        if self.kind not in DATAGRAM_WORDS and (self.kind or not self.sent):
            return "kind", f"there is no datagram {self.kind!r}; use {', '.join(DATAGRAM_WORDS)}"
        return None


class DropDatagram(Tamper, frozen=True, kw_only=True, tag="drop_datagram"):
    """It is lost."""

    def do(self, world: World, event: int) -> None:
        for flight in world.flights(self.sent, self.target, self.kind):
            world.scheduler.withdraw(flight)
            source, target, sent, data = flight.args
            world.lost(source, target, sent, data, "dropped by hand", event)


class DelayDatagram(Tamper, frozen=True, kw_only=True, tag="delay_datagram"):
    """It takes ``duration`` longer; what is sent later may overtake it."""

    duration: Duration

    def do(self, world: World, event: int) -> None:
        for flight in world.flights(self.sent, self.target, self.kind):
            world.scheduler.withdraw(flight)
            world.scheduler.at(flight.time_ns + int(self.duration), flight.action, *flight.args)
            world.obstacles.datagram_hindered(flight.args[3], event)


class DuplicateDatagram(Tamper, frozen=True, kw_only=True, tag="duplicate_datagram"):
    """It arrives twice, the second time ``duration`` after the first."""

    duration: Duration = Duration(50 * US)

    def do(self, world: World, event: int) -> None:
        for flight in world.flights(self.sent, self.target, self.kind):
            world.scheduler.at(flight.time_ns + int(self.duration), flight.action, *flight.args)


class HoldDatagram(Tamper, frozen=True, kw_only=True, tag="hold_datagram"):
    """The next datagram from the same node to the same node overtakes it; until then it is held."""

    def do(self, world: World, event: int) -> None:
        for flight in world.flights(self.sent, self.target, self.kind):
            world.scheduler.withdraw(flight)
            world.network.held.setdefault(flight.args[:2], []).append(flight.args)
            world.obstacles.datagram_hindered(flight.args[3], event)


class DropToken(Intervention, frozen=True, kw_only=True, tag="drop_token"):
    """The next ``count`` tokens sent are lost on the wire."""

    count: int = 1

    def do(self, world: World, event: int) -> None:
        world.network.drops[ORF_TOKEN] = Drop(self.count, 0, event)


class DropMessage(Intervention, frozen=True, kw_only=True, tag="drop_message"):
    """The next multicast message is lost on its way to ``target`` (0: to everybody else)."""

    zero_is_every = True
    target: int = 0

    def do(self, world: World, event: int) -> None:
        world.network.drops[MCAST] = Drop(1, self.target, event)
