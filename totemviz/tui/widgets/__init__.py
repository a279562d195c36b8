"""The widgets and dialogs that several screens share, and the base classes of the pages."""
