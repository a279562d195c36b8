"""The outcome on the screen and that of a headless run agree."""

import pytest
from hypothesis import Phase, example, given, settings
from hypothesis import strategies as st

from tests.sim.first_runs import finish_first_run
from tests.tiers import IS_NIGHTLY
from totemviz.api.run import Run, create_simulation
from totemviz.api.scenario_builder import ClusterOptions, build_scenario
from totemviz.events.status import State
from totemviz.model.spans.periods import select_spans
from totemviz.model.steps.layers import PICTURE_LAYERS, Picture
from totemviz.session.simulation import Simulation
from totemviz.session.stepper import MoveResult, Stepper

FAULTS = (
    "power_loss node={node}",
    "shutdown node={node} reboot=true",
    "kill node={node}",
    "kill_permanently node={node}",
    "crash_guest node={node}",
    "break_watchdog node={node}",
    "skew_clock node={node} offset=4min",
    "pause node={node} duration={seconds}s",
    "pause node={node} process=pmxcfs duration={seconds}s",
    "stall_disk node={node} duration={seconds}s",
    "disk_load node={node} duration={seconds}s",
    "disk_fault node={node} fault=stuck",
    "disk_fault node={node} fault=full",
    "disk_fault node={node} fault=slow factor=10000",
    "partition nodes={node}",
    "partition_one_way source={node} target={peer}",
    "fail_switch duration={seconds}s",
    "flap_link node={node} duration={seconds}s",
    "loss percent={percent}",
    "delay delay={seconds}ms",
    "drop_token",
)
"""Faults that can have an effect in the default cluster, which has three nodes and HA."""

PHASES = [Phase.explicit, Phase.generate] if IS_NIGHTLY else [Phase.explicit]
"""CI tries only the explicit example. Shrinking is too slow for any tier."""


@st.composite
def draw_faults(draw: st.DrawFn) -> tuple[str, ...]:
    """Return one or two different faults. The second comes within a minute, so it belongs to the same experiment."""
    templates = draw(st.lists(st.sampled_from(FAULTS), min_size=1, max_size=2, unique=True))
    node = draw(st.integers(1, 3))
    at_s = 10
    faults = []
    for template in templates:
        values = {"seconds": draw(st.integers(1, 90)), "percent": draw(st.integers(1, 25))}
        faults.append(f"{template.format(node=node, peer=node % 3 + 1, **values)} at={at_s}s")
        node = draw(st.integers(1, 3))
        at_s += draw(st.integers(0, 50))
    return tuple(faults)


def step_to_last_outcome(options: ClusterOptions) -> Simulation:
    session = Simulation(*build_scenario(options))
    session.warm_up()
    stepper = Stepper(session, PICTURE_LAYERS[Picture.RACK])
    while not (stepper.is_at_outcome and session.cursor_time_ns > session.script_end_ns):
        assert stepper.forward() in (MoveResult.STEP, MoveResult.OUTCOME)
    return session


def check_agreement(faults: tuple[str, ...], seed: int, filesystem: str) -> None:
    options = ClusterOptions(fault=faults, seed=seed, filesystem=(filesystem,))
    shell = finish_first_run(Run(create_simulation(*build_scenario(options))))

    state = step_to_last_outcome(options).cursor.state

    fenced = {state.nodes[span.node].info.name for span in select_spans(state.spans, State.FENCED)}
    guests_down = {span.status.name for span in select_spans(state.spans.list_current(), State.GUEST_DOWN)}
    assert (fenced, guests_down) == (set(shell.fenced), set(shell.guests_down))
    if len(faults) == 1 and "fault=stuck" in faults[0]:
        assert fenced, "neither run may end before the hung disk has had its effect"


@pytest.mark.nightly
@settings(max_examples=30, phases=PHASES)
@given(faults=draw_faults(), seed=st.integers(1, 20), filesystem=st.sampled_from(["ext4", "zfs"]))
@example(faults=("loss percent=8",), seed=2, filesystem="ext4")
def test_same_nodes_are_fenced_and_same_guests_are_down(faults: tuple[str, ...], seed: int, filesystem: str) -> None:
    check_agreement(faults, seed, filesystem)


@pytest.mark.nightly
def test_both_runs_wait_for_the_checkpoint_on_a_hung_zfs_disk() -> None:
    check_agreement(("disk_fault node=3 fault=stuck",), seed=1, filesystem="zfs")
