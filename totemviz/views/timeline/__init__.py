"""The Timeline view: a chain of tiles, state lanes, and plots on one time axis.

`scene` describes what to draw, and `scene_renderer` draws it without a running app. The drawing follows these rules:

- Each run has one row of tiles, which leads from the root cause to the outcome. Arrows indicate causation.
- A tile has the same number at every size. If a tile doesn't fit, it is omitted rather than truncated.
- A healthy state is a thin line, a problem is a bar, an inactive part is gray, and an unknown state is empty.
- Nodes or guests with identical lanes share one row.
- No text touches other text, a number, or a vertical line. Text is drawn last, and only where there is room.
- Everything after the cursor is faded. Nothing is predicted except the deadlines of running timers.
"""
