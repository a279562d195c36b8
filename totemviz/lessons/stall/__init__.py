"""Clusters that run in real time, in which the learner stalls and releases one disk. `views.stall` draws them."""
