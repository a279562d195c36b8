"""The checkup, which simulates everyday situations on a cluster, and then the changes that might help.

`situations` loads the situations. A *check* (`checks`) is the answer that `totemviz run` gives for one situation, and
a *row* is the worst check of a situation, which has one for each kind of disk if it concerns a disk. `findings` judges
a run, and `changes` lists what might help. `checkup` decides what to run next, and ranks the results. `text` puts them
into words, and `report` arranges these words as a document.
"""
