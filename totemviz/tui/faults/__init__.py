"""Changing a simulated cluster: the `catalog` of faults, their `menu`, and the commands that apply them."""
