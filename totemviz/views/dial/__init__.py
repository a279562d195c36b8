"""Draws a dial.

`totemviz.lessons.dials` computes its chains of dominoes.
"""
