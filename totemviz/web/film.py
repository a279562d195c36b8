"""Films: what a few acts do to a lesson's cluster, scene by scene.

Nothing is told by hand. After each act the session stands still, and that moment is a scene: what the cockpit would
show there, and its headline. Films play in the measured model, whatever popular story their lesson begins with, and on
a whole cluster: what happens to it is an act of the film, and so it is told.

Its picture is one SVG whose scenes follow each other by CSS alone. Each scene is a group that is visible in its part of
the whole time. Token and saved files are moved by keyframes, too, always along a way that they take in the run.
"""

from __future__ import annotations

import math
import re
from collections.abc import Callable, Iterator, Sequence
from html import escape
from itertools import accumulate, compress, groupby, pairwise
from string import Template
from textwrap import wrap
from typing import NamedTuple, TypeAlias

import msgspec

from totemviz.export.logfiles import log_lines
from totemviz.lessons.actions import StepOn, act_once
from totemviz.lessons.schema import Lesson
from totemviz.lessons.variants import UP_NS
from totemviz.narration.event_text import sentence
from totemviz.narration.formatting import as_sentence, guest_name, names, span
from totemviz.narration.headline import claims, headline, in_words, news
from totemviz.narration.statements.nodes import SHORT_WAIT_NS
from totemviz.session.serialize import saved_session, share_string
from totemviz.session.session import Simulation
from totemviz.sim.host.threads import HostModel
from totemviz.sim.interventions import Intervention, Write
from totemviz.sim.scenario import HaSpec, StartSpec
from totemviz.state.cluster import ClusterView
from totemviz.state.node import NodeView
from totemviz.state.watchdog import RESET_NS, danger
from totemviz.state.writes import WriteView
from totemviz.trace.events import Intervened
from totemviz.tui.widgets.ring.geometry import rings
from totemviz.units import MS, SECOND, Duration

Say: TypeAlias = Callable[[str], str]
Having: TypeAlias = tuple[tuple[int, ...], str]
"""Nodes, and where they have something: ``durable`` on their disks or ``applied`` in memory."""

CALM = "All is well. Who has the token may speak, and passes it on."
UNPROTECTED = "Nothing more comes: without VMs under HA no watchdog resets a node, and no VM starts elsewhere."

STILL_NS = 10 * MS
"""So little time between two scenes is told in slow motion: each step of the token counts."""

TOLD_MAX = 108
"""So many characters can be read in passing; of a longer headline the first sentences."""


class Scene(NamedTuple):
    """A moment of a run: what is seen, what is told of it, and the string that opens the cluster there.

    ``time_ns`` counts from the film's beginning. ``still``: time hardly goes on; else the token goes round meanwhile.
    ``logged`` is what the nodes' disks have kept of their logs since the scene before.
    """

    view: ClusterView
    now_ns: int
    time_ns: int
    told: str
    shared: str
    still: bool
    logged: tuple[str, ...] = ()


def page_name(lesson: Lesson) -> str:
    """``why-did-my-proxmox-node-reboot-by-itself``."""
    return "-".join(re.findall(r"[a-z0-9]+", lesson.summary.lower().replace("'", "")))


def film(lesson: Lesson) -> Iterator[Scene]:
    """Play a lesson's film. Raises ValueError if the cluster refuses an act."""
    begin = min(lesson.start, Duration(UP_NS))
    saved = tuple(one for one in lesson.scenario.interventions if isinstance(one, Write) and one.at < begin)
    whole = msgspec.structs.replace(
        lesson.scenario, interventions=saved, start=StartSpec(), host_model=HostModel.MEASURED
    )
    session = Simulation(whole, lesson.conf)
    session.advance(begin)
    scene = _seen(session, begin, None)
    yield scene
    for are_deeds, acts in groupby(lesson.film, lambda act: isinstance(act, Intervention)):
        deeds = []
        for act in acts:
            seen = len(session.timeline)
            for _ in range(act.times if isinstance(act, StepOn) else 1):
                act_once(session, act)
            if are_deeds:
                events = (session.timeline[index] for index in range(seen, len(session.timeline)))
                deed = next(event for event in events if isinstance(event.body, Intervened))
                deeds.append(as_sentence(sentence(deed, session.cursor.view)))
            else:
                scene = _seen(session, begin, scene)
                yield scene._replace(logged=_kept(session, seen))
        if deeds:
            yield (scene := _seen(session, begin, scene, " ".join(deeds)))


def without_ha(lesson: Lesson) -> list[Scene]:
    """The same film where nobody protects the VMs: nothing is told twice, and at the end that nothing follows."""
    bare = msgspec.structs.replace(lesson.scenario, ha=HaSpec())
    scenes = [*film(msgspec.structs.replace(lesson, scenario=bare))]
    told = [[*map(type, news(claims(scene.view, scene.now_ns)))] for scene in scenes]
    is_new = (now and now != before for before, now in pairwise(told[1:]))
    return [*scenes[:2], *compress(scenes[2:], is_new), scenes[-1]._replace(told=UNPROTECTED)]


def _kept(session: Simulation, since: int) -> tuple[str, ...]:
    """What the nodes logged, less what was to go to a disk that hangs."""
    hang = {str(nodeid) for nodeid, node in session.cursor.view.nodes.items() if node.disk_trouble == "stuck"}
    return tuple(line.log.text for line in log_lines(session.timeline[since:]) if line.node not in hang)


def _seen(session: Simulation, begin_ns: int, before: Scene | None, deeds: str = "") -> Scene:
    view, now_ns = session.cursor.view.copy(), session.cursor_time_ns
    still = before is not None and now_ns - before.now_ns < STILL_NS
    told = deeds or _short(headline(view, now_ns))
    if not still and not deeds:  # the token goes round: what is new instead of where it is
        saved = _saved(before.view, view, begin_ns) if before else {}
        heard = in_words(news(claims(view, now_ns)), view)
        files = " ".join(_have(view, having, new) for having, new in saved.items())
        both = _short(f"{files} {heard}".strip())
        if heard and (len(both) == len(files) or (saved and "durable" in [*saved][-1])):  # what happens comes first
            both = _short(heard)
        told = both or (CALM if _is_calm(view) else told)
    return Scene(view, now_ns, now_ns - begin_ns, told, share_string(saved_session(session)), still)


def _short(told: str) -> str:
    """As many of its sentences as can be read in passing."""
    ends = [*accumulate(map(len, re.split(r"(?<=\.)(?= )", told)))]
    return told[: max([end for end in ends if end <= TOLD_MAX], default=ends[0])]


def _is_calm(view: ClusterView) -> bool:
    """Whether everybody is there, and nothing is the matter with anybody."""
    nodes = view.nodes.values()
    whole = all(node.state == "OPERATIONAL" and node.quorate and len(node.members) == len(nodes) for node in nodes)
    return whole and not view.cut_links and all(node.blocked_since_ns < 0 for node in nodes)


def _saved(before: ClusterView, view: ClusterView, begin_ns: int) -> dict[Having, list[str]]:
    """The files saved since the film began that somebody has got only now."""
    found: dict[Having, list[str]] = {}
    for number, write in view.writes.items():
        was = before.writes.get(number)
        for stage in ("durable", "applied"):
            has, had_it = tuple(holders(write, stage)), holders(was, stage) if was else []
            had = {nodeid for nodeid in had_it if before.nodes[nodeid].state not in ("DOWN", "STARTING")}
            if number > 0 and write.started_ns >= begin_ns and {*has} - had:
                found.setdefault((has, stage), []).append(write.path.rpartition("/")[2])
                break
    return found


def _have(view: ClusterView, having: Having, files: Sequence[str]) -> str:
    nodes, stage = having
    where = "on disk" if stage == "durable" else "in memory"
    return f"{names(view, nodes)} {'has' if len(nodes) == 1 else 'have'} {' and '.join(files)} {where}."


def holders(write: WriteView, stage: str = "applied") -> list[int]:
    """The nodes that have a file which was saved: ``applied`` in /etc/pve, ``durable`` on their disks."""
    is_whole = write.finished_ns >= 0 and write.changes  # a new file takes two messages: its name, then its content
    return sorted(getattr(write.changes[-1], stage)) if is_whole else []


WIDTH, HEIGHT, X, Y, RING, NODE = 420, 318, 210, 128, 84, 13
TOLD_Y, LINE_HEIGHT, LINE = 262, 20, 51
"""Where the sentence stands; so many characters fit into a line."""

HOP_S, FLIGHT_S = 0.5, 0.9
"""How long the token takes from node to node, and a file through the middle: to be seen, not as in the run."""

COLOURS = {
    "ground": ("#101418", "#ffffff"),
    "text": ("#d8dee6", "#1b222b"),
    "quiet": ("#8b96a5", "#5a6472"),
    "edge": ("#343e4a", "#c6ced7"),
    "raised": ("#171d24", "#f3f5f8"),
    "good": ("#4fc38a", "#1d8a54"),
    "token": ("#ffb454", "#ad5c00"),
    "bad": ("#ff6b6b", "#c62f2f"),
    "link": ("#5ac8fa", "#0b6aa0"),
    "other": ("#d59bf6", "#8a3fb5"),
}
"""Of films and pages, by name: on a dark ground, on a light one."""

STYLE = f""".film{{background:var(--ground);fill:var(--text);font:15px system-ui,sans-serif}}
.film .s{{opacity:0}}
.film .m{{text-anchor:middle}}.film .e{{text-anchor:end}}.film .w{{font-size:12px;fill:var(--quiet)}}
.film .l{{font-weight:700}}.film .n{{fill:var(--ground);stroke:var(--good);stroke-width:2.5}}
.film .r{{fill:none;stroke:var(--edge);stroke-width:1.5}}.film .o{{stroke-dasharray:1 6}}
.film .search .n{{stroke:var(--token);stroke-dasharray:4 4}}.film .bad .n{{stroke:var(--bad)}}
.film .down .n{{stroke:var(--quiet);stroke-dasharray:2 3}}
.film .b{{fill:var(--bad);stroke:var(--ground);stroke-width:4;paint-order:stroke}}
.film .x{{stroke:var(--bad);stroke-width:3}}.film .c{{fill:none;stroke:var(--bad);stroke-width:4}}
.film .k,.film .t{{fill:var(--token)}}.film .f0{{fill:var(--link)}}.film .f1{{fill:var(--other)}}
.film .q{{fill:none;stroke:var(--quiet);stroke-dasharray:3 2}}
.film .t{{offset:path("M{X} {Y - RING}a{RING} {RING} 0 1 1-.01 0z") 0deg}}"""

DIAMOND = "M0-10l10 10L0 10l-10-10z"

MOVES = {
    "s": "@keyframes s$n{0%{opacity:0}$begin{opacity:1}$end{opacity:0}}",
    "m": "@keyframes m$n{0%,$begin{transform:var(--from)}$flown,to{transform:none}}",
    "c": "@keyframes c$n{0%,$begin{stroke-dasharray:var(--from)}$end,to{stroke-dasharray:var(--to)}}",
}
"""Of each scene: when it is seen, a file that comes, a watchdog that runs down."""

MOTION = """.film .a{animation:var(--s) linear infinite}.film .s{animation-timing-function:step-end}
.film .t{animation-timing-function:cubic-bezier(.8,0,.2,1)}
@media(prefers-reduced-motion:reduce){.film .a{animation-delay:calc(.1s - var(--s));animation-play-state:paused}}"""
"""Who wants no motion sees the last scene; ``--s`` is how long the film takes."""


def svg(scenes: Sequence[Scene], name: str = "", say: Say = str) -> str:
    """The film as an SVG that moves by itself, in the colours that its reader prefers.

    With a ``name``, which begins with a letter, it stands on a page beside another one and takes its style. ``say``
    translates what is told.
    """
    shown = [1.8 + len(scene.told) / 22 for scene in scenes]  # its sentence must be read
    shown[0] /= 3 if name else 1  # who chooses has seen that before
    shown[-1] += 1.5  # that is what it was about
    total, at, body = sum(shown), 0.0, ""
    for number, (scene, seconds) in enumerate(zip(scenes, shown, strict=True)):
        key = f"{name}{number}"
        begin, flown, at = 100 * at / total, 100 * (at + FLIGHT_S) / total, at + seconds
        times = {"begin": f"{begin:.2f}%", "flown": f"{flown:.2f}%", "end": f"{100 * at / total:.2f}%"}
        drawn = "".join(_scene(scene, scenes[max(number - 1, 0)], scenes[number : number + 2][-1], key, say))
        drawn = f'<g class="a s" style="animation-name:s{key}">{drawn}</g>'
        moves = "".join(move for what, move in MOVES.items() if f"animation-name:{what}{key}" in drawn)
        body += f"<style>{Template(moves).substitute(times, n=key)}</style>{drawn}"
    style = "" if name else f"{colours()}{STYLE}{MOTION}"
    return (
        f'<svg class="film" xmlns="http://www.w3.org/2000/svg" viewBox="0 0 {WIDTH} {HEIGHT}" aria-hidden="true" '
        f'style="--s:{total:.1f}s"><style>{style}@keyframes t{name}{{{_token(scenes, shown)}}}</style>{body}'
        f'<path class="a t" style="animation-name:t{name}" d="{DIAMOND}"/></svg>'
    )


def preview(scene: Scene, title: str) -> str:
    """One scene beside its question, as SVG for programs that know neither variables nor motion: 600×315."""
    style = re.sub(r"var\(--(\w+)\)", lambda found: COLOURS[found[1]][0], STYLE)
    lines = (f'<text class="l" x="26" y="{70 + 27 * row}">{line}</text>' for row, line in enumerate(wrap(title, 15)))
    return (
        f'<svg class="film" xmlns="http://www.w3.org/2000/svg" viewBox="0 0 600 315"><style>{style}</style>'
        f'<path d="M0 0h600v315H0z" fill="{COLOURS["ground"][0]}"/>'
        f'<text class="w" x="26" y="36">Proxmox VE · totemviz</text>'
        f'<g style="font-size:20px">{"".join(lines)}</g>'
        f'<g transform="translate(192)" style="font-size:12px">{_still(scene)}</g></svg>'
    )


def moment(view: ClusterView, now_ns: int) -> str:
    """A cluster as it is now, for a screen too small for the cockpit, in the colours around it."""
    drawn = _still(Scene(view, now_ns, now_ns, "", "", still=True))
    return f'<svg class="film" viewBox="0 0 {WIDTH} {TOLD_Y}"><style>{STYLE}</style>{drawn}</svg>'


def colours() -> str:
    """As variables: what the reader prefers, or ``color-scheme`` says. Older browsers have the light ones."""
    light = ";".join(f"--{name}:{light}" for name, (_, light) in COLOURS.items())
    both = ";".join(f"--{name}:light-dark({light},{dark})" for name, (dark, light) in COLOURS.items())
    return f":root{{{light}}}@supports(color:light-dark(red,red)){{:root{{color-scheme:dark light;{both}}}}}"


def _still(scene: Scene) -> str:
    """One scene by itself, its token where it is."""
    return "".join([*_scene(scene, scene, scene), *map(_diamond, _tokens(scene.view)[:1])])


def _scene(scene: Scene, before: Scene, after: Scene, key: str = "", say: Say = str) -> Iterator[str]:
    """All that is seen in it; what the scenes beside it show tells from where something comes, and whereto it goes."""
    view, count = scene.view, len(scene.view.nodes)
    order = sorted(view.nodes)
    yield f'<circle class="r o" cx="{X}" cy="{Y}" r="{RING}"/>'
    for members in _rings(view):
        for one, other in pairwise([*members, members[0]]):
            if (order.index(other) - order.index(one)) % count == 1:
                (x1, y1), (x2, y2) = (_place(order.index(nodeid), count) for nodeid in (one, other))
                yield f'<path class="r" d="M{x1} {y1}A{RING} {RING} 0 0 1 {x2} {y2}"/>'
    for pair, link in {tuple(sorted(pair)): link for pair, link in sorted(view.cut_links.items())}.items():
        one, other = map(order.index, pair)
        x, y = _place((one + other + count * (2 * (other - one) > count)) / 2, count)
        loses = f'<text class="m w b" x="{x}" y="{y + 18}">{say(f"loses {link.loss_percent:g} %")}</text>'
        yield f'<path class="x" d="M{x - 6} {y - 6}l12 12m0-12l-12 12"/>' if link.cut else loses
    for index, nodeid in enumerate(order):
        x, y = _place(index, count)
        yield _node(view, nodeid, x, y, scene.now_ns, say)
        if threat := danger(view.nodes[nodeid], scene.now_ns):
            later = danger(after.view.nodes[nodeid], after.now_ns)
            left_s, then_s = threat.left_ns // SECOND, later.left_ns // SECOND if later else 0
            yield (
                f'<circle class="a c" cx="{x}" cy="{y}" r="{NODE + 6}" pathLength="{RESET_NS // SECOND}" '
                f'transform="rotate(-90 {x} {y})" stroke-dasharray="{left_s} 99" '
                f'style="animation-name:c{key};--from:{left_s} 99;--to:{then_s} 99"/>'
            )
    yield from map(_diamond, _tokens(view)[1:])
    yield from _files(scene, before.view, key)
    if scene is not before:
        yield f'<text class="w" x="12" y="22">{span(scene.time_ns) if scene.time_ns else "0 s"}</text>'
    yield from _lines(say(scene.told))


SIGNS = re.compile("(?:[!-~]+|.)[。、」)ーァィゥェォッャュョっゃゅょ\u00a0]*")
"""Those of Japanese, and its words in Latin letters; some may not begin a line."""


def _lines(told: str) -> Iterator[str]:
    """The sentence in lines of like length, each deed on its own; figures keep their units, nodes the word before."""
    told = re.sub(r"(?<=\d) (?=\S{1,2}\b)|(?<!\.) (?=│|[A-Z]\b)", "\u00a0", told)
    if is_wide := re.search("[\u3040-\u9fff]", told):  # Japanese breaks after any sign, and each is as wide as two
        told = " ".join(SIGNS.findall(told.replace(" ", "\u00a0")))
    lines: list[str] = []
    for part in re.split(r" (?=You: )", told):
        rows = len(wrap(part, LINE))
        lines += next(lines for width in range(9, LINE + 1) if len(lines := wrap(part, width)) <= rows)
    for row, line in enumerate(line.replace(" ", "") if is_wide else line for line in lines):
        yield f'<text class="m" x="{X}" y="{TOLD_Y + LINE_HEIGHT * row}">{escape(line)}</text>'


def _place(index: float, count: int, radius: float = RING) -> tuple[float, float]:
    """Where a node is: clockwise from the top, as the token goes; two stand side by side. Halves are between two."""
    angle = 2 * math.pi * (index / count - (0.5 if count == 2 else 0.25))
    return round(X + radius * math.cos(angle), 1), round(Y + radius * math.sin(angle), 1)


def _rings(view: ClusterView) -> list[list[int]]:
    """The members of each ring there is, the largest first."""
    return sorted(rings([*view.nodes.values()]).values(), key=len, reverse=True)


def _tokens(view: ClusterView) -> list[tuple[float, int]]:
    """Where each ring's token is, in nodes from the first one on, and the number of nodes; -1 if it has none."""
    found, order = [], sorted(view.nodes)
    for members in _rings(view):
        ring = view.nodes[members[0]].ring_id
        place = view.token if ring is None else view.tokens.get(ring, view.token)
        there = place.node in order and place.how in ("at", "held", "flying", "waiting")
        found.append((order.index(place.node) + 0.5 * (place.how == "flying") if there else -1, len(order)))
    return found


def _diamond(token: tuple[float, int]) -> str:
    x, y = _place(*token)
    return f'<path class="k" transform="translate({x} {y})" d="{DIAMOND}"/>' if token[0] >= 0 else ""


def _node(view: ClusterView, nodeid: int, x: float, y: float, now_ns: int, say: Say) -> str:
    """A node, its letter, what is the matter with it, and the guests that run there."""
    node = view.nodes[nodeid]
    kind, words = _state(node, now_ns)
    here = [guest for guest in view.guests.values() if nodeid in (guest.runs_on or (guest.home,))]
    guests, off = (
        " ".join(guest_name(one.name) for one in here if bool(one.runs_on) is runs) for runs in (True, False)
    )
    anchor, at, low, row = "m", x, y + NODE + 20 if y > Y else y - NODE - 13, 'dx="5"'
    if abs(x - X) > RING / 3:  # beside it there is room for lines
        anchor, at, low = ("", x + NODE + 12, y + 5) if x > X else ("e", x - NODE - 12, y + 5)
        row = f'x="{at}" dy="16"'
    small = ((f"w{' b' * bool(kind)}", words and say(words)), ("w", guests), ("w b", off and say(f"{off} is off")))
    rows = "".join(f'<tspan class="{look}" {row}>{escape(text)}</tspan>' for look, text in small if text)
    letter = f'<tspan class="l">{escape(node.info.letter or node.info.name)}</tspan>'
    text = f'<text class="{anchor}" x="{at}" y="{low}">{letter}{rows}</text>'
    return f'<g class="{kind}"><circle class="n" cx="{x}" cy="{y}" r="{NODE}"/>{text}</g>'


def _state(node: NodeView, now_ns: int) -> tuple[str, str]:
    """How a node is drawn, and in words what is not as it should be."""
    if node.state == "DOWN":
        return "down", "was reset" if node.is_reset else "down"
    if (threat := danger(node, now_ns)) is not None:
        return "bad", f"reset in {threat.left_ns // SECOND} s"
    if node.blocked_since_ns >= 0 and now_ns - node.blocked_since_ns > SHORT_WAIT_NS:
        return "bad", "stands still" if "corosync" in node.blocked_processes else "pmxcfs stuck"
    if node.state != "OPERATIONAL":
        return "search", "searches" if node.state == "GATHER" else "joins"
    return ("bad", "no quorum") if node.quorate is False else ("", "")


def _files(scene: Scene, before: ClusterView, key: str) -> Iterator[str]:
    """A sheet for each file that was saved in the film, at each node that has it.

    It has come from where it was saved, through the ring's middle. What is on a disk lies on a line.
    """
    view, order = scene.view, sorted(scene.view.nodes)
    places = {nodeid: _place(index, len(order), RING - 36) for index, nodeid in enumerate(order)}
    files: dict[str, list[WriteView]] = {}
    for _, write in sorted(view.writes.items()):
        if write.write > 0 and not write.failed and write.started_ns >= scene.now_ns - scene.time_ns:
            files.setdefault(write.path, []).append(write)
    for column, writes in enumerate(files.values()):
        for nodeid, (x, y) in places.items():
            here = [one for one in writes if nodeid in holders(one) or (nodeid == one.node and one.finished_ns < 0)]
            if view.nodes[nodeid].state in ("DOWN", "STARTING") or not here:
                continue
            write, has = here[-1], nodeid in holders(here[-1])
            had = write.write in before.writes and nodeid in holders(before.writes[write.write])
            from_x, from_y = places[write.node]
            way = f"translate({from_x - x:.0f}px,{from_y - y:.0f}px)" if has and not had else "none"
            look, left = f"f{column % 2}" if has else "q", x + 16 * column - 8 * len(files)
            moves = f'style="animation-name:m{key};--from:{way}"'
            on_disk = "m-2 14h16v3h-16z" if has and nodeid in holders(write, "durable") else ""
            yield f'<path class="a {look}" {moves} d="M{left + 2} {y - 7}h8l4 4v11h-12z{on_disk}"/>'


def _token(scenes: Sequence[Scene], shown: Sequence[float]) -> str:
    """The keyframes of the largest ring's token: from where it was to where it is, or round and round meanwhile."""
    begin = stands = 0.0
    frames, total = "", sum(shown)
    for scene, after, seconds in zip(scenes, (*scenes[1:], scenes[-1]), shown, strict=True):
        view, order = scene.view, sorted(scene.view.nodes)
        at, count = next(iter(_tokens(view)), (-1, len(order)))
        stops = [at] * (at >= 0)
        if stops and not scene.still:
            way = sorted(map(order.index, _rings(view)[0]), key=lambda index: (index - stands) % count)
            stops = [way[hop % len(way)] for hop in range(int(seconds / HOP_S))]
            wanted = _tokens(after.view)[0][0] if after.still and _rings(after.view) else -1
            while wanted in stops and stops[-1] != wanted:
                stops.pop()  # so that it stands there when time does
        moments = [(begin, stands)]
        for hop, stop in enumerate(stops, start=1):
            steps = (stop - stands) % count
            back = len(_rings(view)[0]) < count and steps > count / 2  # never past a node that is out
            stands += steps - count * back
            moments.append((begin + hop * HOP_S, stands))
        begin += seconds
        for second, place in (*moments, (begin - 0.01, stands)):
            distance = place / count + (0.75 if count == 2 else 0)
            frames += f"{100 * second / total:.1f}%{{offset-distance:{100 * distance:.1f}%;opacity:{int(at >= 0)}}}"
    return frames
