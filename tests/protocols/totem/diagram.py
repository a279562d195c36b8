"""A generator of the SVG diagram of the Totem membership states.

Usage: `python -m tests.protocols.totem.diagram assets/docs/images/membership-states.svg`

The arrows come from the transition table, so they always match the code. Each arrow is labeled with the inputs that can
cause it.
"""

import math
import sys
from html import escape
from pathlib import Path

from totemviz.protocols.totem.states import MembershipState
from totemviz.protocols.totem.transitions import TRANSITIONS

WIDTH = 1080
HEIGHT = 720
BOX_WIDTH = 230
BOX_HEIGHT = 66
_POSITIONS = {
    MembershipState.OPERATIONAL: (190, 180),
    MembershipState.GATHER: (850, 180),
    MembershipState.COMMIT: (850, 560),
    MembershipState.RECOVERY: (190, 560),
}
_CAPTIONS = {
    MembershipState.OPERATIONAL: "the token goes round",
    MembershipState.GATHER: "who is there?",
    MembershipState.COMMIT: "who holds what?",
    MembershipState.RECOVERY: "bring the old ring to an end",
}
_STYLE = (
    "text{font-family:ui-monospace,Menlo,Consolas,monospace;fill:#d7dde5}"
    ".box{fill:#1b2129;stroke:#ffb454;stroke-width:2}.name{font-size:17px;font-weight:700}"
    ".words,.label{font-size:12px;fill:#9aa5b1}.arrow{fill:none;stroke:#6cb6ff;stroke-width:1.6}"
    ".lost{stroke:#ff7b72}"
)
BEND = 0.25
LINE_HEIGHT = 15


def inputs_by_transition() -> dict[tuple[MembershipState, MembershipState], list[str]]:
    """Return the inputs that can cause each (source, target) transition between different states."""
    inputs: dict[tuple[MembershipState, MembershipState], list[str]] = {}
    for kind, row in TRANSITIONS.items():
        for state, transition in row.items():
            for target in transition.to:
                if target is not state:
                    inputs.setdefault((state, target), []).append(str(kind))
    return inputs


def render_svg() -> str:
    """Return the diagram as an SVG document."""
    arrows = [_render_arrow(source, target, inputs) for (source, target), inputs in inputs_by_transition().items()]
    boxes = [_render_box(state) for state in MembershipState]
    marker = (
        '<defs><marker id="tip" viewBox="0 0 10 10" refX="9" refY="5" markerWidth="8" markerHeight="8" orient="auto">'
        '<path d="M0 0L10 5L0 10z" fill="#6cb6ff"/></marker></defs>'
    )
    return (
        f'<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 {WIDTH} {HEIGHT}" width="{WIDTH}" height="{HEIGHT}">'
        f"<title>Membership states of Totem in corosync</title><style>{_STYLE}</style>{marker}"
        f'<rect width="100%" height="100%" rx="14" fill="#0f141a"/>{"".join(arrows)}{"".join(boxes)}</svg>\n'
    )


def _render_box(state: MembershipState) -> str:
    x, y = _POSITIONS[state]
    left = x - BOX_WIDTH / 2
    top = y - BOX_HEIGHT / 2
    return (
        f'<rect class="box" x="{left:g}" y="{top:g}" width="{BOX_WIDTH}" height="{BOX_HEIGHT}" rx="12"/>'
        f'<text class="name" x="{x}" y="{y - 4}" text-anchor="middle">{state.value}</text>'
        f'<text class="words" x="{x}" y="{y + 17}" text-anchor="middle">{_CAPTIONS[state]}</text>'
    )


def _render_arrow(source: MembershipState, target: MembershipState, inputs: list[str]) -> str:
    """Return a labeled arrow that curves to one side, so that opposite arrows don't overlap."""
    (x1, y1) = _POSITIONS[source]
    (x2, y2) = _POSITIONS[target]
    length = math.hypot(x2 - x1, y2 - y1)
    normal_x = (y1 - y2) / length
    normal_y = (x2 - x1) / length
    middle_x = (x1 + x2) / 2 - normal_x * BEND * length
    middle_y = (y1 + y2) / 2 - normal_y * BEND * length
    start_x, start_y = _edge_point(source, middle_x, middle_y)
    end_x, end_y = _edge_point(target, middle_x, middle_y)
    text_x = (start_x + 2 * middle_x + end_x) / 4
    text_y = (start_y + 2 * middle_y + end_y) / 4
    top = text_y - LINE_HEIGHT * (len(inputs) - 1) / 2
    spots = [(top + LINE_HEIGHT * i, escape(label)) for i, label in enumerate(inputs)]
    lines = "".join(
        f'<text class="label" x="{text_x:.0f}" y="{y:.0f}" text-anchor="middle">{label}</text>' for y, label in spots
    )
    width = 7.4 * max(map(len, inputs)) + 8
    height = LINE_HEIGHT * len(inputs) + 5
    plate = (
        f'<rect x="{text_x - width / 2:.0f}" y="{top - 13:.0f}" width="{width:.0f}" height="{height}" rx="5" '
        'fill="#0f141a"/>'
    )
    path = f"M{start_x:.0f} {start_y:.0f}Q{middle_x:.0f} {middle_y:.0f} {end_x:.0f} {end_y:.0f}"
    return f'<path class="arrow" d="{path}" marker-end="url(#tip)"/>{plate}{lines}'


def _edge_point(state: MembershipState, toward_x: float, toward_y: float) -> tuple[float, float]:
    """Return the point at which a line from the center of a state's box toward a point leaves the box."""
    x, y = _POSITIONS[state]
    dx = toward_x - x
    dy = toward_y - y
    scale = min(
        (BOX_WIDTH / 2 + 6) / abs(dx) if dx else math.inf,
        (BOX_HEIGHT / 2 + 6) / abs(dy) if dy else math.inf,
    )
    return x + dx * scale, y + dy * scale


if __name__ == "__main__":
    Path(sys.argv[1]).write_text(render_svg(), encoding="utf-8")
