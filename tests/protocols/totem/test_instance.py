"""The state of a Totem node is explained where it is defined."""

import inspect
import re

from totemviz.protocols.totem.instance import TotemInstance


def test_every_field_has_a_docstring():
    source = inspect.getsource(TotemInstance)
    fields = set(re.findall(r"self\.(\w+)(?::[^=\n]+)? = ", source))
    explained = set(re.findall(r'self\.(\w+).*\n +"""', source))
    assert "install_seq" in fields
    assert fields == explained
