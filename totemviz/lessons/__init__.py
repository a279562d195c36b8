"""Interactive lessons that guide a learner through a simulated cluster or a recording.

Each lesson is a TOML file in the top-level `lessons/` directory. Its tasks are checked against the events in the
timeline.

`schema` loads and validates a lesson file, `catalog` lists the lessons, and `tracks` puts them in order.
`runner.LessonRun` follows a learner through one lesson, and `lesson_state` holds the learner's position. These modules
use `quiz` for questions, `task_tracker` to detect a completed task, `task_guide` for checklists and hints, and
`rereading` for earlier pages. `progress` saves the result between sessions.

For lesson authors, `playthrough_validator` plays every path through a lesson. `paper_scenarios` defines the runs that
show where corosync differs from the Totem paper. `assignments` checks the scenario files that students hand in.

The subpackage `puzzles` has the levels, which are games rather than guided steps, and `dials` has the dials. The
subpackage `stall` runs clusters in real time, and `live_tasks` defines the lesson tasks that use those clusters.
"""
