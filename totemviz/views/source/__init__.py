"""The contents of the source panel: the function responsible for a step, and the values that it used."""
