"""Detection of the end of a node's recovery from the tokens that it sent."""

from __future__ import annotations

from totemviz.totem import wire
from totemviz.totem.seq import seq_lte


class RecoveryCounters:
    """The counters that end a node's recovery in one ring (`totemsrp.c: message_handler_orf_token`).

    They read only the outgoing token's retrans_flg, seq, and aru, so a capture has everything that they need. If there
    is nothing to recover, the node becomes operational on the fourth visit.
    """

    def __init__(self) -> None:
        self._clean_visits = self._rotations = self._install_seq = 0

    def count_visit(self, outgoing: wire.Token) -> bool:
        """Count the visit in which the node sent the token `outgoing`, and return whether it completes the recovery."""
        self._clean_visits = 0 if outgoing.retrans_flg else self._clean_visits + 1
        if self._clean_visits == 2:
            self._install_seq = outgoing.seq
        has_all_messages = self._clean_visits >= 3 and seq_lte(self._install_seq, outgoing.aru)
        self._rotations = self._rotations + 1 if has_all_messages else 0
        return self._rotations == 2
