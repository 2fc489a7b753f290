"""A client or till that knows of its removal hands out no address, and is not healthy."""

from worlds.members import DAY_MS

from assent._device.monitoring import health
from assent._device.renewal.companions import share_roster_store
from cluster.errors import AuthenticationError
from cluster.process.party import opened


def test_a_removed_device_shows_no_address_and_fails_the_health_check(solo):
    assert solo("receive", "--key", "known") and health([solo.datadir]).ok
    edits = solo.edits(solo.newcomer("clerk", "client"), removed=["client"])
    solo.vote(solo.propose_members("home", edits), "phone")
    solo.wait(3 * DAY_MS)
    with opened(solo.datadir) as party:
        share_roster_store(solo.roster_store("home"), party)
    assert [reason.code for reason in health([solo.datadir]).reasons] == ["device-removed"]
    for words in ("receive", "receive --key known", "receive --key new", "address", "address --index 0"):
        assert solo(*words.split(), fails=AuthenticationError.exit_code)["error"]["code"] == "device-removed"
