"""Interpretation of the events in a timeline, whether they come from a simulation or from a recording.

Each package imports only the previous ones:

- `state` applies the events in order, which yields the state at a moment, the spans, and their causes.
- `narration` describes events and states in English.
- `debugger` moves a cursor through the timeline, with conditions and breakpoints.
- `steps` determines where the arrow keys stop, and provides the headline for each stop.
- `analysis` looks at a whole run: its tiles, its outcome, and why an event happened.
"""
