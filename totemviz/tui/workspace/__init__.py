"""The shared `state` of the UI, the `playback` that moves the cursor, and the `notices` shown when playback stops."""
