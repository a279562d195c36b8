"""A deterministic simulator that runs the protocol state machines and records a timeline.

`world.World` runs one `scenario`. It owns the `scheduler` (virtual time in integer nanoseconds), the network (`net`),
and the hosts (`host`) with their guests and disks (`storage`). It applies the faults and commands that are defined
in `interventions`. The reporters in `status` record the state of each part.

A state machine handles each input at a single instant, and returns a list of effects that its host executes in order.
An fsync in that list blocks the thread, and the remaining effects run when the disk responds.

Nothing in this package may depend on the wall clock, hash order, or unseeded randomness, and a running simulation reads
no user files. A scenario with its interventions therefore reproduces a run exactly. `totemviz.session` relies on this
to save runs and create branches.
"""
