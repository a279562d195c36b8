"""Timeline analysis: what caused an event, where a value came from, and how two runs differ."""
