"""What limits the answer of a simulation: what isn't supported, what was assumed, and what isn't modeled."""

from collections.abc import Iterator
from typing import NamedTuple

from totemviz.formatting import join_with_and

OTHER_LEVELS_NOTE = "The later runs try other levels of the write-ahead log."


class Caveats(NamedTuple):
    """The noun phrases for each kind of caveat. `Outcome` has a field for each, with the same name."""

    unsupported: tuple[str, ...] = ()
    assumptions: tuple[str, ...] = ()
    not_modeled: tuple[str, ...] = ()

    def describe(self) -> Iterator[str]:
        """Yield a line for each kind of caveat that applies."""
        if self.unsupported:
            yield f"Unsupported by Proxmox VE: {join_with_and(self.unsupported)}."
        if self.assumptions:
            yield f"This assumes {join_with_and(self.assumptions)}."
        if self.not_modeled:
            yield f"Not modeled: {join_with_and(self.not_modeled)}. A real cluster might behave differently."
