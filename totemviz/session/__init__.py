"""Sessions, which let the user navigate a simulated or recorded timeline.

The TUI and the lessons work only with `session.Session`, which holds a timeline, a cursor, and breakpoints.
`simulation.Simulation` adds a simulated cluster that extends the timeline and accepts interventions. An intervention in
the past creates a branch (`branches`), which `standby` prepares in advance. `undo` and `variants` create branches with
other interventions or settings. `capture_preview` provides a session that grows as packets are read.

`stepper` moves the cursor from step to step, and `pacer` plays the steps. `pictures` chooses how the cluster is drawn,
and `settling` decides when a run can end. Long operations are cancellable `world_jobs` that report their progress.

The subpackages build on these modules. `runs` simulates further runs, `storage` opens and saves sessions, `talks` makes
and shows chapters, and `export` turns a timeline into text. `checkup` tries everyday situations on a cluster, which
`cluster_facts` describes.
"""
