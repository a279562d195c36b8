"""Positions and rectangles on a grid of cells. Columns (`x`) and rows (`y`) count from the top left corner."""

from typing import NamedTuple


class Offset(NamedTuple):
    """The column and the row of a cell."""

    x: int
    y: int


class Region(NamedTuple):
    """A rectangle of `width` × `height` cells whose top left cell is (`x`, `y`). A region without cells is false."""

    x: int = 0
    y: int = 0
    width: int = 0
    height: int = 0

    @classmethod
    def from_corners(cls, left: int, top: int, right: int, bottom: int) -> Region:
        """Return the region that starts at (`left`, `top`) and ends just before (`right`, `bottom`)."""
        return cls(left, top, right - left, bottom - top)

    def __bool__(self) -> bool:
        return self.width * self.height > 0

    @property
    def right(self) -> int:
        """The first column after the region."""
        return self.x + self.width

    @property
    def bottom(self) -> int:
        """The first row below the region."""
        return self.y + self.height

    @property
    def offset(self) -> Offset:
        """The top left cell."""
        return Offset(self.x, self.y)

    @property
    def middle(self) -> Offset:
        """The cell at the center."""
        return Offset(self.x + self.width // 2, self.y + self.height // 2)

    @property
    def size(self) -> tuple[int, int]:
        """The width and the height."""
        return self.width, self.height

    @property
    def column_range(self) -> range:
        """The columns of the region."""
        return range(self.x, self.right)

    @property
    def line_range(self) -> range:
        """The rows of the region."""
        return range(self.y, self.bottom)

    def contains(self, x: int, y: int) -> bool:
        """Return whether the cell (`x`, `y`) is in the region."""
        return self.x <= x < self.right and self.y <= y < self.bottom

    def overlaps(self, other: Region) -> bool:
        """Return whether two non-empty regions have a cell in common."""
        shares_columns = self.x < other.right and other.x < self.right
        return shares_columns and self.y < other.bottom and other.y < self.bottom

    def union(self, other: Region) -> Region:
        """Return the smallest region that contains both regions."""
        left = min(self.x, other.x)
        top = min(self.y, other.y)
        return Region.from_corners(left, top, max(self.right, other.right), max(self.bottom, other.bottom))

    def translate(self, offset: tuple[int, int]) -> Region:
        """Return the region moved by (columns, rows)."""
        columns, rows = offset
        return Region(self.x + columns, self.y + rows, self.width, self.height)

    def translate_inside(self, container: Region) -> Region:
        """Return the region moved into `container`. If it doesn't fit, it sticks out at the right or the bottom."""
        x = max(container.x, min(self.x, container.right - self.width))
        y = max(container.y, min(self.y, container.bottom - self.height))
        return Region(x, y, self.width, self.height)

    def grow(self, *, top: int = 0, bottom: int = 0, left: int = 0, right: int = 0) -> Region:
        """Return the region expanded by the given number of cells at each edge."""
        width = max(0, self.width + left + right)
        height = max(0, self.height + top + bottom)
        return Region(self.x - left, self.y - top, width, height)

    def shrink(self, *, top: int = 0, bottom: int = 0, left: int = 0, right: int = 0) -> Region:
        """Return the region inset by the given number of cells at each edge."""
        return self.grow(top=-top, bottom=-bottom, left=-left, right=-right)

    def pad(self, *, columns: int = 0, rows: int = 0) -> Region:
        """Return the region expanded by `columns` on the left and right, and by `rows` on the top and bottom."""
        return self.grow(top=rows, bottom=rows, left=columns, right=columns)
