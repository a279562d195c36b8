"""Without the optional compression libraries, the errors name the extra that installs them."""

from __future__ import annotations

import sys

import lz4.frame
import pytest
import zstandard

from tests.commands import run_totemviz
from totemviz.errors import UserError
from totemviz.recording.packets.knet import decompress


@pytest.mark.parametrize("library", [zstandard, lz4.frame], ids=["zstd", "lz4"])
def test_compressed_file_names_the_extra(library, tmp_path, monkeypatch) -> None:
    (tmp_path / "syslog").write_bytes(library.compress(b"text"))
    monkeypatch.setitem(sys.modules, library.__name__, None)
    result = run_totemviz("explain", tmp_path / "syslog")
    assert result.returncode == 2
    assert "totemviz[compression]" in result.stderr


@pytest.mark.parametrize(("model", "module"), [(2, "lz4.block"), (4, "lzallright"), (7, "zstandard")])
def test_compressed_packet_names_the_extra(model, module, monkeypatch) -> None:
    monkeypatch.setitem(sys.modules, module, None)
    with pytest.raises(UserError, match=r"totemviz\[compression\]"):
        decompress(b"data", model)
