"""The pages name the release that we simulate, and the nightly job notices a newer one."""

import pytest

from tests.claims import upstream_releases
from tests.claims.upstream_releases import find_problem, list_changelog_versions, list_tag_versions
from tests.paths import ROOT
from totemviz.version import SIMULATED_PACKAGES, format_simulated_release

CHANGELOG = """\
pve-cluster (9.1.10) trixie; urgency=medium

  * depend on libexample (12.0.0)

 -- A Maintainer <maintainer@example.com>  Tue, 05 Jan 2027 10:00:00 +0100

pve-cluster (9.1.9) trixie; urgency=medium

  * fix a typo
"""


@pytest.mark.parametrize("page", ["README.md", "assets/docs/accuracy/index.md"])
def test_page_names_the_simulated_release(page):
    assert format_simulated_release() in " ".join((ROOT / page).read_text(encoding="utf-8").split())


def test_changelog_has_a_version_for_each_entry():
    assert list_changelog_versions(CHANGELOG) == ["9.1.10", "9.1.9"]


def test_previews_and_other_tags_are_not_releases():
    assert list_tag_versions("archive/v4.0\nv1.36\nv1.8.0pre\nv1.90\nv2.0\nv2.99.5\n") == ["1.36", "2.0"]


def test_versions_are_compared_as_numbers():
    versions = list_changelog_versions(CHANGELOG)
    assert not find_problem("pve-cluster", "9.1.10", versions)
    assert "9.1.10" in find_problem("pve-cluster", "9.1.9", versions)


def test_unreadable_changelog_does_not_pass():
    assert find_problem("pve-cluster", "9.1.10", list_changelog_versions("<html>"))


@pytest.mark.parametrize("updated", [None, *SIMULATED_PACKAGES])
def test_job_fails_for_a_new_release_of_any_package(monkeypatch, tmp_path, updated):
    def read_versions(directory, package):
        return [SIMULATED_PACKAGES[package], "100.0" if package == updated else "0.1"]

    monkeypatch.setattr(upstream_releases, "read_versions", read_versions)
    assert upstream_releases.main(tmp_path) == (1 if updated else 0)
