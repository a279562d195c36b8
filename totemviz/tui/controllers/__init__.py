"""The logic behind the commands. Controllers change the `Workspace` and open dialogs, but they never touch a widget."""
