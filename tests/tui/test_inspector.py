"""How the user opens the inspector, and when it is open by default."""

import pytest

from tests.tui.harness import drive
from tests.tui.sessions import started
from tests.views.cluster.situations import at, simulate
from totemviz.model.narration.packet_fields import FIELDS
from totemviz.sim import interventions as do
from totemviz.tui.app import TotemvizApp
from totemviz.views.names import Page

FIELD = "token_seq"


@pytest.mark.slow
@pytest.mark.parametrize("size", [(45, 24), (120, 40), (200, 60)])
async def test_the_key_toggles_it_and_the_arrow_keys_keep_working(size) -> None:
    async with drive(TotemvizApp(started()), size) as user:
        await user.press("right")
        assert FIELD not in user.text
        await user.press("i")
        position = user.workspace.session.cursor.position
        await user.press("right")
        assert user.workspace.session.cursor.position > position
        assert FIELD in user.text


async def test_it_is_closed_by_default_on_the_rack_and_opens_from_any_view() -> None:
    async with drive(TotemvizApp(started()), (120, 40)) as user:
        await user.press("w")
        assert not user.simulator.shows_inspector and "i inspect" in user.lines[-1]
        await user.press("3", "i")
        assert user.simulator.page is Page.CLUSTER and user.simulator.shows_inspector
        assert "page cache" in user.text


@pytest.mark.slow
async def test_a_lesson_keeps_the_stage_panel() -> None:
    async with drive(TotemvizApp(started()), (120, 40)) as user:
        await user.press("i")
        await user.app.run_action("open_activity('lesson', 'four-stages')")
        await user.settle()
        assert "retransmit check" in user.text and FIELD not in user.text


@pytest.mark.slow
async def test_the_menu_of_the_token_shows_no_value_from_the_future() -> None:
    async with drive(TotemvizApp(started()), (80, 24)) as user:
        await user.press("m", "right")
        seq = user.workspace.state.visit.received.seq
        await user.press("d")
        await user.click_text("Show its fields")
        assert user.app.screen is user.simulator
        (row,) = (line for line in user.lines if "   seq " in line)
        assert row.split()[-2:] == ["seq", str(seq)]


@pytest.mark.slow
async def test_a_menu_leaves_the_fields_visible() -> None:
    async with drive(TotemvizApp(started()), (120, 40)) as user:
        await user.press("i", "m", "right", "right", "right")
        names = [user.find(f" {name} ") for name in ("rtr", "aru_addr", "fcc", "backlog", FIELD, "payload")]
        await user.press("d")
        for number in "123":
            await user.press(number)
            menu = user.app.screen.query_one(".box").region
            assert not any(menu.contains(x + 1, y) for x, y in names)


@pytest.mark.slow
async def test_the_help_finds_a_field() -> None:
    async with drive(TotemvizApp(started()), (120, 40)) as user:
        await user.press("?")
        await user.type("high_delivered")
        assert FIELDS["memb"]["high_delivered"].definition[:40] in user.text


@pytest.mark.slow
async def test_a_suggested_comparison_does_not_displace_it_in_the_footer() -> None:
    session = simulate(5.1, do.InjectDiskFault(at=at(5), node=3, fault="stuck"))
    async with drive(TotemvizApp(session), (80, 24)) as user:
        assert user.workspace.suggested_model
        for width in 80, 54, 48, 45:
            await user.resize(width, 24)
            assert "i inspect" in user.lines[-1]


@pytest.mark.slow
async def test_escape_closes_it_if_the_user_has_opened_it() -> None:
    async with drive(TotemvizApp(started()), (80, 24)) as user:
        await user.press("m", "right", "i")
        assert "i hide" in user.lines[-1]
        await user.press("escape")
        assert user.app.screen is user.simulator and not user.simulator.shows_inspector
