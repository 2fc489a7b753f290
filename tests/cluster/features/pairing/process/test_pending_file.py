"""What a newcomer's device says while its pending file exists, and just after that is gone."""

from cluster.features.pairing.process.pending import still_pending, store_pending
from cluster.io.storage.datadir import DataDir


def test_a_device_that_has_just_become_a_member_is_not_sent_for_a_new_invitation(tmp_path):
    datadir = DataDir(tmp_path, "regtest")
    datadir.path.mkdir(mode=0o700)
    store_pending(datadir, None)
    assert "new invitation" in str(still_pending(datadir))
    datadir.pending_file.unlink()
    waiting = still_pending(datadir)
    assert waiting.code == "member-pending" and "invitation" not in str(waiting)
