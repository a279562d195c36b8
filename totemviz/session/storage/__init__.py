"""Opening and saving sessions.

`input_loading` and `scenario_input` open the user's files. `serialize` turns a session into a scenario and back, with
`talk_storage` for its talk, and `share_strings` encodes that scenario as one line. `handout` makes the saved run that
slides embed. `autosave` keeps the recent sessions, and `last_cluster` keeps the cluster that the user last described.
"""
