"""The runs that the oracle checks."""

from __future__ import annotations

import re
from collections.abc import Iterator
from random import Random
from typing import Any, NamedTuple

from msgspec.structs import replace

from totemviz.lessons.catalog import list_demo_paths
from totemviz.sim import interventions as do
from totemviz.sim.host.threads import HostModel
from totemviz.sim.scenario import ClusterSpec, HaSpec, Scenario, generate_proxmox_conf, load_scenario
from totemviz.tui.commands.faults import ALL_FAULTS, FAULT_GROUPS, QDEVICE_GROUP, FaultMenuEntry
from totemviz.units import MS, SECOND, Duration

FAULT_S = 5
"""When a single fault is injected. A new run in the UI starts at about this time."""

STANDARD_SEEDS = range(1, 21)

REPAIRS: dict[type, tuple[type, ...]] = {
    do.StartNode: (do.KillProcess, do.StopClusterServices, do.CutPower),
    do.RepairDisk: (do.StallDisk, do.InjectDiskFault, do.AddDiskLoad),
    do.RestoreLinks: (do.CutLinks, do.CutLinkOneWay, do.FailSwitch, do.FlapLink),
    do.RepairGuest: (do.CrashGuest,),
}
"""The kinds of fault that each kind of repair ends."""

COMBINATIONS = {
    "all nodes at risk": ((5, "Hang the disk", 3), (20, "Isolate", 1)),
    "a full disk stops pmxcfs again after the reboot": ((5, "Fill the disk", 3),),
    "a guest runs twice": ((5, "Break the watchdog", 3), (5, "Isolate", 3)),
}
"""Situations that a random run rarely reaches. See `make_run` for the format."""

PARAMETERS: dict[type, tuple[str, ...]] = {
    do.SkewClock: ("5min", "30s", "90s", "-70s", "-5min"),
    do.SetDiskProfile: ("usb-stick", "sd-card", "hdd-2.5", "nvme"),
    do.InjectDiskFault: ("20", "500", "10000"),
    do.SetPacketLoss: ("1", "5", "20", "100"),
    do.SetLinkDelay: ("2ms", "50ms", "400ms"),
    do.CrashGuest: ("can_start=anywhere", "can_start=elsewhere", "can_start=nowhere"),
    do.RunHaManager: (
        "crm-command migrate vm:110 pve2",
        "crm-command relocate vm:120 pve1",
        "crm-command node-maintenance enable pve2",
        "set vm:120 --state stopped",
        "set vm:110 --state disabled",
        "remove vm:120",
    ),
    do.ShutDownNode: (
        "reboot=true",
        "reboot=false",
        "reboot=true policy=migrate",
        "reboot=true policy=failover",
        "reboot=false policy=freeze",
    ),
    do.RestartService: (
        "pmxcfs downtime=500ms",
        "pmxcfs downtime=30s",
        "corosync downtime=2s",
        "corosync downtime=80s",
        "pve-ha-lrm downtime=10s",
        "pve-ha-crm downtime=40s",
    ),
    do.SetExpectedVotes: ("1", "2", "5"),
    do.SetTimeout: ("token=1000", "token=10000", "token=40000"),
    do.EditConf: ("totem.token=2000", "totem.token=10000 here"),
}
"""What a user might type into the prompt of each kind of menu entry. Durations are chosen at random instead."""

_QDEVICE = "device {\n model: net\n votes: 1\n net {\n algorithm: ffsplit\n host: 10.77.0.99\n }\n }\n"


class Action(NamedTuple):
    """An entry of the fault menu that the user chooses for a node, with `text` or else the default parameters."""

    at_s: int
    entry: FaultMenuEntry
    node: int
    text: str = ""

    def __str__(self) -> str:
        return f"{self.at_s} s: {self.entry.label.format(node=chr(64 + self.node))} {self.text}".strip()


class Run(NamedTuple):
    """A scenario, the user's actions in it, its duration, and the share of eventful steps that are also sampled."""

    name: str
    scenario: Scenario
    actions: tuple[Action, ...] = ()
    duration_s: int = 200
    step_share: float = 0.002


def make_cluster(
    nodes: int, *, seed: int = 1, has_qdevice: bool = False, host_model: HostModel = HostModel.MEASURED
) -> Scenario:
    """Return a cluster with one HA-managed guest on each node."""
    conf = generate_proxmox_conf(nodes)
    if has_qdevice:
        conf = conf.replace("corosync_votequorum\n", "corosync_votequorum\n" + _QDEVICE)
    ha = HaSpec(tuple(range(1, nodes + 1)))
    return Scenario(seed=seed, host_model=host_model, cluster=ClusterSpec(conf_text=conf), ha=ha)


def make_run(duration_s: int, *steps: tuple[Any, ...], nodes: int = 3, **options: Any) -> Run:
    """Return a run on a cluster from `make_cluster`, which gets `nodes` and the `options`.

    Each step has a time in seconds, the start of a menu entry, a node ID, and optionally the text for the prompt.
    """
    actions = [
        Action(at_s, next(entry for entry in ALL_FAULTS if entry.label.startswith(words)), *arguments)
        for at_s, words, *arguments in steps
    ]
    return Run("custom", make_cluster(nodes, **options), tuple(actions), duration_s)


def make_manual_migration_run(*faults: tuple[Any, ...]) -> Run:
    """Return a run without HA in which VM 110 migrates from A to B from 5 s to 13 s. See `make_run` for `faults`."""
    run = make_run(20, (5, "Run any", 1, "action=migrate_guest vmid=110 target=2 duration=8s"), *faults)
    return run._replace(scenario=replace(run.scenario, ha=replace(run.scenario.ha, managed=False)))


def make_random_run(seed: int) -> Run:
    """Return a run with two or three entries of the fault menu on two to five nodes. Most faults are repaired."""
    rng = Random(seed)
    nodes = rng.randint(2, 5)
    has_qdevice = nodes % 2 == 0 and rng.random() < 0.3
    host_model = HostModel.ARTICLE if rng.random() < 0.2 else HostModel.MEASURED
    groups = [entries for group, entries in FAULT_GROUPS.items() if has_qdevice or group != QDEVICE_GROUP]
    faults = [entry for entries in groups for entry in entries if entry.kind not in REPAIRS]
    actions = []
    for entry in rng.sample(faults, rng.randint(2, 3)):
        has_duration = entry.prompt.startswith("Duration") and rng.random() < 0.5
        text = f"{rng.randint(1, 90)}s" if has_duration else ""
        actions.append(fault := Action(rng.randint(FAULT_S, 50), entry, rng.randint(1, nodes), text))
        repairs = [repair for repair in ALL_FAULTS if entry.kind in REPAIRS.get(repair.kind, ())]
        if repairs and rng.random() < 0.7:
            actions.append(Action(fault.at_s + rng.randint(5, 90), repairs[0], fault.node))
    scenario = make_cluster(nodes, seed=seed, has_qdevice=has_qdevice, host_model=host_model)
    name = f"random {seed} ({nodes} nodes{', QDevice' if has_qdevice else ''}, {host_model})"
    return Run(name, scenario, tuple(sorted(actions, key=lambda action: action.at_s)))


def make_varied_run(seed: int) -> Run:
    """Return a run like those of `make_random_run`, but with typed parameters, writes, and more kinds of clusters."""
    rng = Random(f"varied {seed}")
    nodes = rng.choice((1, 2, 2, 3, 3, 3, 3, 4, 4, 5, 6))
    has_qdevice, has_ha = nodes % 2 == 0 and rng.random() < 0.4, rng.random() < 0.85
    scenario = make_cluster(nodes, seed=seed, has_qdevice=has_qdevice)
    conf = scenario.cluster.conf_text
    if has_two_links := rng.random() < 0.15:
        conf = re.sub(r"    ring0_addr: 10.77.0.(\d+)\n", r"\g<0>    ring1_addr: 10.78.0.\1\n", conf)
    if is_weighted := not has_qdevice and rng.random() < 0.1:
        conf = conf.replace("quorum_votes: 1", "quorum_votes: 2", 1)
    groups = [entries for group, entries in FAULT_GROUPS.items() if has_qdevice or group != QDEVICE_GROUP]
    faults = [entry for entries in groups for entry in entries if entry.kind not in REPAIRS]
    actions = []
    for entry in rng.choices(faults, k=rng.randint(1, 3)):
        texts = PARAMETERS.get(entry.kind, ("",)) if entry.prompt else ("",)
        text = f"{rng.randint(1, 120)}s" if entry.prompt.startswith("Duration") else rng.choice(texts)
        actions.append(fault := Action(rng.randint(FAULT_S, 70), entry, rng.randint(1, nodes), text))
        repairs = [repair for repair in ALL_FAULTS if entry.kind in REPAIRS.get(repair.kind, ())]
        if repairs and rng.random() < 0.6:
            actions.append(Action(fault.at_s + rng.randint(2, 110), repairs[0], fault.node))
    writes = [
        do.WriteFile(at=Duration((action.at_s + rng.randint(0, 20)) * SECOND + 200 * MS), node=rng.randint(1, nodes))
        for action in actions
        if rng.random() < 0.5
    ]
    scenario = replace(
        scenario,
        cluster=ClusterSpec(conf_text=conf),
        ha=replace(scenario.ha, managed=has_ha),
        interventions=tuple(sorted(writes, key=lambda write: write.at)),
    )
    traits = {"QDevice": has_qdevice, "no HA": not has_ha, "two links": has_two_links, "weighted": is_weighted}
    name = ", ".join([f"{nodes} nodes", *(trait for trait, applies in traits.items() if applies)])
    return Run(f"varied {seed} ({name})", scenario, tuple(sorted(actions, key=lambda action: action.at_s)), 240)


def make_busy_run(seed: int) -> Run:
    """Return a short run without HA in which all nodes write all the time, and many faults overlap."""
    rng, duration_s = Random(seed), 30
    nodeids = range(1, rng.randint(2, 5) + 1)

    def make_random_fault() -> do.AnyIntervention:
        node, moment = rng.choice(nodeids), Duration(rng.randrange(2 * SECOND, duration_s * SECOND // 2))
        length = Duration(rng.randrange(10 * MS, 15 * SECOND))
        return rng.choice(
            (
                do.KillProcess(at=moment, node=node),
                do.CutPower(at=moment, node=node),
                do.StopClusterServices(at=moment, node=node),
                do.StartNode(at=moment, node=node),
                do.CutLinks(at=moment, nodes=(node,)),
                do.RestoreLinks(at=moment),
                do.PauseProcess(at=moment, node=node, duration=length),
                do.StallDisk(at=moment, node=node, duration=length),
                do.InjectDiskFault(at=moment, node=node, fault=rng.choice(("stuck", "io_error", "full"))),
                do.DropToken(at=moment, count=rng.randint(1, 9)),
                do.SetPacketLoss(at=moment, percent=rng.choice((0.0, 5.0, 20.0))),
            )
        )

    def make_crash_after_lost_message() -> tuple[do.AnyIntervention, ...]:
        """Return interventions that kill a node just after another node missed its message."""
        node, moment = rng.choice(nodeids), rng.randrange(2 * SECOND, duration_s * SECOND // 2)
        return (
            do.DropMessage(at=Duration(moment), target=node % len(nodeids) + 1),
            do.WriteFile(at=Duration(moment), node=node),
            do.KillProcess(at=Duration(moment + rng.randrange(MS // 20, MS // 2)), node=node),
            do.StartNode(at=Duration(moment + 6 * SECOND), node=node),
        )

    every = Duration(rng.randrange(5 * MS, 400 * MS))
    writes = [
        do.WriteFile(at=Duration(SECOND), node=node, path=f"{node}{{n}}", count=200, interval=every) for node in nodeids
    ]
    scenario = Scenario(
        seed=seed,
        host_model=rng.choice((HostModel.MEASURED, HostModel.MEASURED, HostModel.ARTICLE)),
        cluster=ClusterSpec(nodes=len(nodeids), totem={"window_size": rng.choice((2, 50)), "token": 1000}),
        interventions=(
            *writes,
            *(make_random_fault() for _ in range(10)),
            *make_crash_after_lost_message(),
            *make_crash_after_lost_message(),
        ),
    )
    return Run(f"busy {seed} ({len(nodeids)} nodes)", scenario, duration_s=duration_s, step_share=0.05)


def list_runs(seeds: range = STANDARD_SEEDS) -> Iterator[Run]:
    """Yield a run for each menu entry, combination, demo, and seed. Every fifth seed also gets a busy run."""
    yield Run("healthy", make_cluster(3))
    for group, entries in FAULT_GROUPS.items():
        nodes = 2 if group == QDEVICE_GROUP else 3
        for entry in entries:
            scenario = make_cluster(nodes, has_qdevice=group == QDEVICE_GROUP)
            yield Run(f"menu: {entry.label.format(node=chr(64 + nodes))}", scenario, (Action(FAULT_S, entry, nodes),))
    for name, steps in COMBINATIONS.items():
        yield make_run(200, *steps)._replace(name=f"combination: {name}")
    for path in list_demo_paths():
        yield Run(f"demo: {path.stem}", load_scenario(path)[0])
    yield from map(make_random_run, seeds)
    yield from (make_busy_run(seed) for seed in seeds if seed % 5 == 1)
