"""The bundled scenarios that show where corosync differs from the Totem paper. Each difference is called a quirk."""

from pathlib import Path

import msgspec

from totemviz.errors import UserError, suggest_names
from totemviz.fileio.lessons_directory import find_lessons_dir
from totemviz.jobs import Job
from totemviz.protocols.totem.config import Quirks
from totemviz.session.simulation import Simulation
from totemviz.session.storage.serialize import prepare_session
from totemviz.sim.scenario import Scenario, build_cluster_conf, switch_off
from totemviz.sim.scenario_files import load_scenario

PAPER_LESSON = "paper-differences"
"""The lesson that ends with the list of these scenarios."""

PAPER_PREFIX = "paper/"
"""What precedes the name of a quirk when it is given instead of a scenario file."""


def _get_path(quirk: str) -> Path:
    return find_lessons_dir() / "paper" / f"{quirk}.toml"


def load_quirk_scenarios() -> dict[str, Scenario]:
    """Return the scenario for each quirk. The keys are the field names of `Quirks`, in their order.

    Each scenario has one breakpoint, which is reached only if the quirk is on. Its description has two paragraphs, one
    about the paper and one about the simulation.
    """
    scenarios = {}
    for quirk in Quirks.__struct_fields__:
        scenarios[quirk], _ = load_scenario(_get_path(quirk))
    return scenarios


def find_scenario_path(name: str) -> Path:
    """Return the file for a scenario argument, which is a path or a name such as `paper/holds_idle_token`.

    Raises:
        UserError: The argument looks like such a name, but there is no such quirk or file.
    """
    quirk = name.removeprefix(PAPER_PREFIX)
    path = Path(name)
    if not name.startswith(PAPER_PREFIX) or path.suffix or path.exists():
        return path
    if quirk not in Quirks.__struct_fields__:
        names = [PAPER_PREFIX + each for each in Quirks.__struct_fields__]
        raise UserError(f"There is no scenario {name!r}; {suggest_names(names, name)}")
    return _get_path(quirk)


def simulate_difference_job(quirk: str, scenario: Scenario, *, has_quirk: bool) -> Job[Simulation]:
    """Return a job that runs a scenario up to the moment at which corosync departs from the paper.

    Without the quirk, the run stops at the same virtual time, so that the two runs can be compared.

    Yields:
        The progress of each run, from 0 to 1.
    """
    conf = build_cluster_conf(scenario)
    session, _ = prepare_session(scenario, conf, quirk)
    yield from session.advance_job(int(scenario.stop_after))
    if has_quirk:
        return session
    as_in_paper = Simulation(*switch_off(msgspec.structs.replace(scenario, session=None), conf, [quirk]))
    yield from as_in_paper.advance_job(session.cursor_time_ns)
    return as_in_paper
