"""Shadowing: our machines in the place of one recorded node, fed what it received, compared with what it sent.

``compare`` leads through it: ``record`` says what the capture shows of the node, ``start`` how a life of its daemon
begins. On the ``stage`` our ring machine, the ``actor``, then plays it with the recording's cues; ``services`` does the
same for sync, CPG, votequorum and cmap. ``table`` writes how every recording compares to assets/shadowing.md.
"""
