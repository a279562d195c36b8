"""The Timeline view: a chain of tiles, state lanes, and plots on one time axis.

`scene` says what to draw, and `scene_renderer` draws it without a running app. The drawing follows these rules:

- Each run has one row of tiles, which leads from the root cause to the outcome. An arrow claims a cause.
- A tile has the same number at every size. If a tile doesn't fit, it is left out, and never loses its words.
- A healthy state is a thin line, a problem is a bar, an inactive part is gray, and an unknown state is empty.
- Nodes or guests with the same lane share its row.
- No text touches other text, a number, or a vertical line. Text is drawn last, and only where there is room.
- Whatever lies after the cursor is faded. The only future that is shown is a timer that is already running.
"""
