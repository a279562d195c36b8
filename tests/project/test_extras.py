"""Without the optional compression libraries, the errors name the extra that installs them."""

import sys

import pytest

from totemviz.errors import UserError
from totemviz.recording.packets.knet import decompress


@pytest.mark.parametrize(("model", "module"), [(2, "lz4.block"), (4, "lzallright")])
def test_compressed_packet_names_the_extra(model, module, monkeypatch) -> None:
    monkeypatch.setitem(sys.modules, module, None)
    with pytest.raises(UserError, match=r"totemviz\[compression\]"):
        decompress(b"data", model)
