"""The key of the command `compare` in a settings file belongs to `compare.choose`."""

import pytest

from totemviz.tui.settings import load_settings


@pytest.mark.parametrize(
    ("lines", "keys", "warning_count"),
    [
        ('compare = "k"', {"compare.choose": "k"}, 0),
        ('compare = ""', {}, 0),
        ('compare = ""\n"compare.choose" = "k"', {"compare.choose": "k"}, 0),
        ('compare = "j"\n"compare.choose" = "k"', {"compare.choose": "k"}, 1),
        ('compare.next = "k"', {"compare.next": "k"}, 0),
    ],
)
def test_the_key_is_translated_unless_the_command_has_its_own(lines, keys, warning_count, tmp_path) -> None:
    path = tmp_path / "settings.toml"
    path.write_text(f"[keys]\n{lines}")
    settings = load_settings(path, {})
    assert (settings.keys, len(settings.ignored)) == (keys, warning_count)
