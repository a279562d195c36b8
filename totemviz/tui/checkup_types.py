"""Recognizes the objects of a checkup without importing their classes, which would slow down the website's start.

Until the user has opened a checkup, its modules aren't loaded, so no such object can exist.
"""

import sys
from typing import TYPE_CHECKING, TypeIs

if TYPE_CHECKING:
    from totemviz.tui.checkup.controller import ReturnToCheckup
    from totemviz.tui.checkup.screen import CheckupScreen


def is_checkup_screen(screen: object) -> TypeIs[CheckupScreen]:
    """Return whether a screen is that of a checkup."""
    module = sys.modules.get("totemviz.tui.checkup.screen")
    return module is not None and isinstance(screen, module.CheckupScreen)


def is_return_to_checkup(go_back: object) -> TypeIs[ReturnToCheckup]:
    """Return whether a callback shows a checkup again."""
    module = sys.modules.get("totemviz.tui.checkup.controller")
    return module is not None and isinstance(go_back, module.ReturnToCheckup)
