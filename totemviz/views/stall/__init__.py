"""The picture of the stall screen: a figure for each running cluster, or its dominoes once the run has ended."""
