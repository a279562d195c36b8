"""The steps of a run. Each step defines a cursor position, a headline, and a highlight.

The visible `layers` determine which steps are available, as `focus` defines. There are three kinds of steps:

- Cascade steps, which `cascade` builds from status reports. Each is an action, the start of a state, or a recovery.
- Protocol stages, which `stages` detects in the cluster state after an event. `recorded_stages` does so for captures.
- Outcomes, which end the experiments in the cluster state.

No step depends on the cursor's previous positions, so the steps are the same in both directions. Only the steps of a
recording depend on later times, so the simulation doesn't have to run ahead of the cursor. `totemviz.session.stepper`
moves the cursor, and `text.narrate` writes every headline.
"""
