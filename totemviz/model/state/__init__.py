"""The state of the cluster at one point in a timeline, rebuilt from events.

`cluster` applies the events in order, using the `*_event_handlers` modules. `spans` turns status reports into spans,
which are intervals during which a component is in one state, and links them to their causes. `causes` traces the links.
"""
