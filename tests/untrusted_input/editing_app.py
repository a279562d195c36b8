"""An app that changes its own cluster, for the tests that terminate it.

The arguments are a mode and the path of a file that the app creates when it is ready to be terminated. The modes are:

    autosave   Keep making changes, which the periodic autosave writes to disk.
    unsaved    Make `CHANGE_COUNT` changes with the periodic autosave disabled, so that only the shutdown can save them.
    closed     Like "unsaved", but for a terminal that is about to be closed.
    blocked    Like "unsaved", but then block the event loop on a terminal that accepts no output.
"""

import asyncio
import signal
import sys
from pathlib import Path

from totemviz.session.simulation import Simulation
from totemviz.sim.interventions import WriteFile
from totemviz.sim.scenario import Scenario, build_cluster_conf
from totemviz.tui import shutdown
from totemviz.tui.app import TotemvizApp
from totemviz.tui.settings import Settings
from totemviz.units import MS

CHANGE_COUNT = 5
NEVER_S = 3600.0


def main(mode: str, ready_file: Path) -> int:
    if mode != "autosave":
        shutdown.AUTOSAVE_INTERVAL_S = NEVER_S
    # Without a working terminal, the app exits through this timeout. Otherwise, it must not cut the cleanup short.
    shutdown.SHUTDOWN_TIMEOUT_S = 0.1 if mode in ("closed", "blocked") else NEVER_S

    scenario = Scenario(seed=3)
    session = Simulation(scenario, build_cluster_conf(scenario))
    session.warm_up()
    app = TotemvizApp(session, settings=Settings())

    def make_change() -> None:
        if signal.getsignal(signal.SIGTERM) is signal.SIG_DFL or app.workspace.autosaver is None:
            return  # The app is still starting.
        if ready_file.exists() and mode != "autosave":
            return
        session.intervene(WriteFile(node=1, content=f"change {len(session.world.applied)}\n"))
        session.advance(MS)
        app.workspace.refresh()
        if len(session.world.applied) == CHANGE_COUNT:
            ready_file.touch()
            while mode == "blocked":
                app._driver.write(" " * 4096)

    app.call_later(app.set_interval, 0.05, make_change)
    return asyncio.run(shutdown.run_with_shutdown_guard(app, app.workspace)).code


if __name__ == "__main__":
    sys.exit(main(sys.argv[1], Path(sys.argv[2])))
