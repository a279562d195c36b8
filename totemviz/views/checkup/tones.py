"""The colors of a checkup's results. None of them is green, because a checkup can't show that a cluster is safe."""

from totemviz.session.checkup.checks import Row
from totemviz.session.checkup.findings import Harm, Reach
from totemviz.views.drawing.palette import Tone

REACH_TONES = {
    Reach.SPREADS: Tone.PROBLEM,
    Reach.NO_NODE_LEFT: Tone.TOKEN,
    Reach.EXPECTED: Tone.DATA,
    Reach.NO_HARM: Tone.DIM,
    None: Tone.FAINT,
}


def choose_tone(row: Row) -> Tone:
    """Return the color of a row's result. Red is only for healthy nodes that were fenced, or for worse."""
    if row.worst is None:
        return REACH_TONES[None]
    finding = row.worst.finding
    return Tone.TOKEN if finding.reach is Reach.SPREADS and finding.harm < Harm.FENCED else REACH_TONES[finding.reach]
