"""Tests that the state diagram matches the transition table."""

from itertools import pairwise

from tests.paths import ROOT
from tests.protocols.totem.diagram import inputs_by_transition, render_svg
from totemviz.protocols.totem.states import MembershipState
from totemviz.protocols.totem.transitions import TRANSITIONS

DIAGRAM_PATH = ROOT / "assets/docs/images/membership-states.svg"


def test_published_diagram_is_up_to_date() -> None:
    assert DIAGRAM_PATH.read_text(encoding="utf-8") == render_svg(), (
        "run: python -m tests.protocols.totem.diagram assets/docs/images/membership-states.svg"
    )


def test_transition_text_names_exactly_its_target_states() -> None:
    for kind, row in TRANSITIONS.items():
        for state, transition in row.items():
            named = {target for target in MembershipState if target.value in transition.text}
            assert named == set(transition.to), f"{kind} in {state}: says {transition.text!r}, leads to {transition.to}"


def test_new_ring_passes_through_all_four_states() -> None:
    arrows = set(inputs_by_transition())
    cycle = [
        MembershipState.OPERATIONAL,
        MembershipState.GATHER,
        MembershipState.COMMIT,
        MembershipState.RECOVERY,
        MembershipState.OPERATIONAL,
    ]
    assert all(pair in arrows for pair in pairwise(cycle))
    assert (MembershipState.COMMIT, MembershipState.OPERATIONAL) not in arrows
