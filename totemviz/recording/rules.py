"""The complete list of inferences that totemviz draws from recordings.

Anything that follows from one of these rules is shown with `≈`. No rule concludes that something didn't happen, or that
a cluster is healthy. A new rule needs a source, and a full recording of a real cluster that can't be read without it.
"""

from __future__ import annotations

from enum import Enum


class Rule(Enum):
    """An inference from logs (L1 to L6) or from packet captures (C1 to C6).

    Attributes:
        label: The short name that status reports and the manual use, such as `C4`.
        inference: What the rule concludes, in complete sentences.
        source: The upstream file or the recording that justifies the rule, in Markdown.
    """

    HOST_ID = (
        "L1",
        "A host's node ID follows from the configuration, from the process ID of its pmxcfs, or by elimination.",
        "`dfsm.c`, `totemsrp.c`",
    )
    MEMBERSHIP_LINES = (
        "L2",
        "Adjacent log lines about the membership describe one change.",
        "`totemsrp.c`",
    )
    CLOCKS = (
        "L3",
        "Equal ring IDs mark the same moment, which aligns clocks and time zones. Missing dates come from the files.",
        "`totemsrp.c`",
    )
    PAUSE = (
        "L4",
        "A logged pause began its stated duration before the log line.",
        "corosync's `main.c`",
    )
    RESET = (
        "L5",
        "If the log stops in time, the watchdog reset the node 11 s after it expired or its client died, or 21 s "
        "after a warning that is followed by a boot.",
        "`watchdog-mux.c`",
    )
    CAUSES = (
        "L6",
        "One state led to another only if the table of states lists it as a possible cause.",
        "`states.toml`",
    )
    PACKET_HEADERS = (
        "C1",
        "Packet headers identify the nodes. Packets that appear in several captures are used to align their clocks. "
        "Skipped token numbers reveal gaps in a capture.",
        "knet's `onwire.h`, `totemsrp.c`",
    )
    RING = (
        "C2",
        "Tokens and join messages show token visits, packet loss, protocol states, timeouts, and memberships.",
        "`totemsrp.c`",
    )
    VOTES = (
        "C3",
        "The votes that the members announce show whether they have quorum.",
        "`votequorum.c`",
    )
    SILENCE = (
        "C4",
        "Unanswered pings or tokens show a failed link or a silent node, but not the reason.",
        "knet's `threads_heartbeat.c`",
    )
    BLOCKED_PMXCFS = (
        "C5",
        "If pmxcfs stops sending its regular messages for 25 s while its node passes the token, it is blocked. The "
        "hang is assumed to begin at its last message, which can be up to 10 s too early.",
        "The `hung-disk` recording",
    )
    WRITES = (
        "C6",
        "Commit tokens show which writes were lost or resent, and the updates of pmxcfs show whose files were copied.",
        "`totemsrp.c`, `dcdb.c`",
    )

    def __init__(self, label: str, inference: str, source: str) -> None:
        self.label = label
        self.inference = inference
        self.source = source
