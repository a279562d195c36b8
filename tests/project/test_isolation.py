"""The tests never touch the progress and the sessions of the person who runs them."""

import pytest

from totemviz.activities.progress import ProgressStore


@pytest.fixture(scope="module")
def path_in_shared_fixture():
    return ProgressStore().get_path("token")


def test_progress_is_stored_in_a_temporary_directory(path_in_shared_fixture, tmp_path_factory):
    for path in path_in_shared_fixture, ProgressStore().get_path("token"):
        assert path.is_relative_to(tmp_path_factory.getbasetemp())
