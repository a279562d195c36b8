"""The complete list of inferences that totemviz draws from recordings.

Anything that follows from one of these rules is shown with `≈`. No rule concludes that something didn't happen, or that
a cluster is healthy. A new rule needs a source, and a full recording of a real cluster that can't be read without it.
"""

from enum import Enum


class Rule(Enum):
    """An inference from logs (L1 to L11) or from packet captures (C1 to C8).

    Attributes:
        label: The short name that status reports and the manual use, such as `C4`.
        inference: What the rule concludes, in complete sentences.
        source: The upstream file or the recording that justifies the rule, in Markdown.
    """

    HOST_ID = (
        "L1",
        "A host's node ID follows from the configuration, from the process ID of its pmxcfs, from a stop of its "
        "corosync, or by elimination. If the number of nodes with logs equals the number of pmxcfs members, and no "
        "other node has left, those nodes are assumed to be the members.",
        "`dfsm.c`, `totemsrp.c`",
    )
    MEMBERSHIP_LINES = (
        "L2",
        "Adjacent log lines about the membership describe one change.",
        "`totemsrp.c`",
    )
    CLOCKS = (
        "L3",
        "Equal ring IDs mark the same moment, which aligns clocks and time zones. A log with a time zone and one "
        "without are also aligned if their failures coincide, or if exactly one offset, in half-hour steps, matches "
        "a node's failure to the HA master's report of it. If these two methods disagree, neither is used. "
        "Missing dates come from the files.",
        "`totemsrp.c`",
    )
    PAUSE = (
        "L4",
        "A logged pause began at most its stated duration before the log line, and after corosync's last activity.",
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
    STALL = (
        "L7",
        "A ring makes no progress if, for at least 3 s, one message stays in the retransmit list, attempts to form a "
        "membership keep failing, or a synchronization keeps starting over or holds up a client. "
        "A message that is in five retransmit lists in a row counts as missing, even if they cover less than 3 s.",
        "`totemsrp.c`, `sync.c`",
    )
    LOST_COMMIT_TOKEN = (
        "L8",
        "If the token is late, and then one node leaves cleanly while another one fails, the failed node was silent "
        "and the token timed out during the membership change. Corosync logs such a timeout only as a debug message.",
        "The `disk-stops-token` recording",
    )
    RESTART = (
        "L9",
        "If a daemon starts again, it had stopped. If watchdog-mux also starts, the host has restarted. The host and "
        "its guests are assumed to have gone down when another node first missed the host. If other nodes miss a "
        "node, and its corosync logs nothing until it starts again, the node was silent.",
        "`watchdog-mux.c` and the `power-loss` recording",
    )
    ISOLATION = (
        "L10",
        "If a node is silent in a capture while it logs that it has no link to any other node, it is isolated.",
        "The `partition` recording",
    )
    LOGGED_SYNC = (
        "L11",
        "If a related line shows that a pmxcfs synchronization hasn't ended within 5 s, and the ring has had no "
        "trouble, the synchronization has stalled. After 20 s, pmxcfs is blocked on the only member that isn't known "
        "to have received the request. If no request was logged, it is blocked on the member with the lowest ID, "
        "provided that only this member didn't log the member list. However, no member is reported as blocked if "
        "another member logged `received all states` more than 5 s before the stall ended. That line proves that "
        "every member answered. After more than 10 minutes without a related line, the log might continue with another "
        "excerpt. The next line then counts only if it shows that the same pmxcfs process has received all states.",
        "`dfsm.c`, and the `one-disk-fences-all` recording",
    )
    PACKET_HEADERS = (
        "C1",
        "Packet headers identify the nodes. Packets that appear in several captures are used to align their clocks. "
        "Skipped token numbers reveal gaps in a capture.",
        "knet's `onwire.h`, `totemsrp.c`",
    )
    RING = (
        "C2",
        "Tokens and join messages show token visits, packet loss, protocol states, timeouts, and memberships. If no "
        "capture shows the hop, a token counts as lost when the ring continues just as a retransmit timer expires.",
        "`totemsrp.c`",
    )
    VOTES = (
        "C3",
        "The votes that the members announce show whether they have quorum.",
        "`votequorum.c`",
    )
    SILENCE = (
        "C4",
        "Unanswered pings or tokens show a failed link or a silent node, but not the reason. Without pings, a link "
        "is cut if both ends were captured, and at least 20 packets in a row don't arrive during a token timeout.",
        "knet's `threads_heartbeat.c`",
    )
    BLOCKED_PMXCFS = (
        "C5",
        "If pmxcfs stops sending its regular messages for 25 s while its node passes the token, it is probably "
        "blocked, although its clients might be silent instead. "
        "The hang is assumed to begin at its last message, which can be up to 10 s too early.",
        "The `hung-disk` recording",
    )
    WRITES = (
        "C6",
        "Commit tokens show which writes were lost or resent, and the updates of pmxcfs show whose files were copied.",
        "`totemsrp.c`, `dcdb.c`",
    )
    BLOCKED_COROSYNC = (
        "C7",
        "If a node passes on a commit token, and then answers only pings for a whole token timeout, its corosync is "
        "blocked, unless the network is losing pings. At that point, corosync writes its ring ID file.",
        "The `disk-stops-token` recording",
    )
    CAPTURED_SYNC = (
        "C8",
        "If a pmxcfs synchronization doesn't end within 5 s while the ring works, it has stalled. If only one "
        "member hasn't sent its state, pmxcfs on that node is blocked. If the request is missing, pmxcfs is blocked on "
        "the member with the lowest ID, provided that the capture shows an earlier message from it. No member is "
        "named if the wait continues for 5 s after a late answer.",
        "`dfsm.c`, and the `one-disk-fences-all` recording",
    )

    def __init__(self, label: str, inference: str, source: str) -> None:
        self.label = label
        self.inference = inference
        self.source = source


def is_capture_rule(label: str) -> bool:
    """Return whether a label, which can be "", belongs to a rule for packet captures."""
    return label.startswith("C")
