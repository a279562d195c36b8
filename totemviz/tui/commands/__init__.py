"""Everything that a user can do: the `table` of commands with their keys, and the command `palette`."""
