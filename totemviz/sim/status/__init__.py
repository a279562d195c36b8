"""The status reports of the simulated parts.

A status is read from the part itself, at the end of each scheduler step in which an event might have changed it.

- `board` collects the reports of one step, and records those that differ from the previous ones.
- `hosts`, `network`, `ring`, `ha`, and `writes` each contain the reporters for one group of parts.
- `routine_writes` reports normal replication, for a simulation that is shown next to a recording.
- `not_modeled` reports the input that the simulator ignores.
"""
