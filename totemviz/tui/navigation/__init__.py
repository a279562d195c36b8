"""Moving through time and between runs: `playback`, `branches`, and the `comparison_run`."""
