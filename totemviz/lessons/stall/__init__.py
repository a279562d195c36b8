"""The clusters of the stall screen, on which the learner stalls and releases the disk of node C in real time.

`views.stall` draws them.
"""
