"""Checkups for the tests. All of them share their runs, because the runs take most of the time."""

from totemviz.api.scenario_builder import ClusterOptions, build_scenario
from totemviz.session.checkup.checks import CheckStore
from totemviz.session.checkup.checkup import Checkup
from totemviz.session.cluster_facts import extract_cluster

STORE = CheckStore()

JOB_A = ClusterOptions(nodes=4, disk=("ssd-plp", "3=hdd-2.5", "4=sd-card"), filesystem=("zfs", "3=ext4", "4=ext4"))
PAIR = ClusterOptions(nodes=2, disk=("hdd-2.5",))


def make_cluster(options):
    return extract_cluster(*build_scenario(options))


def complete(checkup):
    """Compute a checkup in this process, and return it."""
    while waiting := checkup.list_waiting_checks():
        waiting[0].advance()
    return checkup


def get_checkup(options, previous=None):
    return complete(Checkup(make_cluster(options), previous and make_cluster(previous), STORE))


def get_row(checkup, name):
    (row,) = (row for row in checkup.rows if row.situation.name == name)
    return row
