"""The settings file: what it may say, and the one line on what is ignored, for it never keeps anybody out."""

from __future__ import annotations

import pytest

from totemviz.tui.keymap import KEY_BINDINGS
from totemviz.tui.settings import Settings, apply_keymap, format_settings, load_settings


@pytest.fixture
def read(tmp_path):
    """The settings of a text."""

    def settings(text: str, environment: dict[str, str] | None = None) -> Settings:
        (tmp_path / "c.toml").write_text(text)
        return load_settings(tmp_path / "c.toml", environment or {})

    return settings


@pytest.mark.parametrize(
    ("text", "says"),
    [
        ("theme = 3", "theme: write a text"),
        ("colour = 1", "colour: there is no such setting; use one of theme, speed, tour, page, keys"),
        ("speed = 0", "speed: write a number >= 0.0001"),
        ("theme = 'pink'", "theme: there is no such theme; use one of "),
        ("[colours]\nring = 1", "colours: there is no such setting; use one of "),
        ("[keys]\n'stage.nxt' = 'j'", "there is no command 'stage.nxt'; totemviz settings lists them"),
        ("[keys]\n'play' = 'w'", "'w' is already the key of 'write'; give that another key too"),
        ("[keys]\n\n'play' = 'p,'", "'play' has an empty key"),
        ("[keys]\nplay = 5", "'play' has no key; write keys as 'right,l'"),
    ],
)
def test_what_means_nothing_is_ignored_and_told_in_one_line(read, text, says):
    table = "" if "[keys]" in text else "[keys]\n"
    settings = read(f"tour = false\n{text}\n{table}stage.next = 'f5'")
    (line,) = settings.ignored
    assert f"c.toml: {says}" in line
    assert "\n" not in line
    assert settings == Settings(tour=False, keys={"stage.next": "f5"}, ignored=(line,))


def test_of_what_is_no_toml_nothing_counts(read):
    (line,) = read("tour = false\ntheme =").ignored
    assert "c.toml:2: " in line and line.endswith("nothing in this file counts")


def test_keys_may_change_places(read):
    settings = read("[keys]\nplay = 'w'\nwrite = 'space'")
    by_id = {key.id: key for key in apply_keymap(settings.keys)}
    assert (by_id["play"].keys, by_id["play"].label) == ("w", "w")
    assert by_id["write"].label == "space"
    assert by_id["help"] in KEY_BINDINGS


def test_the_environment_wins_over_the_file(read, tmp_path):
    assert load_settings(tmp_path / "none.toml", {}) == Settings()
    text = 'theme = "nord"\nspeed = 2.0'
    assert read(text) == Settings(theme="nord", speed=2.0)
    assert read(text, {"TOTEMVIZ_SPEED": "0.5", "TOTEMVIZ_TOUR": "false"}) == Settings("nord", 0.5, False)
    for name, value in (("SPEED", "fast"), ("SPEED", "1e9"), ("TOUR", "maybe")):
        found = read(text, {f"TOTEMVIZ_{name}": value})
        assert found == Settings(theme="nord", speed=2.0, ignored=found.ignored)
        assert found.ignored[0].startswith(f"TOTEMVIZ_{name}: write ")


def test_what_is_written_names_everything_and_reads_the_same(read):
    for settings in (Settings(), Settings("nord", 2.0, False, "https://a", {"play": "w", "write": "space"})):
        text = format_settings(settings)
        assert format_settings(read(text)) == text
        assert all(f'"{key.id}"' in text for key in KEY_BINDINGS)
        assert read(format_settings(settings, "# ")) == Settings()
