"""The widgets around the views, and the base classes of the pages."""
