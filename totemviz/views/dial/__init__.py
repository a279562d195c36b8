"""The drawing of a dial, which shows how the outcome depends on one setting.

A domino is one possible consequence of a fault, and it has fallen if it happened. A chain is the row of dominoes for
one host model at one position of the dial. `totemviz.lessons.dials` computes them.
"""
