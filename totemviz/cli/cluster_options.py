"""The options of `run`, `checkup`, `dial`, and `export` that describe a simulated cluster and its faults."""

from collections.abc import Callable, Collection
from typing import TYPE_CHECKING, Any

import click

from totemviz.cli.options import add_options

if TYPE_CHECKING:
    from totemviz.api.scenario_builder import ClusterOptions

_OPTIONS = {
    "nodes": click.option("--nodes", type=int, metavar="N", help="Simulate N nodes. The default is 3."),
    "conf": click.option("--conf", metavar="FILE", help="Use the nodes and timeouts of this corosync.conf."),
    "ha": click.option("--ha/--no-ha", default=None, help="Enable or disable HA for the guests."),
    "links": click.option("--links", type=int, metavar="N", help="Give corosync N links, each on its own switch."),
    "qdevice": click.option("--qdevice", is_flag=True, help="Add a QDevice."),
    "disk": click.option(
        "--disk",
        multiple=True,
        metavar="[NODE=]TYPE",
        help="Set the disk of all nodes or of one node to nvme, ssd-plp, sata-ssd, hdd-2.5, usb-stick, sd-card, "
        'network, or the FSYNCS/SECOND figure from pveperf. To add its write speed, use "33 and 90 MB/s".',
    ),
    "filesystem": click.option(
        "--filesystem",
        multiple=True,
        metavar="[NODE=]NAME",
        help="Set the file system of all nodes or of one node to ext4 (the default) or zfs.",
    ),
    "totem": click.option(
        "--totem", multiple=True, metavar="KEY=VALUE", help="Override a totem setting, such as token=10000."
    ),
    "fault": click.option(
        "--fault",
        multiple=True,
        metavar="FAULT",
        help='Schedule a fault, such as "partition nodes=2,3 at=1min". The default time is 20s.',
    ),
    "shift": click.option("--shift", metavar="DURATION", help="Postpone all faults by this duration."),
    "host_model": click.option(
        "--host-model",
        type=click.Choice(["article", "measured"]),
        metavar="MODEL",
        help='Select "measured", which is based on lab tests, or "article", in which every fsync delays the token.',
    ),
    "seed": click.option("--seed", type=int, metavar="N", help="Set the random seed."),
    "without": click.option(
        "--without", multiple=True, metavar="NAME", help="Turn off a quirk or a protocol rule, such as quorum."
    ),
}


def add_cluster_options[CommandT: Callable[..., Any]](omitted: Collection[str] = ()) -> Callable[[CommandT], CommandT]:
    """Return a decorator that adds the options for `make_cluster_options`, except those that are `omitted` by name."""
    options = [option for name, option in _OPTIONS.items() if name not in omitted]
    return lambda command: add_options(command, options)


def make_cluster_options(values: dict[str, Any]) -> ClusterOptions:
    """Return the cluster that the values of the options describe. This imports the simulator, which takes a while."""
    from totemviz.api.scenario_builder import ClusterOptions

    return ClusterOptions(**values, prefix="--")
