"""The recorded world: what a real cluster left behind becomes the same timeline that a simulation writes.

A capture shows datagrams, nothing of what went on inside the nodes; a log has only what the daemons say of themselves.
What follows from them (a delivery, a new ring, a state) is inferred by the rules of the protocol and marked so; what
does not follow stays unknown.

    capture      files of real traffic, or a pipe → UDP datagrams (frames: what they came in)
    clocks       captures of several nodes are brought to one clock
    traffic      datagrams, as they come → a cluster's messages (crypto, knet: what they are packed in; rings: what is
                 true of a ring; who: whose an address is; messages: where among them all is well)
    recording    captures → a timeline (teller: messages → events; node: what one node must have done; hostlinks: what
                 knet's pings tell; draft: events without numbers yet)
    plain        a capture once more, in the clear, for Wireshark, which corosync3.lua teaches to read it
    post         a text out of a forum → its parts: logs, a corosync.conf, words, and what commands printed
    status       what commands printed → what each of them says, whoever was asked
    logs         what daemons and kernel wrote, in any form → entries, in order, with the clocks set right → what each
                 node went through, and the timeline of it
    evidence     logs, outputs and a corosync.conf → one history, whose last moment is now

This world does not know the simulated one, and the simulated one does not know it; a tool checks that.
"""
