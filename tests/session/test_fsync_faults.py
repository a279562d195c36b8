"""A fault that affects an fsync meets a full write-ahead log, without being listed anywhere else."""

import pytest

from totemviz.events.actions import ActionTopic, collect_actions
from totemviz.session.runs.wal_levels import list_faults_without_level
from totemviz.session.simulation import Simulation
from totemviz.sim import interventions as do
from totemviz.sim.scenario import Scenario, build_cluster_conf


class NewDiskFault(do.DiskFault, frozen=True, kw_only=True, tag="new_disk_fault"):
    """A fault that the package doesn't know."""


def test_a_new_disk_fault_gets_a_full_log():
    session = Simulation(Scenario(), build_cluster_conf(Scenario()))
    assert NewDiskFault(node=3).to_event_body(session.world).assumption == "full_wal"


def test_every_action_with_the_topic_of_a_disk_fault_is_a_disk_fault():
    names = collect_actions(ActionTopic.DISK_FAULT)
    assert names
    assert [name for name in names if not issubclass(do.INTERVENTION_TYPES[name], do.DiskFault)] == []


@pytest.mark.parametrize(
    ("action", "affects_fsync"),
    [
        (do.AddDiskLoad(node=3), True),
        (do.SetDiskProfile(node=3, profile="usb-stick"), True),
        (do.InjectDiskFault(node=3, fault="slow"), True),
        (do.InjectDiskFault(node=3, fault="full"), False),
        (do.FillWal(node=3), False),
    ],
)
def test_the_session_and_the_levels_agree_about_a_fault(action, affects_fsync):
    session = Simulation(Scenario(), build_cluster_conf(Scenario()))
    session.world.intervene(action)
    assert session.has_disk_fault is bool(list_faults_without_level([action])) is affects_fsync
