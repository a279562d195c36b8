"""After the last lesson: what its learner knows now, and what to type at home; about the own cluster if it is known."""

from __future__ import annotations

import tomllib
from pathlib import Path

from totemviz.corosync.conf import CorosyncConf
from totemviz.diagnosis.lint.fault_tolerance import verdicts
from totemviz.diagnosis.lint.quorum_rules import quorum_arithmetic
from totemviz.diagnosis.report import Report, ReportSection, plain
from totemviz.diagnosis.runbooks import recipe
from totemviz.replay.logs import JOURNAL

_TEXTS = tomllib.loads(Path(__file__).with_suffix(".toml").read_text(encoding="utf-8"))


def ending(conf: CorosyncConf, is_own: bool) -> Report:
    """Ten sentences and five commands. ``is_own``: it is the learner's cluster, so who may fail in it is said, too."""
    own = verdicts(conf) if is_own else ["Open your corosync.conf here, and this speaks of your nodes."]
    totem, votes, disarm = conf.totem, quorum_arithmetic(conf), recipe("ha-off").commands()[0][1]
    figures = {
        "node": conf.nodes[-1].name if is_own else "a node",
        "silent": f"{totem.silent_death_ms / 1000:.1f} s",
        "token": f"{totem.token_ms / 1000:.1f} s",
        "consensus": f"{totem.consensus_ms / 1000:.1f} s",
        "votes": f"{votes.quorum} of {votes.expected}",
    }
    commands = {**_TEXTS["at_home"], JOURNAL: _TEXTS["journal"], disarm: _TEXTS["disarm"]}
    return Report(
        headline="That was the whole course.",
        sections=(
            plain("What you know now", (text.format_map(figures) for text in _TEXTS["known"])),
            plain(f"Your cluster {conf.cluster_name if is_own else ''}".rstrip(), own),
            ReportSection("What to type at home", table=tuple(f"{it}\n      {does}" for it, does in commands.items())),
        ),
        data={},
        private={},
    )
