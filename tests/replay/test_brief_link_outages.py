"""Tests that a brief outage of a link counts as harmless only if nothing shows a change of the membership."""

from tests.replay.test_log_claims import diagnose


def test_link_outage_is_not_harmless_if_pmxcfs_shows_a_change_of_members() -> None:
    outage = (
        "00:10 pve2 corosync[5]: [KNET  ] link: host: 1 link: 0 is down",
        "00:10 pve2 corosync[5]: [KNET  ] host: host: 1 has no active links",
        "00:12 pve2 corosync[5]: [KNET  ] rx: host: 1 link: 0 is up",
    )
    sync = "00:10 pve2 pmxcfs[6]: [status] notice: all data is up to date"
    assert "links_interrupted" in [finding.kind for finding in diagnose(*outage).events]
    assert "links_interrupted" not in [finding.kind for finding in diagnose(sync, *outage).events]
