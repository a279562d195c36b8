"""Further runs of a scenario, and the measuring of their results. None of them changes the user's session.

`outcome` measures a finished run. `trials` simulates runs only for their result, from a `shared_start`, and
`variations` gives them other seeds, timing, and `wal_levels`. `close_calls` repeats a run that might have ended worse.
`series` and `background` compute the runs of dials and checkups. `reruns` tests which of the user's actions an outcome
depends on, and `comparison_runs` provides the runs that are shown next to the session.
"""
