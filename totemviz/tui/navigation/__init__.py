"""Moving through time and between runs: `go_to`, `breakpoints`, `branches`, and the `comparison_run`."""
