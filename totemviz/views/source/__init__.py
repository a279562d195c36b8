"""The contents of the source panel: the function that decides a step, and the values of that step."""
