"""The catalog of known log messages, with their meaning and their place in the upstream source."""
