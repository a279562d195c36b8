"""The tabs, one per module. Any `Panel` subclass in this package that sets `tab` is registered."""

from __future__ import annotations

from importlib import import_module
from pkgutil import iter_modules

from totemviz.tui.widgets.base import Panel, TabSpec


def _discover_tabs() -> dict[str, tuple[TabSpec, type[Panel]]]:
    """Map each tab name to its `TabSpec` and panel class, in the order of the tabs' keys."""
    modules = [import_module(f"{__name__}.{module.name}") for module in iter_modules(__path__)]
    classes = {value for module in modules for value in vars(module).values() if isinstance(value, type)}
    panels = {panel.tab: panel for panel in classes if issubclass(panel, Panel) and vars(panel).get("tab")}
    return {tab.name: (tab, panels[tab]) for tab in sorted(filter(None, panels), key=lambda tab: tab.keys)}


TABS = _discover_tabs()
