"""The outcome blames the token and consensus timeouts only if the defaults would have spared a node."""

from functools import cache
from pathlib import Path

import pytest

from tests.lint.lint_cases import make_conf_text
from tests.sim.first_runs import measure_first_run
from totemviz import simulate
from totemviz.model.outcomes.outcome import Outcome

pytestmark = pytest.mark.slow


def blames_timeouts(outcome: Outcome) -> bool:
    return "consensus timeouts" in outcome.summary and "Enough votes remained" in outcome.summary


@cache
def simulate_fault(nodes: int, qdevice: bool, fault: str, **totem: int) -> Outcome:
    return measure_first_run(simulate(nodes=nodes, qdevice=qdevice, totem=totem, faults=[fault]).advance("150s"))


@pytest.mark.parametrize(
    ("nodes", "qdevice", "token_s", "fault", "is_blamed"),
    [
        pytest.param(3, False, 10, "partition nodes=3", False, marks=pytest.mark.nightly),
        pytest.param(3, False, 15, "partition nodes=3", False, marks=pytest.mark.nightly),
        (3, False, 20, "partition nodes=3", False),
        (3, False, 25, "partition nodes=3", True),
        pytest.param(3, False, 30, "pause node=3 duration=100s", True, marks=pytest.mark.nightly),
        pytest.param(3, False, 30, "fail_switch duration=38s", True, marks=pytest.mark.nightly),
        (3, False, 30, "fail_switch duration=120s", False),
        pytest.param(3, False, 30, "partition_one_way source=1 target=2", False, marks=pytest.mark.nightly),
        pytest.param(3, False, 30, "loss percent=50", False, marks=pytest.mark.nightly),
        (2, False, 30, "power_loss node=2", False),
        (2, True, 30, "power_loss node=2", True),
        pytest.param(4, False, 30, "partition nodes=1,2", False, marks=pytest.mark.nightly),
        pytest.param(4, True, 30, "partition nodes=1,2 keep_qnetd=true", True, marks=pytest.mark.nightly),
    ],
)
def test_timeouts_are_blamed_if_the_defaults_fence_fewer_nodes(
    nodes: int, qdevice: bool, token_s: int, fault: str, is_blamed: bool
) -> None:
    usual = simulate_fault(nodes, qdevice, fault)
    slow = simulate_fault(nodes, qdevice, fault, token=1000 * token_s)
    assert (len(slow.fenced) > len(usual.fenced)) == is_blamed
    assert blames_timeouts(slow) == is_blamed
    assert not blames_timeouts(usual)


@pytest.mark.parametrize(
    ("faults", "duration"),
    [
        (["disk_fault node=2 fault=stuck at=19s", "power_loss node=3 at=20s"], "150s"),
        (["disk_fault node=2 fault=stuck at=5s", "loss percent=100 at=80s"], "200s"),
        (["loss percent=100 at=13s", "loss percent=0 at=63.9s"], "200s"),
    ],
    ids=["hung disk", "packet loss after an earlier expiry", "packet loss until just before the expiry"],
)
def test_timeouts_arent_blamed_if_another_fault_would_have_had_the_same_effect(
    faults: list[str], duration: str
) -> None:
    assert not blames_timeouts(measure_first_run(simulate(totem={"token": 30_000}, faults=faults).advance(duration)))


def test_packet_loss_at_another_time_does_not_alter_the_blame() -> None:
    faults = ["loss percent=1 at=2s", "loss percent=0 at=4s", "power_loss node=3 at=60s", "loss percent=1 at=140s"]
    assert blames_timeouts(measure_first_run(simulate(totem={"token": 30_000}, faults=faults).advance("150s")))


def test_timeouts_are_named_if_they_nearly_get_nodes_fenced() -> None:
    outcome = measure_first_run(simulate(totem={"token": 23_000}, faults=["power_loss node=3"]).advance("100s"))
    assert not outcome.fenced
    assert "(50 s" in outcome.summary
    assert "healthy nodes" in outcome.summary


def test_token_coefficient_of_a_configuration_file_counts(tmp_path: Path) -> None:
    path = tmp_path / "corosync.conf"
    path.write_text(make_conf_text([1] * 5, "token_coefficient: 9000"), encoding="utf-8")
    outcome = measure_first_run(simulate(conf=path, faults=["power_loss node=5"]).advance("100s"))
    assert blames_timeouts(outcome)
    assert "(66 s" in outcome.summary


def test_later_change_of_the_timeout_does_not_alter_the_blame() -> None:
    run = simulate(totem={"token": 30_000}, faults=["power_loss node=3"]).advance("200s")
    outcome = run.inject("set_timeout", key="token", value=3000).advance("10s").outcome()
    assert "(66 s" in outcome.summary
