"""Changing the cluster: the fault menu, typed parameters, writes, undo, and branches."""

import pytest

from tests.tui.harness import drive, open_sandbox
from tests.tui.menus import NODES
from tests.tui.sessions import started
from totemviz.errors import UserError
from totemviz.model.steps.sizes import StepSize
from totemviz.protocols.pmxcfs.corosync_conf import HOST_PATH
from totemviz.session.simulation import Simulation
from totemviz.session.stepper import Stepper
from totemviz.sim import interventions as do
from totemviz.sim.host.threads import HostModel
from totemviz.sim.interventions import Intervention
from totemviz.tui.app import TotemvizApp
from totemviz.tui.faults.catalog import ALL_FAULTS, select_fault_groups
from totemviz.units import SECOND, Duration, SignedDuration


def build(label: str, text: str) -> Intervention:
    """Build the intervention for node C from the fault whose label contains `label`."""
    return next(fault for fault in ALL_FAULTS if label in fault.label).build_intervention(3, text, NODES)


def list_applied(session: Simulation) -> list[Intervention]:
    return list(session.world.applied)


@pytest.mark.parametrize(
    ("label", "text", "expected"),
    [
        ("clock", "10 minutes", do.SkewClock(node=3, offset=SignedDuration(600 * SECOND))),
        ("clock", "-70s", do.SkewClock(node=3, offset=SignedDuration(-70 * SECOND))),
        ("Edit", "totem.token=2000", do.EditConf(node=3, key="totem.token", value="2000")),
        ("Edit", "quorum.two_node= here", do.EditConf(node=3, key="quorum.two_node", file=HOST_PATH)),
        ("any", "create_guest vmid=7 config='memory: 1'", do.CreateGuest(node=3, vmid=7, config="memory: 1")),
        ("any", "partition nodes=a,C", do.CutLinks(nodes=(1, 3))),
        ("any", "power_loss node=2", do.CutPower(node=2)),
        ("any", "kill node=1", do.KillProcess(node=1)),
        ("any", "migrate_guest target=b vmid=101", do.MigrateGuest(node=3, target=2, vmid=101)),
        ("Slow down", "10000", do.InjectDiskFault(node=3, fault="slow", factor=10_000)),
        ("Crash the guests", "elsewhere", do.CrashGuest(node=3, can_start="elsewhere")),
        ("Crash the guests", "vmid=130 nowhere", do.CrashGuest(node=3, vmid=130, can_start="nowhere")),
        ("Isolate", "", do.CutLinks(nodes=(3,))),
        ("Partition", "a, pve2", do.CutLinks(nodes=(1, 2))),
        ("next message", "", do.DropMessage(target=3)),
        ("packet loss", "20%", do.SetPacketLoss(percent=20.0)),
        ("Override", "token=1000", do.SetTimeout(key="token", value=1000)),
        ("Freeze", "1", do.PauseProcess(node=3, duration=Duration(SECOND), process="host")),
        ("ha-manager", "set vm:110", do.RunHaManager(node=3, command="set vm:110")),
        ("ha-manager", "crm-command migrate vm:1 b", do.RunHaManager(node=3, command="crm-command migrate vm:1 pve2")),
        ("pvecm", "pvecm expected 1", do.SetExpectedVotes(node=3, votes=1)),
    ],
)
def test_typed_parameters_are_parsed(label: str, text: str, expected: Intervention) -> None:
    assert build(label, text) == expected


@pytest.mark.parametrize(
    ("has_qdevice", "label", "text", "expected"),
    [
        (True, "Partition", "A", do.CutLinks(nodes=(1,), keep_qnetd=True)),
        (True, "Partition", "A qnetd", do.CutLinks(nodes=(1, "qnetd"))),
        (True, "Isolate", "", do.CutLinks(nodes=(3,))),
        (False, "Partition", "A", do.CutLinks(nodes=(1,))),
    ],
)
def test_partition_keeps_the_qdevice_unless_the_user_puts_it_on_one_side(
    has_qdevice: bool, label: str, text: str, expected: Intervention
) -> None:
    (entry,) = [fault for fault in select_fault_groups(has_qdevice=has_qdevice)["Network"] if label in fault.label]
    assert entry.build_intervention(3, text, NODES) == expected


def test_default_parameters_of_every_fault_are_valid() -> None:
    for fault in ALL_FAULTS:
        intervention = fault.build_intervention(1, fault.default.format(half="A"), NODES)
        assert fault.kind is None or isinstance(intervention, fault.kind), fault.label


@pytest.mark.parametrize(
    ("label", "text", "message"),
    [
        ("clock", "soon", "Example: 5min"),
        ("Edit", "totem.token", "doesn't have the form key=value"),
        ("Repair the disk", "100", "doesn't have the form field=value"),
        ("any", "create_guest vm=100", "no field 'vm'"),
        ("any", "power_loss at=1min", "Remove “at”"),
        ("any", "create_guest vmid=hundred", "Invalid vmid"),
        ("any", "write path='a", "quotation mark"),
        ("any", "power_loss node=1 node=2", "repeated"),
        ("Stall", "duration=5s duration=6s", "repeated"),
        ("any", "explode", "totemviz run --actions"),
        ("any", "migrate_guest target=Z", "There is no node “Z”"),
        ("Partition", "A B C", "Remove at least one node"),
        ("Stall", "", "Example: 90s"),
        ("Partition", "", "Example: A$"),
        ("Turn off the switch", "", r"^Enter a value\. Example: 120s$"),
    ],
)
def test_invalid_parameters_are_explained(label: str, text: str, message: str) -> None:
    with pytest.raises(UserError, match=message):
        build(label, text)


@pytest.mark.slow
async def test_search_finds_a_fault_by_a_keyword_and_a_node_by_its_name() -> None:
    async with drive(TotemvizApp(session := started())) as user:
        await user.press("x", "x")
        assert "QDevice" not in "".join(item.label for item in user.app.screen._items)
        await user.type("fsync pve3")
        assert "Stall the disk on C" in user.text
        assert "Kill corosync" not in user.text
        await user.type(" xyz")
        await user.press("enter")
        assert not list_applied(session)
        await user.press(*["backspace"] * 4, "down", "enter")
        assert [(each.node, each.fault) for each in list_applied(session)] == [(3, "stuck")]


@pytest.mark.slow
async def test_typing_keeps_a_node_that_was_chosen_after_the_search_named_another() -> None:
    async with drive(TotemvizApp(started())) as user:
        await user.press("x", "b", "space", "right")
        await user.type("stall")
        assert "Stall the disk on C" in user.text


@pytest.mark.slow
async def test_article_in_a_search_does_not_choose_node_a() -> None:
    async with drive(TotemvizApp(started()), (80, 24)) as user:
        await user.press("x", "x")
        await user.paste("run a backup")
        assert "Run a backup on C" in user.text


@pytest.mark.slow
async def test_starting_all_nodes_skips_the_nodes_that_are_online() -> None:
    session = started()
    session.intervene(do.CutPower(node=3))
    async with drive(TotemvizApp(session), (80, 24)) as user:
        await user.press("x", "x", "right")
        await user.paste("start again")
        await user.click_text("Start every node")
        assert [(type(each), each.node) for each in list_applied(session)] == [(do.CutPower, 3), (do.StartNode, 3)]


def test_search_terms_match_only_the_beginning_of_a_word() -> None:
    change_clock = next(fault for fault in ALL_FAULTS if fault.contains(["change", "clock"], ""))
    assert not change_clock.contains(["hang"], "")


@pytest.mark.slow
async def test_invalid_parameter_keeps_the_prompt_open() -> None:
    async with drive(TotemvizApp(session := started())) as user:
        await user.press("x")
        await user.submit("stall")
        await user.submit("soon")
        assert "Example: 90s" in user.text
        await user.press("escape")
        assert (user.app.screen, list_applied(session)) == (user.simulator, [])


@pytest.mark.slow
async def test_fault_on_all_nodes_is_undone_and_redone_as_one_change() -> None:
    async with drive(TotemvizApp(session := started())) as user:
        await user.press("x", "x", "right", "enter")
        assert [each.node for each in list_applied(session)] == [1, 2, 3]
        await user.press("u")
        assert not list_applied(session)
        await user.command("redo")
        assert len(list_applied(session)) == 3


@pytest.mark.slow
async def test_write_key_and_menu_change_one_value_in_place_on_the_selected_node() -> None:
    async with drive(open_sandbox(), (80, 24)) as user:
        await user.press("n", "n", "w")
        assert user.app.screen is user.simulator
        await user.press("n", "enter")
        await user.click_text("Write to /etc/pve on C")
        session = user.workspace.session
        assert [(type(each), each.node) for each in list_applied(session)] == [
            (do.WriteInPlace, 2),
            (do.WriteInPlace, 3),
        ]
        assert [each.content.splitlines()[0] for each in list_applied(session)] == ["cores: 4", "cores: 6"]
        session.advance(SECOND)
        assert [(len(write.changes), write.failed) for write in session.cursor.state.writes.values()] == [
            (1, False)
        ] * 2


@pytest.mark.slow
async def test_write_key_creates_a_guest_if_there_is_none() -> None:
    async with drive(TotemvizApp(session := started())) as user:
        for _ in range(2):
            await user.press("w")
            session.advance(SECOND)
        assert [type(each) for each in list_applied(session)] == [do.WriteFile, do.WriteInPlace]
        assert not any(write.failed for write in session.cursor.state.writes.values())


@pytest.mark.slow
async def test_form_saves_a_file_on_the_selected_node_and_rejects_a_bad_path() -> None:
    async with drive(TotemvizApp(session := started())) as user:
        await user.press("n", "n", "x", *"save", "enter", "tab")
        await user.submit("a/../b")
        assert not list_applied(session)
        await user.press("ctrl+u")
        await user.submit("/etc/pve/notes")
        assert [(each.node, each.path) for each in list_applied(session)] == [(2, "notes")]


@pytest.mark.slow
async def test_packet_in_flight_and_links_can_be_changed() -> None:
    session = started()
    while not session.cursor.state.packets_in_flight:
        Stepper(session, size=StepSize.EVENT).forward()
    async with drive(TotemvizApp(session)) as user:
        await user.press("d", "end", "enter")
        await user.submit("drop")
        await user.command("links")
        await user.submit("loss")
        await user.press("enter")
        assert [type(each) for each in list_applied(session)] == [do.DropPacket, do.SetPacketLoss]


@pytest.mark.slow
async def test_change_in_the_past_creates_a_branch_that_can_be_compared_and_left() -> None:
    async with drive(TotemvizApp(session := started())) as user:
        main = session.branch
        await user.press("g", *"-1s", "enter", "w")
        assert session.branch is not main
        await user.command("branches")
        await user.press("up", "c")
        assert "other run  Branch “main”" in user.text
        await user.press("escape")
        await user.command("branches")
        await user.press("up", "enter")
        assert session.branch is main


@pytest.mark.slow
async def test_a_branch_is_simulated_up_to_the_time_at_which_it_is_compared() -> None:
    async with drive(TotemvizApp(session := started())) as user:
        session.intervene(do.CutPower(node=3))
        await user.command("undo")
        await user.press("g", *"+9s", "enter")
        await user.command("branches")
        await user.press("up", "c")
        await user.wait_until(lambda: user.simulator.comparison.run.end_ns == session.cursor_time_ns)
        assert "removed" in [tile.kind for tile in user.simulator.comparison.run.history.tiles]


@pytest.mark.slow
async def test_what_if_and_host_model_rerun_the_simulation() -> None:
    async with drive(TotemvizApp(session := started())) as user:
        session.intervene(do.CutPower(node=1))
        await user.press("g", *"+8s", "enter")
        await user.command("model")
        assert session.scenario.host_model is HostModel.ARTICLE
        assert user.simulator.comparison.run.history.start.host_model == HostModel.MEASURED
        await user.press("escape")
        await user.command("whatif")
        assert not list_applied(session)
        await user.wait_until(lambda: "loses power" in user.text.partition("Branch “article model”")[2])


@pytest.mark.slow
async def test_fault_on_all_nodes_in_the_past_skips_a_node_on_which_it_has_no_effect() -> None:
    session = started()
    session.intervene(do.KillPermanently(node=2))
    session.advance(SECOND)
    session.rewind(SECOND // 2)
    async with drive(TotemvizApp(session)) as user:
        user.simulator.interventions.apply([do.KillProcess(node=nodeid) for nodeid in (1, 2, 3)])
        await user.settle()
        assert not any(node.corosync_alive for node in session.cursor.state.nodes.values())
        assert "A and C" in user.text


@pytest.mark.slow
async def test_a_refused_command_is_not_reported_as_done() -> None:
    async with drive(TotemvizApp(started())) as user:
        for votes in (1, 9):
            user.simulator.interventions.apply([do.SetExpectedVotes(node=1, votes=votes)])
            await user.press("right")
            assert "INVALID_PARAM" in user.text
            assert "Action:" not in user.text
        user.simulator.interventions.apply([do.SetExpectedVotes(node=1, votes=4)])
        await user.settle()
        assert "Action:" in user.text
        assert "INVALID_PARAM" not in user.text


@pytest.mark.slow
async def test_header_counts_a_node_that_was_added() -> None:
    async with drive(TotemvizApp(started())) as user:
        assert "three nodes" in user.lines[0]
        user.simulator.interventions.apply([do.AddNode()])
        await user.settle()
        assert "4 nodes" in user.lines[0]


@pytest.mark.slow
async def test_share_dialog_shows_the_whole_string_or_says_how_to_get_it(monkeypatch: pytest.MonkeyPatch) -> None:
    async with drive(TotemvizApp(started()), size=(80, 24)) as user:
        await user.command("share")
        assert user.app.clipboard in str(user.app.screen.query("Label")[1].render())
        await user.press("escape")
        monkeypatch.setattr("totemviz.tui.files.sharing.MAX_SHOWN_CHARS", 100)
        await user.command("share")
        assert "--share" in user.text
        assert "session.toml" in user.text


def test_reboot_writes_no_shutdown_policy_unless_the_user_names_one() -> None:
    default = next(fault.default for fault in ALL_FAULTS if fault.label.startswith("Reboot"))
    assert build("Reboot", default) == do.ShutDownNode(node=3, reboot=True)
    assert build("Reboot", f"{default} policy=migrate").policy == "migrate"


async def test_menu_opens_for_the_node_with_a_faulty_disk_and_refuses_to_repair_another(snapshot) -> None:
    session = started()
    session.intervene(do.InjectDiskFault(node=3, fault="full"))
    assert session.find_intervention_error(do.RepairDisk(node=1)) == snapshot
    async with drive(TotemvizApp(session)) as user:
        await user.press("x")
        await user.submit("repair disk")
        assert [(type(each), each.node) for each in list_applied(session)[1:]] == [(do.RepairDisk, 3)]


def test_repairing_guests_is_refused_if_none_is_broken(snapshot) -> None:
    session = started()
    session.seek_to_simulated_end()
    assert session.find_intervention_error(do.RepairGuest()) == snapshot


@pytest.mark.slow
async def test_pvecm_expected_does_not_blame_a_qdevice_that_the_cluster_lacks() -> None:
    session = started()
    session.intervene(do.CutLinks(nodes=(1,)))
    session.advance(9 * SECOND)
    async with drive(TotemvizApp(session)) as user:
        await user.press("x")
        await user.submit("pvecm")
        await user.submit("2")
        assert [(each.node, each.votes) for each in list_applied(session)[1:]] == [(1, 2)]


@pytest.mark.slow
async def test_error_notice_ends_with_one_period() -> None:
    async with drive(TotemvizApp(started())) as user:
        await user.press("u")
        await user.wait_until(lambda: bool(user.workspace.notice))
        assert user.workspace.notice.endswith(".")
        assert not user.workspace.notice.endswith("..")


@pytest.mark.slow
async def test_menu_refuses_an_offline_node_before_it_asks_for_a_value() -> None:
    session = started()
    session.intervene(do.CutPower(node=3))
    async with drive(TotemvizApp(session)) as user:
        await user.press("x")
        await user.submit("pause")
        assert "C is offline. Start it first, or choose another node." in user.text
        assert "Duration" not in user.text
        await user.press("left")
        assert "Start it first" not in user.text


async def test_a_comparison_shows_the_fault_of_each_branch() -> None:
    async with drive(TotemvizApp(session := started())) as user:
        session.intervene(do.CutPower(node=3))
        await user.command("undo")
        await user.press("g", *"+1s", "enter")
        session.intervene(do.CutPower(node=1))
        await user.command("branches")
        await user.press("up", "c")
        await user.wait_until(lambda: user.text.count("loses power") == 2)


async def test_escape_closes_the_list_of_all_steps() -> None:
    async with drive(TotemvizApp(started())) as user:
        await user.press("a")
        assert user.simulator.views.timeline.lists_all_steps
        await user.press("escape")
        assert user.app.screen is user.simulator
        assert not user.simulator.views.timeline.lists_all_steps


@pytest.mark.slow
async def test_ring_offers_the_rack_instead_of_a_token_visit_during_a_step_about_ha() -> None:
    async with drive(open_sandbox(), (80, 24)) as user:
        await user.press("x")
        await user.submit("isolate")
        await user.press("v")
        for _ in range(30):
            if "watchdog" in user.lines[1]:
                break
            await user.press("right")
        assert "» watchdog" in user.text
        assert "multicast" not in user.text
        assert "v rack" in user.lines[-1]
