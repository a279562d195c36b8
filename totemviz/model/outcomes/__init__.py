"""What happened in an experiment or in a whole run.

There are two summaries, which share their phrases and causes:

- `outcome_text` describes one experiment on the screen, including its repairs and the faults that had no effect.
- `summary` describes a whole run or recording. `outcome_builder` puts it in an `outcome.Outcome`, together with the
  figures that the shell and the Python API report.

`endings` ranks and groups the outcomes of several runs. `close_calls` decides which runs are repeated, and
determines their `verdict`.
`totemviz.session.runs.outcome` adds what only a running simulation knows, including the `measurements`, and
`simulation_summary` describes that.
"""
