"""Variants of a simulation's current branch, which start again from the boot, such as in another host model."""

import msgspec

from totemviz.jobs import Job
from totemviz.session.branches import Branch
from totemviz.session.simulation import Simulation
from totemviz.session.world_jobs import run_world_job
from totemviz.sim.host.threads import HostModel
from totemviz.sim.scenario import Scenario


def with_host_model(session: Simulation, model: HostModel) -> Simulation:
    """Return a new simulation with the same cluster and interventions, but another host model.

    The host model decides how disk stalls affect corosync. The new simulation hasn't started, and `session` is
    unchanged.
    """
    return Simulation(_make_scenario_for_model(session, model), session.conf)


def switch_host_model_job(session: Simulation, model: HostModel) -> Job[Branch]:
    """Return a job that reruns the current branch in another host model, up to the cursor's time.

    The host model decides how disk stalls affect corosync. The job switches to the resulting branch, and returns
    it. It reuses a matching branch if one exists.

    Yields:
        The progress, from 0 to 1. The work happens only while the job is iterated.
    """
    scenario = _make_scenario_for_model(session, model)
    return (yield from switch_variant_job(session, f"{model.value} model", scenario, session.cursor_time_ns))


def switch_variant_job(session: Simulation, name: str, scenario: Scenario, end_ns: int) -> Job[Branch]:
    """Return a job that runs a variant of the current branch from its start to `end_ns`, and switches to it.

    `scenario` has other interventions, another host model, or another seed, and no positions. The job returns the new
    branch, which gets the name `name`, or a matching branch if one exists.

    Yields:
        The progress, from 0 to 1. The work happens only while the job is iterated.
    """
    wanted = tuple(sorted(scenario.interventions, key=lambda action: action.at))

    def matches(branch: Branch) -> bool:
        interventions = branch.to_scenario().without_positions().interventions
        has_same_settings = (branch.scenario.host_model, branch.scenario.seed) == (scenario.host_model, scenario.seed)
        return has_same_settings and interventions == wanted

    existing = next(filter(matches, session.branch_tree.branches), None)
    branch = existing or Branch(name, session.conf, scenario, session.branch_tree.current)
    yield from run_world_job(branch.world, end_ns)
    session.switch_branch(branch)
    session.seek(session.timeline.position_at(end_ns), end_ns)
    return branch


def _make_scenario_for_model(session: Simulation, model: HostModel) -> Scenario:
    interventions = session.to_scenario().without_positions().interventions
    return msgspec.structs.replace(session.scenario, host_model=model, interventions=interventions)
