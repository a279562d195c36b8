"""The package's description works on PyPI, and has only the addresses that the build supplies."""

import re
from email import message_from_string
from email.message import Message

from hatchling.metadata.core import ProjectMetadata
from hatchling.metadata.spec import DEFAULT_METADATA_VERSION, get_core_metadata_constructors
from hatchling.plugin.manager import PluginManager

import totemviz
from tests.paths import ROOT


def build_metadata() -> Message:
    construct = get_core_metadata_constructors()[DEFAULT_METADATA_VERSION]
    return message_from_string(construct(ProjectMetadata(str(ROOT), PluginManager())))


def test_a_release_links_to_files_that_exist_in_its_repository(monkeypatch):
    for name, value in {"SERVER_URL": "https://example.org", "REPOSITORY": "us/it", "REF_NAME": "v9"}.items():
        monkeypatch.setenv(f"GITHUB_{name}", value)
    metadata = build_metadata()
    targets = re.findall(r'(?:\]\(|src="|srcset=")([^)"]+)', metadata.get_payload())
    assert [target for target in targets if not target.startswith(("https://", "#"))] == []
    links = [*targets, *metadata.get_all("Project-URL")]
    paths = [match[1] for link in links if (match := re.search(r"example\.org/us/it/(?:blob|raw)/v9/([^#]+)", link))]
    assert len(paths) > 5 and [path for path in paths if not (ROOT / path).exists()] == []
    assert all("/raw/" in target for target in targets if target.endswith(".svg"))


def test_a_local_build_invents_no_address(monkeypatch):
    monkeypatch.delenv("GITHUB_REPOSITORY", raising=False)
    metadata = build_metadata()
    assert (metadata["Version"], metadata["Project-URL"]) == (totemviz.__version__, None)


def test_metadata_claims_only_the_platforms_that_the_readme_calls_tested():
    metadata = build_metadata()
    tested = re.search(r"tested on (\w+) with Python 3\.(\d+) (?:to|and) 3\.(\d+)", metadata.get_payload())
    system, oldest, newest = tested.groups()
    versions = [f"Programming Language :: Python :: 3.{minor}" for minor in range(int(oldest), int(newest) + 1)]
    claimed = [each for each in metadata.get_all("Classifier") if each.startswith(("Operating", "Programming"))]
    assert claimed == [f"Operating System :: POSIX :: {system}", *versions]


def test_web_extra_installs_pip_for_the_website_build():
    assert any(re.fullmatch(r"pip\W.*extra == .web.", each) for each in build_metadata().get_all("Requires-Dist"))
