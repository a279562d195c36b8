"""Settings of every format. Each file in `data` is named after the release that wrote it, so don't update it."""

import re
import tomllib
from pathlib import Path

import pytest

from tests.tui.harness import drive
from tests.tui.sessions import started
from totemviz.fileio.storage_paths import get_settings_path
from totemviz.tui.app import TotemvizApp
from totemviz.tui.commands.table import Keymap
from totemviz.tui.settings import SETTINGS_FORMAT, Settings, format_settings, load_settings, save_setting

FORMAT_1 = Path(__file__).parent / "data" / "settings-format-1"


def load(text, directory):
    (path := directory / "settings.toml").write_text(text)
    return load_settings(path, environment={})


@pytest.mark.parametrize(("release", "speed", "key"), [("1.0", 2, "l"), ("2.5", 0.5, "left")])
def test_settings_of_a_release(release, speed, key):
    settings = load_settings(FORMAT_1 / f"{release}.toml", environment={})
    assert (settings.theme, settings.speed, settings.keys["step.next"]) == ("totemviz-light", speed, key)
    assert settings.ignored == ()


def test_settings_of_version_3_keep_every_value_and_every_key():
    path = FORMAT_1 / "3.0.toml"
    settings = load_settings(path, environment={})
    assert settings == Settings(
        "totemviz-light", 0.25, animations=False, tour=False, page="https://example.org/totemviz/", keys=settings.keys
    )
    stored_keys = tomllib.loads(path.read_text(encoding="utf-8"))["keys"]
    keymap = Keymap(settings.keys)
    assert [name for name, keys in stored_keys.items() if keys and keymap[name].keys != keys] == []
    assert (keymap["step.back"].keys, keymap["lesson.hint"].keys) == ("left,h", "")


def test_new_file_states_its_format(tmp_path):
    text = format_settings(Settings(), "# ")
    assert tomllib.loads(text)["format"] == SETTINGS_FORMAT
    assert load(text, tmp_path) == Settings()


def test_newer_format_is_not_interpreted(tmp_path):
    settings = load(f"format = {SETTINGS_FORMAT + 1}\nspeed = 2", tmp_path)
    (warning,) = settings.ignored
    assert "newer version" in warning
    assert settings.speed == 1


@pytest.mark.parametrize(
    "line", ["speed = 1e30", "speed = nan", f"speed = {10**400}", "nodes = -5", 'format = "1"'], ids=range(5)
)
def test_bad_setting_leaves_the_others_valid(line, tmp_path):
    settings = load(f'{line}\ntour = false\n[keys]\nhelp = "f2"', tmp_path)
    assert (settings.speed, settings.tour, settings.keys, len(settings.ignored)) == (1, False, {"help": "f2"}, 1)


@pytest.mark.parametrize(
    ("lines", "keys"),
    [
        (['removed = "w"', 'write = "f2"'], {"write": "f2"}),
        (['removed = "w"', 'write = "space"', 'play = "f2"'], {"write": "space", "play": "f2"}),
        (['write = "space"', 'play = "Spacx"'], {"write": "space", "play": ""}),
        (['write = "space"', 'play = "Ctrl+P"'], {"write": "space", "play": ""}),
    ],
)
@pytest.mark.parametrize("order", [1, -1])
def test_bad_half_of_a_swap_leaves_the_other_half_valid(lines, keys, order, tmp_path):
    settings = load("\n".join(["[keys]", *lines[::order]]), tmp_path)
    assert (settings.keys, len(settings.ignored)) == (keys, 1)


@pytest.mark.slow
async def test_command_without_a_valid_key_gives_up_its_default_key(tmp_path):
    settings = load('[keys]\n"step.next" = "space"\nplay = "Spacx"', tmp_path)
    async with drive(TotemvizApp(session := started(), settings)) as user:
        position = session.cursor.position
        await user.press("space")
        assert session.cursor.position > position
        assert user.workspace.playback.motion.name != "PLAYING"


@pytest.mark.parametrize(
    ("line", "keys"),
    [
        ('"step.back" = "b"\nbreakpoints = ""', {"step.back": "b", "breakpoints": ""}),
        ('play = "f1"', {"play": "f1", "help": "question_mark"}),
        ('compare = "k"\n"compare.choose" = ""', {"compare.choose": "k"}),
    ],
)
def test_stored_key_outranks_the_defaults_of_this_version(line, keys, tmp_path):
    settings = load(f"[keys]\n{line}", tmp_path)
    assert (settings.keys, settings.ignored) == (keys, ())
    assert Keymap(load(format_settings(settings), tmp_path).keys) == Keymap(keys)


@pytest.mark.slow
async def test_displaced_command_is_only_in_the_palette(tmp_path):
    settings = load('[keys]\n"step.next" = "i"', tmp_path)
    async with drive(TotemvizApp(session := started(), settings), (100, 40)) as user:
        position = session.cursor.position
        await user.press("i")
        assert session.cursor.position > position and not user.simulator.shows_inspector
        assert "i inspect" not in user.lines[-1] and "^p ▸ inspect" in user.lines[-1]
        await user.press("?")
        assert "Change the zoom level" in user.text and "Inspect the packet" not in user.text
        await user.press("escape")
        await user.command("inspect")
        assert user.simulator.shows_inspector


def test_palette_keeps_its_default_key_if_its_custom_key_is_rejected(tmp_path):
    settings = load('[keys]\nfault = "ctrl+p"\npalette = "f2"\nquit = "f2"\n', tmp_path)
    assert settings.keys == {"quit": "f2"}
    assert len(settings.ignored) == 2


@pytest.fixture
def settings_path(monkeypatch):
    monkeypatch.delenv("TOTEMVIZ_THEME", raising=False)
    return get_settings_path()


@pytest.mark.parametrize(
    "text",
    [
        "# Mine\ntheme = 'dracula'  # For the projector\nspeed = 2\n",
        '# theme = "gruvbox"\nspeed = 2 # Faster\n\n[keys]\n# Theme\ntheme = "T"\n',
        '[keys]\nstep.next = "l"',
        "",
    ],
)
def test_saving_a_theme_keeps_the_other_settings_and_the_comments(text, settings_path):
    settings_path.write_text(text)
    assert not save_setting("theme", "nord")
    saved = settings_path.read_text()
    assert tomllib.loads(saved) == tomllib.loads(text) | {"theme": "nord"}
    assert re.findall("#.*", saved) == re.findall("#.*", text)


def test_saved_theme_takes_the_place_of_the_commented_default(settings_path):
    assert not save_setting("theme", "nord")
    assert load_settings() == Settings(theme="nord")
    uncommented = re.sub("(?m)^# ", "", settings_path.read_text())
    assert tomllib.loads(uncommented) == tomllib.loads(format_settings(Settings(theme="nord")))


async def choose_light_theme():
    """Choose the theme in an app, and return the app's notifications."""
    async with drive(TotemvizApp(start_screen=True)) as user:
        await user.command("theme")
        await user.press("down", "enter")
        assert user.app.theme == "totemviz-light"
        return [notification.message for notification in user.app._notifications]


@pytest.mark.slow
async def test_chosen_theme_is_remembered(settings_path):
    settings_path.write_text('theme = "nord"')
    assert await choose_light_theme() == []
    assert load_settings().theme == "totemviz-light"


async def test_environment_overrides_the_chosen_theme(monkeypatch):
    monkeypatch.setenv("TOTEMVIZ_THEME", "nord")
    (warning,) = await choose_light_theme()
    assert "TOTEMVIZ_THEME" in warning
    assert load_settings().theme == "nord"


@pytest.mark.slow
@pytest.mark.parametrize("text", ["speed = = 2", f"format = {SETTINGS_FORMAT + 1}"])
async def test_choosing_a_theme_leaves_an_unreadable_file_alone(text, settings_path):
    settings_path.write_text(text)
    (warning,) = await choose_light_theme()
    assert str(settings_path) in warning
    assert settings_path.read_text() == text
