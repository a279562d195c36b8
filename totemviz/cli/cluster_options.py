"""The options of `run` and `export` that describe a simulated cluster and its faults."""

from collections.abc import Callable
from typing import TYPE_CHECKING, Any

import click

from totemviz.cli.options import add_options

if TYPE_CHECKING:
    from totemviz.api.scenario_builder import ClusterOptions

_OPTIONS = (
    click.option("--nodes", type=int, metavar="N", help="Simulate N nodes. The default is 3."),
    click.option("--conf", metavar="FILE", help="Use the nodes and timeouts of this corosync.conf."),
    click.option("--ha/--no-ha", default=None, help="Enable or disable HA for the guests."),
    click.option("--links", type=int, metavar="N", help="Give corosync N links, each on its own switch."),
    click.option("--qdevice", is_flag=True, help="Add a QDevice."),
    click.option(
        "--disk",
        multiple=True,
        metavar="[NODE=]TYPE",
        help="Set the disk of all nodes or of one node to nvme, ssd-plp, sata-ssd, hdd-2.5, usb-stick, sd-card, "
        'network, or the FSYNCS/SECOND figure from pveperf. To add its write speed, use "33 and 90 MB/s".',
    ),
    click.option(
        "--filesystem",
        multiple=True,
        metavar="[NODE=]NAME",
        help="Set the file system of all nodes or of one node to ext4 (the default) or zfs.",
    ),
    click.option("--totem", multiple=True, metavar="KEY=VALUE", help="Override a totem setting, such as token=10000."),
    click.option(
        "--fault",
        multiple=True,
        metavar="FAULT",
        help='Schedule a fault, such as "partition nodes=2,3 at=1min". The default time is 20s.',
    ),
    click.option("--shift", metavar="DURATION", help="Postpone all faults by this duration."),
    click.option(
        "--host-model",
        type=click.Choice(["article", "measured"]),
        metavar="MODEL",
        help='Select "measured", which is based on lab tests, or "article", in which every fsync delays the token.',
    ),
    click.option("--seed", type=int, metavar="N", help="Set the random seed."),
    click.option(
        "--without", multiple=True, metavar="NAME", help="Turn off a quirk or a protocol rule, such as quorum."
    ),
)


def add_cluster_options[CommandT: Callable[..., Any]](command: CommandT) -> CommandT:
    """Decorate a click command with the options that `make_cluster_options` collects."""
    return add_options(command, _OPTIONS)


def make_cluster_options(values: dict[str, Any]) -> ClusterOptions:
    """Return the cluster that the values of the options describe. This imports the simulator, which takes a while."""
    from totemviz.api.scenario_builder import ClusterOptions

    return ClusterOptions(**values, prefix="--")
