"""What a newcomer's device says while its pending file exists, and just after that is gone."""

from assent_migrations.layouts import as_stored
from cluster.features.pairing.process.pending import still_pending, store_pending
from cluster.features.pairing.protocol.admission.plan import Pending, Plan
from cluster.io.storage.datadir import DataDir
from cluster.protocol.members.statements import Edits, Member, Proposal, statement_id
from cluster.protocol.messages.changes.members import Statement


def test_a_device_that_has_just_become_a_member_is_not_sent_for_a_new_invitation(tmp_path):
    datadir = DataDir(tmp_path, "regtest")
    datadir.path.mkdir(mode=0o700)
    store_pending(datadir, None)
    assert "new invitation" in str(still_pending(datadir))
    datadir.pending_file.unlink()
    waiting = still_pending(datadir)
    assert waiting.code == "member-pending" and "invitation" not in str(waiting)


def test_a_newcomer_is_shown_the_id_of_a_proposal_that_was_signed_in_an_old_layout(tmp_path):
    datadir = DataDir(tmp_path, "regtest")
    datadir.path.mkdir(mode=0o700)
    proposal = Proposal(1, Edits(added=(Member("person", "approver", b"1" * 32, b"2" * 32),)))
    plan = Plan(b"roster", (), b"3" * 32, proposal, bytes(32), bytes(32))
    signed = Statement(plan.inviter, as_stored(proposal), bytes(64))
    store_pending(datadir, Pending(1, plan, signed, ("word",)))
    assert statement_id(signed) != plan.proposal_id
    assert f"change {statement_id(signed).hex()[:8]} waits" in str(still_pending(datadir))
