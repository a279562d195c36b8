"""The modules of the UI have no import cycle, even through lazy imports or imports for type checking."""

from __future__ import annotations

from graphlib import TopologicalSorter

import grimp


def test_ui_has_no_import_cycle() -> None:
    graph = grimp.build_graph("totemviz", cache_dir=None)
    modules = graph.find_descendants("totemviz.tui")
    assert "totemviz.tui.app" in modules
    TopologicalSorter({name: graph.find_modules_directly_imported_by(name) & modules for name in modules}).prepare()
