"""Remembers the cluster that the user last described, as a scenario file in the state directory."""

from pathlib import Path

from totemviz.errors import UserError
from totemviz.fileio.storage_paths import get_state_dir, write_private_file
from totemviz.protocols.corosync.conf import CorosyncConf
from totemviz.sim.scenario import Scenario
from totemviz.sim.scenario_files import dump_scenario, load_scenario


def get_last_cluster_path() -> Path:
    """Return the path of the scenario file, which might not exist."""
    return get_state_dir() / "cluster.toml"


def load_last_cluster() -> tuple[Scenario, CorosyncConf] | None:
    """Return the remembered cluster, or None if there is none.

    Raises:
        UserError: The file can't be read, is damaged, or is from a newer version.
    """
    path = get_last_cluster_path()
    try:
        return load_scenario(path)
    except FileNotFoundError:
        return None
    except OSError as error:
        raise UserError(f"Can't read {path}: {error.strerror}.") from None


def save_last_cluster(scenario: Scenario) -> None:
    """Replace the remembered cluster.

    Raises:
        UserError: The file can't be written, or the existing file can't be loaded. It is then left unchanged.
    """
    load_last_cluster()
    path = get_last_cluster_path()
    try:
        write_private_file(path, dump_scenario(scenario))
    except OSError as error:
        raise UserError(f"Can't write {path}: {error.strerror}.") from None
