"""Opens a scenario that the user specifies, which can be a handwritten file, a saved run, or a share string."""

import re
import sys
from pathlib import Path
from typing import NamedTuple

from totemviz.fileio.input_streams import InputSource
from totemviz.fileio.storage_paths import get_autosave_dir
from totemviz.fileio.strict_toml import find_line_number
from totemviz.protocols.corosync.conf import CorosyncConf
from totemviz.session.document import Document
from totemviz.session.storage.share_strings import is_share_string, load_scenario_from_share_string
from totemviz.sim.scenario import Scenario, ScenarioError, iter_inapplicable_interventions
from totemviz.sim.scenario_files import load_scenario_text, read_scenario_text


class ScenarioInput(NamedTuple):
    """A valid scenario and its configuration, with the `path` and `text` of its TOML file if it has one.

    `warning` says what the options have discarded, or is "".
    """

    scenario: Scenario
    conf: CorosyncConf
    path: Path | None = None
    text: str = ""
    warning: str = ""

    @property
    def is_autosave(self) -> bool:
        return self.path is not None and self.path.absolute().parent == get_autosave_dir().absolute()

    @property
    def document(self) -> Document | None:
        """The file that saving can overwrite, or None if that would lose something, such as the user's comments."""
        is_copy = sys.platform == "emscripten"  # A browser only gets a copy of the user's file.
        if self.path is None or is_copy or self.is_autosave or not self.path.is_file():
            return None
        has_comments = re.search(r'(?m)^(?:[^"#\n]|"(?:[^"\\\n]|\\.)*+")*+#', self.text) is not None
        is_saved_session = self.scenario.is_saved_run and bool(self.scenario.saved_session.branches)
        return Document.from_text(self.path, self.text) if is_saved_session and not has_comments else None

    def refuse_inapplicable_interventions(self, scenario: Scenario, conf: CorosyncConf) -> None:
        """Raise `ScenarioError` if an intervention doesn't apply to the cluster, which options might have changed.

        Only a handwritten file is refused. A saved run must still open, even if the checks have become stricter.
        """
        if self.path is None or self.scenario.is_saved_run:
            return
        for index, reason in iter_inapplicable_interventions(scenario, conf):
            line = find_line_number(self.text, ["interventions", str(index), "action"])
            raise ScenarioError(f"{self.path}:{line}: {reason}")


def open_scenario_file(file: Path | InputSource) -> ScenarioInput:
    """Open a file that holds TOML, a share string, or a link. Raise `UserError` if it is invalid, or `OSError`."""
    source = InputSource.coerce(file)
    path = Path(source.name)
    text = read_scenario_text(source)
    if is_share_string(next(iter(text.split(maxsplit=1)), "")):  # A comment in a TOML file can contain a link too.
        return ScenarioInput(*load_scenario_from_share_string(text))
    return ScenarioInput(*load_scenario_text(text, path), path, text)
