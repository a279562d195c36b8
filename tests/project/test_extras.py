"""Without the optional compression libraries, the errors name the extra that installs them."""

from __future__ import annotations

import sys

import pytest

from tests.commands import run_totemviz
from totemviz.errors import UserError
from totemviz.recording.packets.knet import decompress


@pytest.mark.parametrize(("module", "magic"), [("zstandard", "28b52ffd"), ("lz4.frame", "04224d18")])
def test_compressed_file_names_the_extra(module, magic, tmp_path, monkeypatch) -> None:
    (tmp_path / "syslog").write_bytes(bytes.fromhex(magic) + bytes(16))
    monkeypatch.setitem(sys.modules, module, None)
    result = run_totemviz("explain", tmp_path / "syslog")
    assert result.returncode == 2
    assert "totemviz[compression]" in result.stderr


@pytest.mark.parametrize(("model", "module"), [(2, "lz4.block"), (4, "lzallright"), (7, "zstandard")])
def test_compressed_packet_names_the_extra(model, module, monkeypatch) -> None:
    monkeypatch.setitem(sys.modules, module, None)
    with pytest.raises(UserError, match=r"totemviz\[compression\]"):
        decompress(b"data", model)
