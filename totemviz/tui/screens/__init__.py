"""What opens over the cockpit and gives an answer, or nothing: ``ask`` has the small general ones."""
