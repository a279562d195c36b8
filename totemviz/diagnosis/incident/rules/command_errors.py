"""What commands refused: each line that is known names its page itself (``totemviz/logcatalog/command_errors.toml``)."""

from __future__ import annotations

from collections.abc import Iterator
from functools import partial

from totemviz.diagnosis.incident.finding import Finding, also, found
from totemviz.diagnosis.incident.rules.nics import network
from totemviz.logcatalog.command_errors import REFUSALS
from totemviz.replay.logs.command_output import Join, Refused, Space, Unit, Votes
from totemviz.replay.logs.history import History

_SHOWN_BETTER = {"quorum_lost": Votes, "disk_fault": Space, "daemon_refuses": Unit}
"""Kinds of which another command says more than a refusal."""


def _refused(kind: str, past: History) -> Iterator[Finding]:
    """All refusals of this kind, each of them once: the words around a prompt may quote it."""
    if any(isinstance(output, _SHOWN_BETTER.get(kind, ())) for output in past.outputs):
        return
    is_known = any(True for _ in _wrong_network(past))
    seen = {"join_refused.no_way"} if is_known else set()
    for output in sorted(past.shown(Refused), key=lambda one: not one.host):
        name, _, case = output.why.partition(".")
        if name == kind and output.why not in seen:
            seen.add(output.why)
            yield found([output.host], output.shows("why"), case, dict(zip("0123", output.about, strict=False)))


for _kind in dict.fromkeys(name.partition(".")[0] for name in REFUSALS):
    also(_kind)(partial(_refused, _kind))


@also("join_refused")
def _wrong_network(past: History) -> Iterator[Finding]:
    """Why a node that joined does not reach the others, as far as the addresses tell."""
    if not any(output.why == "join_refused.no_way" for output in past.shown(Refused)):
        return
    for join in past.shown(Join):
        firsts = {name: every[0] for name, every in past.addresses.items() if every}
        own, lines = join.own or firsts.get(join.host, ""), join.shows(*join.lines)
        odd = {address: name for name, address in firsts.items() if network(address) != network(join.other)}
        if not (own and join.other):
            continue
        if network(own) != network(join.other):
            yield found([join.host], lines, "other_network", address=own, other=join.other)
        elif len(odd) > 1:
            yield found([join.host], lines, "odd_one", address=own, other=next(iter(odd)))
        elif odd:
            address, name = odd.popitem()
            yield found([join.host], lines, "odd_other", address=address, other=join.other, member=[name])
