"""The screen of a dial. `views.dial` draws it."""
