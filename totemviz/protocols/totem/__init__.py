"""The Totem Single-Ring Protocol as corosync implements it, without clocks or sockets.

A *ring* is an agreed membership. A *token* circulates among the members, and only the token holder can assign sequence
numbers to messages and multicast them. As a result, every member delivers the same messages in the same order. If the
token is lost, the members *gather*, agree on a new membership with a *commit token*, *recover* the messages of the old
ring that some of them missed, and install a new ring. This package uses the same wire format and timers as corosync.

A *visit* is one node's turn with the token. It has four stages: the node receives the token, handles retransmit
requests, sends new messages, and passes the token on. A *hop* is one pass of the token to the next node, and a *lap* is
one rotation around the ring. A node's *aru* ("all received up to") is the sequence number up to which it has received
every message. The token's aru marks the earliest gap on any node.

Start with `state_machine.TotemStateMachine`. It takes packets, timer expirations, and messages as input, and returns an
ordered list of effects (see `effects`). It looks up each input in `transitions.TRANSITIONS`, which maps an input and a
state to a handler. The handlers are in these modules:

- `token`: one token visit, in the same order as in corosync, reported as four stages.
- `ordering`: storing, delivering, and freeing messages.
- `membership`: the GATHER and COMMIT states.
- `recovery`: the RECOVERY state and the installation of the new ring.

All handlers work on an `instance.TotemInstance`, which holds the state of one node. In addition, `totempg` packs and
fragments messages, `wire` encodes the six message types, `seq` compares sequence numbers, and `config` derives the
timeouts from corosync.conf.

Citations name a corosync source file and function, such as `totemsrp.c: message_handler_orf_token`. Known bugs in
corosync are reproduced. Those that break a guarantee of the protocol can be turned off in `config.Quirks`.
"""
