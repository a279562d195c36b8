"""The names of the four views and of the pages in the Details view."""

from enum import StrEnum


class Page(StrEnum):
    """Something that can fill the middle of the screen: one of the first three views, or a page of the Details view.

    `WHY` is the Timeline view, reduced to the causes of one event.
    """

    CLUSTER = "cluster"
    TIMELINE = "timeline"
    SEQUENCE = "sequence"
    EVENTS = "events"
    LOG = "log"
    PACKET = "packet"
    SOURCE = "source"
    FILES = "files"
    NODE = "node"
    WHY = "why"

    @property
    def view(self) -> str:
        """The name of the view that the page belongs to: `cluster`, `timeline`, `sequence`, or `details`."""
        if self is Page.WHY:
            return Page.TIMELINE.value
        return "details" if self in DETAILS_PAGES else self.value


VIEWS = ("cluster", "timeline", "sequence", "details")
DETAILS_PAGES = (Page.EVENTS, Page.LOG, Page.PACKET, Page.SOURCE, Page.FILES, Page.NODE)
CHALLENGE_PAGES = (Page.LOG, Page.NODE)
"""The pages that don't give away the cause of an outage."""

PAGES_BY_NAME = {page.value: page for page in Page}
"""All pages by the names that lessons and saved runs use."""
