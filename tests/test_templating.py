"""All templates compile and name real values, and untrusted text is never evaluated as a template."""

import re
import subprocess
import sys
import tomllib

import pytest
from jinja2 import UndefinedError

from tests.explain.reading import open_logs
from tests.paths import ROOT
from totemviz.activities.lessons.placeholders import fill_placeholders
from totemviz.events import actions
from totemviz.events.events import BODY_BY_KIND, Event, ProcessKilled
from totemviz.explain.report import build_explain_report
from totemviz.lint import warning as lint_warning
from totemviz.model.narration import templates as narration_templates
from totemviz.model.narration.event_text import describe_event
from totemviz.model.state.cluster import ClusterState
from totemviz.sim.interventions import INTERVENTION_TYPES, WriteFile
from totemviz.templating import TemplateEngine

PACKAGE = ROOT / "totemviz"
ATTACKS = ["{{ 7 * 7 }}", "{{ cluster.__class__ }}", "{% include 'x' %}", "{node.__class__}", "{#", r"\g<0>"]


def read_toml(name: str) -> dict:
    return tomllib.loads((PACKAGE / name).read_text(encoding="utf-8"))


@pytest.mark.slow
def test_narration_templates_compile_and_use_only_attributes_of_their_subject():
    templates = [
        *(
            (BODY_BY_KIND[kind], table["template"])
            for kind, table in read_toml("model/narration/event_text.toml").items()
            if "template" in table
        ),
        *(
            (INTERVENTION_TYPES[action], source)
            for action, table in read_toml("events/actions.toml").items()
            for source in (table["text"], table["past"], *table.get("tile", ()))
        ),
    ]
    for subject, source in templates:
        engine = narration_templates.ENGINE if subject in BODY_BY_KIND.values() else actions.ENGINE
        variables = engine.find_variables(source) - {"cluster", "node"}
        if subject in BODY_BY_KIND.values():
            variables -= {"packet", "is_current", "is_inferred", "is_duplicate"}  # `describe_event` supplies them.
        assert variables <= set(dir(subject)), subject
        assert_filters_exist(engine, source)


def assert_filters_exist(engine: TemplateEngine, source: str) -> None:
    """Jinja2 itself reports an unknown filter in a conditional branch only when that branch is rendered."""
    filters = engine.compile(source).template.environment.filters
    assert set(re.findall(r"[\w)\]]\|(\w+)", " ".join(re.findall(r"\{[{%].*?[%}]\}", source)))) <= filters.keys()


def test_advice_templates_compile():
    for topic in read_toml("lint/rules.toml").values():
        for table in (topic, *topic.values()):
            if isinstance(table, dict) and "template" in table:
                variables = lint_warning.ENGINE.find_variables(table["template"])
                assert "{" not in lint_warning.ENGINE.render(table["template"], dict.fromkeys(variables, "value"))


def test_an_undefined_variable_is_an_error():
    with pytest.raises(UndefinedError):
        TemplateEngine().render("{{ missing }}")


def test_line_breaks_are_joined_in_the_source_but_not_in_values():
    assert TemplateEngine().render("\none\n  two {{ text }}\n", {"text": "a\n  b "}) == "one two a\n  b "


@pytest.mark.slow
def test_jinja2_is_imported_only_when_a_template_is_rendered():
    code = "import sys, totemviz.sim.world, totemviz.explain.report; sys.exit('jinja2' in sys.modules)"
    subprocess.run([sys.executable, "-c", code], check=True)


@pytest.mark.parametrize("attack", ATTACKS)
def test_text_from_a_scenario_is_not_evaluated(attack):
    assert WriteFile(node=1, path=attack).describe() == f"write /etc/pve/{attack} on node 1"
    assert describe_event(make_event(attack), ClusterState()) == f"{attack} on node 1 stops abruptly"


@pytest.mark.parametrize("attack", ATTACKS)
def test_text_from_a_log_is_not_evaluated(attack):
    log = f"Sep 09 03:00:00 {attack} watchdog-mux[9]: client watchdog expired - disable watchdog updates"
    assert attack in build_explain_report(open_logs(log)).headline


@pytest.mark.parametrize("attack", ATTACKS)
def test_text_from_a_lesson_is_not_evaluated(attack):
    assert fill_placeholders(attack, {}, {}) == attack


@pytest.mark.parametrize("field", ["__class__", "__init__", "__struct_fields__", "process.__class__"])
def test_a_lesson_can_read_only_the_fields_of_an_event(field):
    events = {"crash": make_event("corosync")}
    assert fill_placeholders("{value:crash.process}", events, {}) == "corosync"
    assert fill_placeholders(f"{{value:crash.{field}}}", events, {}) == "…"


def make_event(process: str) -> Event:
    return Event(id=0, time_ns=0, node=1, cause=-1, body=ProcessKilled(process))
