"""The `state` that all features work on, and the `playback_clock` that advances it."""
