"""Reports upstream releases that we haven't reviewed: `python -m tests.claims.upstream_releases DIRECTORY`.

The directory has a clone of each upstream repository. The nightly job `releases` creates it.
"""

import re
import subprocess
import sys
from pathlib import Path

from totemviz.version import SIMULATED_PACKAGES

TAGGED_REPOSITORIES = {"corosync": "corosync", "knet": "kronosnet"}
"""The repository of each package that has no changelog file, so that only its tags list its releases."""

FIRST_PREVIEW_MINOR = 90
"""Those projects tag a preview of the next major version with a high minor number, such as v1.90 or v2.99.0."""


def parse_version(text):
    return tuple(map(int, re.findall(r"\d+", text)))


def list_changelog_versions(changelog):
    """Return the version of each entry in a Debian changelog."""
    return re.findall(r"(?m)^\S+ \((\d[^)]*)\)", changelog)


def list_tag_versions(tags):
    """Return the releases in the output of `git tag`."""
    versions = re.findall(r"(?m)^v(\d+(?:\.\d+)+)$", tags)
    return [version for version in versions if parse_version(version)[1] < FIRST_PREVIEW_MINOR]


def read_versions(directory, package):
    def run_git(*arguments):
        repository = directory / TAGGED_REPOSITORIES.get(package, package)
        command = ["git", "-C", repository, *arguments]
        return subprocess.run(command, stdout=subprocess.PIPE, encoding="utf-8", check=True).stdout

    if package in TAGGED_REPOSITORIES:
        return list_tag_versions(run_git("tag"))
    return list_changelog_versions(run_git("show", "HEAD:debian/changelog"))


def find_problem(package, reviewed, versions):
    """Return a sentence if `versions` has a release after `reviewed`, or lacks that one. Otherwise, return ""."""
    if reviewed not in versions:
        return f"Upstream doesn't list {package} {reviewed}. Check totemviz/version.py and the repository."
    newer = sorted((each for each in versions if parse_version(each) > parse_version(reviewed)), key=parse_version)
    return f"Review the changes in {package} {', '.join(newer)}. We simulate {reviewed}." if newer else ""


def main(directory):
    """Print a line for each package, and return the exit code."""
    exit_code = 0
    for package, reviewed in SIMULATED_PACKAGES.items():
        problem = find_problem(package, reviewed, read_versions(directory, package))
        print(problem or f"{package} {reviewed} is the latest release.")
        if problem:
            exit_code = 1
    return exit_code


if __name__ == "__main__":
    sys.exit(main(Path(sys.argv[1])))
