"""Saving a session with all its branches, as a small TOML file or as one string that can be pasted anywhere.

Both hold the same: the scenario, what was done on each branch at its exact place, and where everybody stood. Nothing
of the timelines: they are made again. The string is the compressed file with a checksum, in URL-safe base64.
"""

from __future__ import annotations

import base64
import binascii
import re
import zlib

import msgspec

from totemviz.corosync.conf import CorosyncConf
from totemviz.debugger.breakpoints import Halt
from totemviz.debugger.conditions import ConditionError
from totemviz.session.branches import Branch
from totemviz.session.jobs import Instalments, finish, running
from totemviz.session.session import Simulation
from totemviz.sim.limits import EVENTS_MAX, SCENARIO_BYTES_MAX
from totemviz.sim.scenario import (
    SavedBranch,
    SavedSession,
    Scenario,
    ScenarioError,
    complete,
    dump_scenario,
    parse_scenario,
    self_contained,
)
from totemviz.units import Duration

PREFIX = "totemviz1."
IN_LINK = "#run="
"""Behind the address of a page that runs this program."""

CHECKSUM_BYTES = 4
STRING = "share string"


def saved_session(session: Simulation) -> Scenario:
    """The scenario of a session with its branches; ``restore`` makes the session again."""
    branches = []
    for _, branch in session.family.tree():
        scenario = branch.recipe()
        root = branch is session.family.branches[0]
        branches.append(
            SavedBranch(
                name=branch.name,
                parent=branch.parent.name if branch.parent is not None else "",
                forked_at=branch.forked_at,
                position=branch.cursor.position,
                until=Duration(branch.world.now_ns),
                host_model=None if root else scenario.host_model,
                interventions=() if root else scenario.interventions,
            )
        )
    kept = SavedSession(
        current=session.family.current.name,
        branches=tuple(branches),
        stops=tuple(session.stops),
        panel=session.panel,
    )
    scenario = self_contained(session.family.branches[0].recipe(), session.conf)
    return msgspec.structs.replace(scenario, session=kept)


def restore(scenario: Scenario, conf: CorosyncConf, source: str = "session") -> Simulation:
    """A session as it was saved; a new one, warmed up, for a scenario without a saved session.

    Raises ScenarioError if what was saved does not fit together.
    """
    session, work = unopened(scenario, conf, source)
    if work is None:
        session.warm_up()
    else:
        finish(work)
    return session


def unopened(scenario: Scenario, conf: CorosyncConf, source: str) -> tuple[Simulation, Instalments[None] | None]:
    """A session at its very beginning, and the work that makes it what it was when it was saved, if it was."""
    session = Simulation(msgspec.structs.replace(scenario, session=None), conf)
    kept = scenario.session or SavedSession()
    if kept.branches:
        return session, restoring(session, kept, source)
    if kept.stops:
        session.cursor.move_to(0)  # which names the nodes
        _set_stops(session, kept, source)
    return session, None


def restoring(session: Simulation, kept: SavedSession, source: str) -> Instalments[None]:
    """Make a new session of the same scenario what it was when it was saved, in instalments.

    Given up halfway, it has come as far as it is; so it has if a branch would take too much memory. Raises
    ScenarioError if what was saved does not fit together.
    """
    plain = session.scenario
    by_name = {"main": session.family.current}
    for number, saved in enumerate(kept.branches):
        for share in _making(saved, plain, by_name, source):
            yield (number + share) / len(kept.branches)
            if sum(len(branch.timeline) - max(0, branch.forked_at) for branch in by_name.values()) > EVENTS_MAX:
                session.come_to_end()
                session.halt = Halt(f"{EVENTS_MAX} events of the saved run are in memory", session.world.now_ns)
                return
        if saved.name != "main":
            session.family.add(by_name[saved.name])
    if kept.current not in by_name:
        raise ScenarioError(f"{source}: there is no branch “{kept.current}”; set session.current to one of its names")
    session.switch(by_name[kept.current])
    session.panel = kept.panel
    _set_stops(session, kept, source)


def _set_stops(session: Simulation, kept: SavedSession, source: str) -> None:
    """Raises ScenarioError if one means nothing."""
    for text in kept.stops:
        try:
            session.stop_where(text)
        except ConditionError as error:
            raise ScenarioError(f"{source}: in session.stops: {error}") from None


def _making(saved: SavedBranch, plain: Scenario, by_name: dict[str, Branch], source: str) -> Instalments[None]:
    """One branch, as far as it had run; it is in ``by_name`` then."""
    if saved.name != "main":
        by_name[saved.name] = yield from _restored(saved, plain, by_name, source)
    branch = by_name[saved.name]
    yield from running(branch.world, int(saved.until))
    branch.cursor.move_to(saved.position)


def _restored(saved: SavedBranch, plain: Scenario, by_name: dict[str, Branch], source: str) -> Instalments[Branch]:
    parent = by_name.get(saved.parent)
    if saved.name in by_name or parent is None or saved.forked_at >= len(parent.timeline):
        raise ScenarioError(f"{source}: branch “{saved.name}” does not fit to those before it; save the session again")
    scenario = _on_branch(plain, saved)
    if saved.forked_at < 0:
        return Branch(saved.name, parent.conf, scenario, parent)
    return (yield from Branch.forking(saved.name, parent, scenario, saved.forked_at))


def current_run(scenario: Scenario) -> Scenario:
    """Of a saved session the run that was on screen, as a plain scenario; any other scenario as it is."""
    plain, kept = msgspec.structs.replace(scenario, session=None), scenario.session or SavedSession()
    shown = next((branch for branch in kept.branches if branch.name == kept.current != "main"), None)
    return _on_branch(plain, shown) if shown is not None else plain


def _on_branch(plain: Scenario, saved: SavedBranch) -> Scenario:
    model = saved.host_model or plain.host_model
    return msgspec.structs.replace(plain, interventions=saved.interventions, host_model=model)


def private_parts(scenario: Scenario) -> str:
    """What a scenario holds that came out of somebody's files, in words; empty if there is nothing of that kind."""
    parts = {
        "the corosync.conf it runs on, with the names and addresses of its nodes": scenario.cluster.conf_text,
        "the config.db it began with: guests, users, passwords and private keys": scenario.start.database_packed,
    }
    return "; and ".join(words for words, content in parts.items() if content)


def share_string(scenario: Scenario) -> str:
    """A scenario, with or without a session, as one string."""
    text = dump_scenario(scenario).encode()
    packed = zlib.crc32(text).to_bytes(CHECKSUM_BYTES, "big") + zlib.compress(text, 9)
    return PREFIX + base64.urlsafe_b64encode(packed).decode().rstrip("=")


def is_share_string(text: str) -> bool:
    """Whether this is meant as a share string, or a link with one, rather than as the name of a file."""
    return text.strip().startswith(PREFIX) or IN_LINK + PREFIX in text


def is_misspelt_share_string(text: str) -> bool:
    """Whether this looks like a share string whose beginning is damaged, or of another version."""
    return re.match(r"totemviz\d*[.:]", text.strip()) is not None and not text.strip().endswith(".toml")


def load_share_string(text: str) -> tuple[Scenario, CorosyncConf]:
    """Read a share string. Raises ScenarioError, one line, if it is damaged or does not fit."""
    body = "".join(text.split()).rpartition(PREFIX)[2]
    damaged = ScenarioError(f"{STRING}: it is damaged or cut short; copy it again, from {PREFIX}… to its end")
    try:
        packed = base64.b64decode(body + "=" * (-len(body) % 4), altchars=b"-_", validate=True)
        unpacker = zlib.decompressobj()
        plain = unpacker.decompress(packed[CHECKSUM_BYTES:], SCENARIO_BYTES_MAX)
    except (binascii.Error, ValueError, zlib.error):
        raise damaged from None
    if not unpacker.eof or zlib.crc32(plain).to_bytes(CHECKSUM_BYTES, "big") != packed[:CHECKSUM_BYTES]:
        raise damaged
    text = plain.decode("utf-8", "replace")
    return complete(parse_scenario(text, STRING), STRING, text)
