"""The `state` that all features work on, the `playback` that advances it, and the `notices` about where it stops."""
