"""The menu that switches a rule of the protocols off or on in a simulation.

A rule is a safety mechanism, such as quorum or recovery. Turning a rule off shows why it is needed.
"""

from msgspec.structs import replace

from totemviz.model.narration.formatting import RULE_NAMES
from totemviz.session.simulation import Simulation
from totemviz.tui.widgets.dialogs import MenuChoice, MenuDialog, MenuItem
from totemviz.tui.workspace.state import Workspace


def choose_rule(workspace: Workspace) -> None:
    """Open a menu of the rules. Choosing one switches it, and runs the same interventions again up to the cursor."""
    session = workspace.simulation
    rules = session.scenario.rules

    def rerun(choice: MenuChoice[str]) -> None:
        was_off = choice.value in rules.missing
        new_rules = replace(rules, **{choice.value: was_off})  # Each rule is a field that is True if the rule is on.
        scenario = replace(session.to_scenario().without_positions(), rules=new_rules)
        conf = replace(session.conf, totem=replace(session.conf.totem, rules=new_rules))
        simulation = Simulation(scenario, conf)
        job = simulation.advance_job(session.cursor_time_ns)
        workspace.run_job(job, lambda _: workspace.open(simulation, boot=False))

    items = [
        MenuItem(rule, name.removeprefix("the ").capitalize(), "off" if rule in rules.missing else "on")
        for rule, name in RULE_NAMES.items()
    ]
    workspace.playback.pause()
    workspace.show_dialog(MenuDialog("Rules of the protocols", items, {"enter": "switch"}), rerun)
