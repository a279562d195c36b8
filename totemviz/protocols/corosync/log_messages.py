"""Corosync's startup, reload, and shutdown messages, which depend only on the configuration."""

from collections.abc import Iterator

from totemviz.protocols.corosync.conf import CorosyncConf
from totemviz.protocols.totem.config import TotemConfig, Transport
from totemviz.protocols.totem.effects import Log, LogLevel

VERSION = "3.1.7"  # The version and the features were recorded from the Debian 12 package.
FEATURES = "dbus monitoring watchdog augeas systemd xmlconf vqsim nozzle snmp pie relro bindnow"

SERVICE_DESCRIPTIONS = {
    "cmap": "corosync configuration map access",
    "cfg": "corosync configuration service",
    "cpg": "corosync cluster closed process group service v1.01",
    "quorum": "corosync cluster quorum service v0.1",
    "pload": "corosync profile loading service",
    "votequorum": "corosync vote quorum service v1.0",
    "mon": "corosync resource monitoring service",
    "wd": "corosync watchdog service",
}
"""The description of each service engine by name, in order of service ID."""
FLAG_NAMES = [
    "quorate",
    "Leaving",
    "WFA Status",
    "First",
    "Qdevice",
    "QdeviceAlive",
    "QdeviceCastVote",
    "QdeviceMasterWins",
]
"""The name that corosync logs for each member of `vote_table.NodeFlag`, in order. It doesn't log the last one."""
SERVICES_WITHOUT_IPC = ("pload", "mon", "wd")
LOADED_BEFORE_QUORUM = ("cmap", "cfg", "cpg", "pload", "mon", "wd")
UNLOAD_ORDER = ("votequorum", "cmap", "cfg", "cpg", "quorum", "pload", "mon", "wd")

TRANSPORT_NAMES = {
    Transport.KNET: "Kronosnet",
    Transport.UDPU: "UDP/IP Unicast",
    Transport.UDP: "UDP/IP Multicast",
}
PORT = 5405

STARTUP_MESSAGES = (
    Log(LogLevel.NOTICE, "MAIN", f"Corosync Cluster Engine {VERSION} starting up"),
    Log(LogLevel.INFO, "MAIN", f"Corosync built-in features: {FEATURES}"),
)
USING_VOTEQUORUM = Log(LogLevel.NOTICE, "QUORUM", "Using quorum provider corosync_votequorum")
SYNC_COMPLETED = Log(LogLevel.NOTICE, "MAIN", "Completed service synchronization, ready to provide service.")
SHUT_DOWN_BY_SIGNAL = Log(LogLevel.NOTICE, "MAIN", "Node was shut down by a signal")
EXITING = Log(LogLevel.NOTICE, "MAIN", "Corosync Cluster Engine exiting normally")

WATCHDOG_MESSAGES = (
    Log(LogLevel.DEBUG, "WD", "The Watchdog timeout is 6 seconds"),
    Log(LogLevel.DEBUG, "WD", "The tickle timeout is 3000 ms"),
    Log(LogLevel.WARNING, "WD", "Watchdog not enabled by configuration"),
    Log(LogLevel.WARNING, "WD", "resource load_15min missing a recovery key."),
    Log(LogLevel.WARNING, "WD", "resource memory_used missing a recovery key."),
    Log(LogLevel.INFO, "WD", "no resources configured."),
)


def make_service_loaded_messages(name: str) -> Iterator[Log]:
    """Yield the log messages for loading the service engine `name`, such as `cpg`, and starting its IPC server."""
    service_id = list(SERVICE_DESCRIPTIONS).index(name)
    if name == "wd":
        yield from WATCHDOG_MESSAGES
    yield Log(LogLevel.NOTICE, "SERV", f"Service engine loaded: {SERVICE_DESCRIPTIONS[name]} [{service_id}]")
    if name in SERVICES_WITHOUT_IPC:
        yield Log(LogLevel.DEBUG, "MAIN", f"NOT Initializing IPC on {name} [{service_id}]")
        return
    yield Log(LogLevel.DEBUG, "MAIN", f"Initializing IPC on {name} [{service_id}]")
    yield Log(LogLevel.DEBUG, "MAIN", "No configured system.qb_ipc_type. Using native ipc")
    yield Log(LogLevel.INFO, "QB", f"server name: {name}")


def make_conf_reloaded_messages(old: CorosyncConf, new: CorosyncConf, nodeid: int) -> Iterator[Log]:
    """Yield the log messages for a reload: the Totem parameters, and the member changes on each link.

    `old` and `new` are the configurations before and after the reload, and `nodeid` is the node that logs. The
    parameters are those of `old`, because corosync logs them before it reads the new values.

    Source: `totemconfig.c: totemconfig_configure_new_params, totemconfig_commit_new_params`.
    """
    yield Log(LogLevel.DEBUG, "TOTEM", "Configuration reloaded. Dumping actual totem config.")
    for text in _format_totem_parameters(old.totem, is_startup=False):
        yield Log(LogLevel.DEBUG, "TOTEM", text)
    for index, link in enumerate(new.links):
        yield from _link_configured_messages(new, nodeid, index)
        old_addresses = [node.addresses[index] for node in old.nodes if index < len(node.addresses)]
        new_addresses = [node.addresses[index] for node in new.nodes]
        for address in old_addresses:
            if address not in new_addresses:
                yield Log(LogLevel.DEBUG, "TOTEM", f"removing dynamic member {address} for ring {link}")
        for address in new_addresses:
            if address not in old_addresses:
                yield Log(LogLevel.DEBUG, "TOTEM", f"adding dynamic member {address} for ring {link}")


def make_services_unloaded_messages(conf: CorosyncConf) -> Iterator[Log]:
    """Yield the log messages for closing the IPC sockets and unloading all service engines."""
    yield Log(LogLevel.NOTICE, "SERV", "Unloading all Corosync service engines.")
    for name in UNLOAD_ORDER:
        if name == "votequorum" and not conf.has_quorum:
            continue
        if name not in SERVICES_WITHOUT_IPC:
            yield Log(LogLevel.INFO, "QB", "withdrawing server sockets")
            yield Log(LogLevel.DEBUG, "QB", "qb_ipcs_unref() - destroying")
        yield Log(LogLevel.NOTICE, "SERV", f"Service engine unloaded: {SERVICE_DESCRIPTIONS[name]}")


def make_totem_initialized_messages(conf: CorosyncConf) -> Iterator[Log]:
    """Yield the log messages that list the Totem parameters and the transport at startup."""
    for text in _format_totem_parameters(conf.totem, is_startup=True):
        yield Log(LogLevel.DEBUG, "TOTEM", text)
    yield Log(LogLevel.NOTICE, "TOTEM", f"Initializing transport ({TRANSPORT_NAMES[conf.transport]}).")
    if conf.transport is Transport.KNET:
        yield Log(LogLevel.INFO, "TOTEM", "totemknet initialized")


def _format_totem_parameters(totem: TotemConfig, *, is_startup: bool) -> Iterator[str]:
    """Yield the lines in which `totemsrp.c: totemsrp_initialize` logs its parameters."""
    yield f"Token Timeout ({totem.token_ms} ms) retransmit timeout ({totem.token_retransmit_ms} ms)"
    if totem.token_warning_percent:
        yield f"Token warning every {totem.token_warning_ms} ms ({totem.token_warning_percent}% of Token Timeout)"
        if totem.token_warning_ms < totem.token_retransmit_ms:
            yield (
                f"The token warning interval ({totem.token_warning_ms} ms) is less than the token retransmit timeout "
                f"({totem.token_retransmit_ms} ms) which can lead to spurious token warnings. "
                "Consider increasing the token_warning parameter."
            )
    else:
        yield "Token warnings disabled"
    retransmits = totem.token_retransmits_before_loss_const
    yield f"token hold ({totem.hold_ms} ms) retransmits before loss ({retransmits} retrans)"
    yield (
        f"join ({totem.join_ms} ms) send_join ({totem.send_join_ms} ms) "
        f"consensus ({totem.consensus_ms} ms) merge ({totem.merge_ms} ms)"
    )
    yield f"downcheck ({totem.downcheck_ms} ms) fail to recv const ({totem.fail_recv_const} msgs)"
    yield f"seqno unchanged const ({totem.seqno_unchanged_const} rotations) Maximum network MTU {totem.net_mtu}"
    yield (
        f"window size per rotation ({totem.window_size} messages) "
        f"maximum messages per rotation ({totem.max_messages} messages)"
    )
    yield f"missed count const ({totem.miss_count_const} messages)"
    if is_startup:
        yield "send threads (0 threads)"
    yield f"heartbeat_failures_allowed ({totem.heartbeat_failures_allowed})"
    yield f"max_network_delay ({totem.max_network_delay_ms} ms)"
    if is_startup:
        yield "HeartBeat is Disabled. To enable set heartbeat_failures_allowed > 0"  # Heartbeats aren't simulated.


def make_interface_up_messages(conf: CorosyncConf, nodeid: int) -> Iterator[Log]:
    """Yield the "network interface is now up" message for UDP and UDPU. With knet, yield nothing."""
    if conf.transport is not Transport.KNET:
        address = conf.node(nodeid).addresses[0]
        yield Log(LogLevel.NOTICE, "TOTEM", f"The network interface [{address}] is now up.")


def make_links_configured_messages(conf: CorosyncConf, nodeid: int) -> Iterator[Log]:
    """Yield the messages that the node with this ID logs when it configures each link and adds its members."""
    for index, link in enumerate(conf.links):
        yield from _link_configured_messages(conf, nodeid, index)
        # Corosync's map sorts the nodelist indexes as text: 0, 1, 10, 11, 2, and so on.
        for position in sorted(range(len(conf.nodes)), key=str):
            address = conf.nodes[position].addresses[index]
            yield Log(LogLevel.DEBUG, "TOTEM", f"adding dynamic member {address} for ring {link}")
            if conf.transport is Transport.UDPU:
                yield Log(LogLevel.NOTICE, "TOTEM", f"adding new UDPU member {{{address}}}")


def _link_configured_messages(conf: CorosyncConf, nodeid: int, index: int) -> Iterator[Log]:
    """Yield the log messages for configuring the link at `index` in `conf.links`.

    The local address is omitted if the node isn't in the nodelist.
    """
    link = conf.links[index]
    yield Log(LogLevel.INFO, "TOTEM", f"Configuring link {link}")
    local = next((node.addresses[index] for node in conf.nodes if node.nodeid == nodeid), None)
    if conf.transport is Transport.KNET and local is not None:
        text = f"Configured link number {link}: local addr: {local}, port={PORT + link}"
        yield Log(LogLevel.INFO, "TOTEM", text)
