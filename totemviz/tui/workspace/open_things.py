"""The stack of things that the user has opened on the main screen, which Escape closes in reverse order."""

from abc import ABC, abstractmethod

from totemviz.tui.widgets.footer import KeyHint


class OpenThing(ABC):
    """Something that Escape can close, such as the filter or a comparison.

    Attributes:
        hint: What the footer says about Escape while it would close this thing.
    """

    hint: KeyHint

    @property
    @abstractmethod
    def is_open(self) -> bool:
        """Whether the thing is still open. If it was closed in another way, it leaves the stack."""

    @property
    def is_reachable(self) -> bool:
        """Whether the user can see the thing and can close it. If not, it keeps its place, but Escape skips it."""
        return True

    @abstractmethod
    def close(self) -> None:
        """Close the thing, which has just been removed from the stack."""


class OpenThings:
    """The open things, in the order in which they were opened. There is at most one of each class."""

    def __init__(self) -> None:
        self._things: list[OpenThing] = []

    def __contains__(self, thing: OpenThing) -> bool:
        return thing in self._things and thing.is_open

    @property
    def top(self) -> OpenThing | None:
        """The thing that Escape would close, or None."""
        self.remove_closed()
        return next((thing for thing in reversed(self._things) if thing.is_reachable), None)

    def find[T: OpenThing](self, kind: type[T]) -> T | None:
        """Return the open thing of a class, or None."""
        return next((thing for thing in self._things if isinstance(thing, kind) and thing.is_open), None)

    def push(self, thing: OpenThing) -> None:
        """Put a thing that has just been opened on top. It replaces any other thing of its class."""
        self.remove(type(thing))
        self._things.append(thing)

    def remove(self, kind: type[OpenThing]) -> None:
        """Remove the thing of a class, if there is one, without calling its `close`."""
        self._things = [thing for thing in self._things if not isinstance(thing, kind)]

    def remove_closed(self) -> None:
        """Remove the things that are closed now, so that they don't return if their conditions become true again."""
        self._things = [thing for thing in self._things if thing.is_open]

    def close(self, thing: OpenThing) -> None:
        """Remove a thing from the stack, and close it."""
        self._things.remove(thing)
        thing.close()
