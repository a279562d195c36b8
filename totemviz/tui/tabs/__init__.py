"""The pages of the tabs, a module each: a panel that says where it stands (``page``) is found by itself."""

from __future__ import annotations

from importlib import import_module
from pkgutil import iter_modules

from totemviz.tui.widgets.base import Page, Panel


def _found() -> dict[str, tuple[Page, type[Panel]]]:
    """Name → page and panel, in the order of their keys."""
    modules = [import_module(f"{__name__}.{module.name}") for module in iter_modules(__path__)]
    classes = {value for module in modules for value in vars(module).values() if isinstance(value, type)}
    found = {panel.page: panel for panel in classes if issubclass(panel, Panel) and vars(panel).get("page")}
    return {page.name: (page, found[page]) for page in sorted(filter(None, found), key=lambda page: page.keys)}


PAGES = _found()
