"""The picture of a dial. `picture` arranges its parts: the `selectors`, and a `chain_panel` for each host model."""
