"""The screen of a dial, which shows how the outcome of a fault depends on one parameter. `views.dial` draws it."""
