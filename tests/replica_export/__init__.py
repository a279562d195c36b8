"""The config.db a recorded node's pmxcfs must have had at the end of a capture, row by row as the real one left it."""
