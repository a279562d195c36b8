"""Questions about a timeline: what caused an event, where a value came from, and how two runs differ."""
