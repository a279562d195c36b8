"""The state of the cluster at one point in a timeline, rebuilt from events.

`cluster` applies the events in order, using the `*_event_handlers` modules. `spans` turns status reports into spans,
and links them to their causes. `causes` traces the links.
"""
