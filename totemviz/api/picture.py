"""Pictures of the Cluster and Timeline views for notebooks and files."""

import os
from pathlib import Path

from totemviz.errors import UserError
from totemviz.fileio.atomic import write_atomic
from totemviz.session.session import Session

MIN_COLUMNS = 45
MAX_COLUMNS = 300


class Picture:
    """An SVG image of a view. A notebook displays it. Get one from `Run.picture` or `Recording.picture`.

    Attributes:
        svg: The text of the image.
    """

    def __init__(self, svg: str) -> None:
        self.svg = svg

    def save(self, path: str | os.PathLike[str]) -> None:
        """Write the image to an SVG file. An existing file is replaced.

        Raises:
            OSError: The file can't be written.
        """
        write_atomic(Path(path), self.svg)

    def _repr_svg_(self) -> str:
        return self.svg


def draw_picture(session: Session, view: str, columns: int) -> Picture:
    """Draw the `cluster` or the `timeline` view at the session's cursor.

    Raises:
        UserError: The view doesn't exist, or the number of columns is out of range.
    """
    if view not in ("cluster", "timeline"):
        raise UserError(f'There is no view {view!r}. Use "cluster" or "timeline".')
    if not isinstance(columns, int) or not MIN_COLUMNS <= columns <= MAX_COLUMNS:
        raise UserError(f"A picture can't have {columns!r} columns. Use {MIN_COLUMNS} to {MAX_COLUMNS}.")
    # Importing the views takes longer than a short simulation, and most scripts draw nothing.
    from totemviz.views.drawing.palette import create_palette  # noqa: PLC0415
    from totemviz.views.drawing.theme import DARK  # noqa: PLC0415
    from totemviz.views.svg.cluster import render_cluster_svg  # noqa: PLC0415
    from totemviz.views.svg.timeline import render_timeline_svg  # noqa: PLC0415
    from totemviz.views.timeline.scene import DisplayedRun, TimelineScene  # noqa: PLC0415

    if view == "cluster":
        return Picture(render_cluster_svg(session, columns, create_palette(DARK)))
    session.history.update(session.cursor_time_ns)
    scene = TimelineScene((DisplayedRun(session.history),), session.cursor_time_ns)
    return Picture(render_timeline_svg(scene, columns, create_palette(DARK)))
