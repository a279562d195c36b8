"""The steps of a run. A step decides where the cursor stops, what the headline says, and what is highlighted."""
