"""The steps of a run. A step decides where the cursor stops, what the headline says, and what is highlighted.

The visible `layers` select the steps, of which there are two sorts:

- `cascade` folds the status reports into the links of an incident: an action, a state that begins, or a recovery.
- `stages` and `writes` recognize the stages of the protocols in the cluster state after an event.

No step depends on a later instant or on how the cursor got there. Therefore, the simulation doesn't have to run ahead
of the cursor, and both directions stop at the same places. `totemviz.session.stepper` does the moving.
"""
