"""Tests when an outcome and its chain attribute a token timeout to knet."""

import pytest

import totemviz

pytestmark = pytest.mark.slow


def finish(nodes, token_ms, *faults, **options):
    totem = {"token": token_ms, "token_coefficient": 0}
    return totemviz.simulate(nodes=nodes, ha=False, totem=totem, faults=faults, **options).finish()


@pytest.mark.parametrize(
    ("nodes", "token_ms", "stall"),
    [
        pytest.param(3, 10_000, "duration=7s", marks=pytest.mark.nightly),
        (2, 3000, "duration=2.5s"),
        (3, 10_000, "duration=6s process=host"),
        (5, 39_000, "duration=15.6s"),  # The links come back one by one, long after the pause.
    ],
)
def test_knet_explains_a_timeout_after_a_shorter_stall(nodes, token_ms, stall):
    outcome = finish(nodes, token_ms, f"pause node=2 {stall}")
    kinds = [step.kind for step in outcome.chain]
    assert "knet" in outcome.summary
    assert "probably" not in outcome.summary
    assert kinds.index("knet_down") < kinds.index("token_timeout")
    assert [step.count for step in outcome.chain if step.kind == "knet_down"] == [1]


@pytest.mark.parametrize(
    ("token_ms", "fault"),
    [
        (10_000, "pause node=2 duration=13s"),
        pytest.param(39_000, "pause node=2 duration=50s", marks=pytest.mark.nightly),
        (10_000, "power_loss node=2"),
    ],
)
def test_knet_is_not_named_if_the_fault_outlasts_the_timeout(token_ms, fault):
    outcome = finish(3, token_ms, fault)
    assert {"token_timeout", "knet_down"} <= outcome.states_s.keys()
    assert "knet" not in outcome.summary
    assert "knet_down" not in [step.kind for step in outcome.chain]


def test_only_the_chain_names_knet_if_a_resent_token_arrives_in_time():
    outcome = finish(3, 10_000, "pause node=2 duration=4s")
    kinds = [step.kind for step in outcome.chain]
    assert kinds.index("knet_down") < kinds.index("token_lost") < kinds.index("token_resent")
    assert "knet" not in outcome.summary
