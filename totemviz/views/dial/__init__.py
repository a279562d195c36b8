"""Draws a dial, which shows how the outcome depends on one setting.

A domino is a possible consequence of a fault. It falls when that consequence occurs. A chain is the row of dominoes for
one host model at one position of the dial. `totemviz.lessons.dials` computes the chains.
"""
