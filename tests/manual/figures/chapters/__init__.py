"""The scripts of the figures, in one module for each page of "How it works"."""
