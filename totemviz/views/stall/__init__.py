"""The picture of the lesson in which the user stalls the disk of node C, in one cluster for each host model.

Each cluster is a figure while it runs, and a summary of the consequences after the run has ended.
"""
