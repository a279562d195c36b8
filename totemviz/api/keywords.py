"""Converts the keyword arguments of `simulate` and `checkup` to the options of the command line."""

import os
from collections.abc import Iterable, Mapping

from totemviz.api.scenario_builder import ClusterOptions
from totemviz.errors import UserError


def create_options(  # noqa: PLR0913 - these are the options of `totemviz run`
    scenario: str | os.PathLike[str] | None,
    *,
    conf: str | os.PathLike[str] | None = None,
    nodes: int | None = None,
    links: int | None = None,
    qdevice: bool = False,
    totem: Mapping[str, int] | None = None,
    ha: bool | None = None,
    disks: str | Mapping[int | str, str] | None = None,
    filesystem: str | Mapping[int | str, str] | None = None,
    host_model: str | None = None,
    without: Iterable[str] = (),
    seed: int | None = None,
) -> ClusterOptions:
    """Return the options for the arguments of `simulate` that describe a cluster. An invalid seed is a `UserError`."""
    if not isinstance(seed, int | None):
        raise UserError(f"{seed!r} is not a seed. Use a whole number.")
    return ClusterOptions(
        scenario=None if scenario is None else os.fspath(scenario),
        conf=None if conf is None else os.fspath(conf),
        nodes=nodes,
        links=links,
        qdevice=qdevice,
        totem=tuple(f"{key}={value}" for key, value in (totem or {}).items()),
        ha=ha,
        disk=_format_node_options(disks),
        filesystem=_format_node_options(filesystem),
        host_model=host_model,
        without=list_strings(without),
        seed=seed,
    )


def _format_node_options(values: str | Mapping[int | str, str] | None) -> tuple[str, ...]:
    """Convert one value for all nodes, or per-node values, to command-line syntax."""
    if isinstance(values, Mapping):
        return tuple(f"{node}={value}" for node, value in values.items())
    return () if values is None else (str(values),)


def list_strings(values: Iterable[str]) -> tuple[str, ...]:
    """Return the values as a tuple. A single string counts as one value."""
    return (values,) if isinstance(values, str) else tuple(map(str, values))
