"""No analysis depends on the words for a state or an action."""

import pytest
from msgspec.structs import fields, replace

from tests.sim.runs import seconds
from totemviz.api.scenario_builder import ClusterOptions, build_scenario
from totemviz.events.actions import ENGINE, describe_action, format_node_ids, load_actions
from totemviz.events.events import Intervened
from totemviz.events.state_table import load_table
from totemviz.jobs import run_job
from totemviz.model.analysis.why import Change, choose_topic, explain
from totemviz.session.runs.reruns import find_action_effects_job
from totemviz.session.simulation import Simulation
from totemviz.sim.interventions import INTERVENTION_TYPES

FAULTS = ("partition nodes=1 at=3s", "kill_permanently node=2 at=12s", "write node=3 at=13s")


def reword(row):
    """Return a row whose wordings are all the same word, without any placeholder."""
    sentences = ("text", "end_text", "past", "near_miss", "timer", "hint", "meaning")
    changes = {key: "word" for key in sentences if getattr(row, key, "")}
    changes |= {key: ("word", "word") for key in ("tile", "end_tile", "labels") if getattr(row, key, None)}
    return replace(row, **changes)


def analyze():
    session = Simulation(*build_scenario(ClusterOptions(ha=False, fault=FAULTS)))
    session.advance(seconds(22))
    history = session.history
    history.update(session.cursor_time_ns)
    topic = choose_topic(history, session.cursor.position, session.cursor_time_ns)
    last_loss = [tile for tile in history.tiles if tile.kind == "no_quorum"][-1]
    effects = run_job(find_action_effects_job(session, Change(last_loss.span)))
    return {
        "roots": [span.roots for span in history.spans],
        "tiles": [tile.spans for tile in history.tiles],
        "lines": [reason.event for reason in explain(history, session.cursor, topic)],
        "reruns": {action: effect.matters for action, effect in effects.items()},
    }


@pytest.mark.slow
def test_rewording_changes_no_root_group_or_rerun(monkeypatch):
    expected = analyze()
    assert list(expected["reruns"].values()) == [True, True]
    for table in (load_table().states, load_actions()):
        for key, row in table.items():
            monkeypatch.setitem(table, key, reword(row))
    assert analyze() == expected


def test_a_path_that_looks_like_a_node_keeps_its_name():
    text = INTERVENTION_TYPES["mkdir"](node=1, path="node 2").describe(lambda nodeids: "oak")
    assert "/etc/pve/node 2" in text
    assert text.count("oak") == 1


@pytest.mark.parametrize("arguments", [{}, {"node": None}, {"node": 1, "duration": "long"}])
def test_an_event_with_invalid_arguments_still_has_a_description(arguments):
    assert describe_action(Intervened("stall_disk", arguments=arguments)) == "stall disk"


@pytest.mark.parametrize("name", INTERVENTION_TYPES)
def test_no_valid_action_needs_the_fallback_description(name):
    samples = {"nodes": (1, "qnetd"), "fault": "full"}
    required = (field for field in fields(INTERVENTION_TYPES[name]) if field.required)
    values = {field.name: samples.get(field.name, "word" if field.type is str else 1) for field in required}
    variables = INTERVENTION_TYPES[name](**values).arguments | {"format_nodes": format_node_ids}
    row = load_actions()[name]
    for source in (row.text, row.past, *(row.tile or ())):
        assert ENGINE.render(source, variables)
