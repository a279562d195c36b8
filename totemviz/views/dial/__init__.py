"""The drawing of a dial, which shows how the outcome depends on one setting."""
