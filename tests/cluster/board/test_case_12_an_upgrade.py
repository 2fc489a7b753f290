"""An upgrade activates no pending loosening, and forgets no stop. tests/stored has the same with real data."""

import pytest
from msgspec.structs import replace
from service.test_restored_client import make
from worlds.changing import HOUR_MS, OWNER_ALONE, ChangingWorld, looser

from assent.events import ignore
from assent.service.stops import StopKeeper
from assent_migrations.policy_messages import consent_in
from cluster.admin.policy.policies import changes_shown, upgraded_changes
from cluster.process.party import opened
from cluster.protocol.messages.kinds import Kind, PolicyChange, PolicyConsent
from cluster.protocol.records.changes import ChangeAnnounced, ChangeProposed, ConsentRecord
from cluster.protocol.records.client.tokens import TokenRevokedRecord
from cluster.protocol.records.log import NO_WALLET
from cluster.protocol.records.table import note
from cluster.signer.judge.profiles import Texts
from cluster.signer.node.owner_commands import Answer, NothingToAnswer

# Looser policies.


def with_old_change():
    """Return a world whose stopped nodes have the records that release 15 wrote for a change that is now ripe."""
    world = ChangingWorld()
    profiles, at_ms, text = world.node("node0").policies.profiles, world.now.wall_ms, looser(OWNER_ALONE)
    digests = profiles.digest_for(NO_WALLET), profiles.read(Texts(text)).digest
    change = PolicyChange(2, *digests, at_ms, bytes(32), text, "", OWNER_ALONE, "", at_ms, False)
    message = world.letter(world.identity("node0"), Kind.POLICY_CHANGE, change)
    records = (
        ChangeProposed(at_ms, 2, *digests, at_ms, bytes(32), text, "", True),
        ChangeAnnounced(at_ms, message),
    )
    for name, record in zip(("node0", "node1"), records, strict=True):
        world.stop(name)
        world.seats[name].disk.append(note(record))
    world.advance(48 * HOUR_MS)
    return world


def test_a_pending_policy_ends_and_its_owner_is_told_until_she_proposes_again():
    world = with_old_change()
    for name in ("node0", "node1", "node0"):
        world.restart(name)
        world.wait(25 * HOUR_MS)
    [shown] = upgraded_changes(world.node("node0"))
    assert (world.limit(), shown.state) == ("50_000sat", "upgraded")
    assert "propose it again" in shown.lines[0] and "60_000sat" in shown.lines[1]
    [heard] = changes_shown(world.node("node1"), world.now.wall_ms)
    assert (heard.id, heard.state, heard.can, heard.is_announced) == (shown.id, "upgraded", [], False)
    with pytest.raises(NothingToAnswer, match="upgraded"):
        world.answer("node0", Answer(bytes.fromhex(shown.id), True))
    world.loosen()
    assert not upgraded_changes(world.node("node0"))
    world.wait(25 * HOUR_MS)
    assert world.limit() == "60_000sat"


@pytest.mark.parametrize(
    ("author", "node", "yes", "counts"),
    [
        ("ann", "node0", True, True),
        ("ann", "node0", False, False),
        ("ann", "node1", True, False),
        ("client", "node0", True, False),
    ],
)
def test_the_audit_counts_an_old_consent_only_as_it_was_signed(author, node, yes, counts):
    world, change_id = ChangingWorld(), b"\x07" * 32
    signer, me = world.identity(author), world.identity("node0").public
    message = world.letter(
        signer, Kind.POLICY_CONSENT, PolicyConsent(world.identity(node).public, change_id, yes)
    )
    record = ConsentRecord(1, change_id, signer.public, True, message)
    assert consent_in(record, world.roster, me) == ((change_id, signer.public) if counts else None)
    assert consent_in(replace(record, letter=replace(message, signature=bytes(64))), world.roster, me) is None


# Revocations. tests/stored/test_stored_company.py has the same with real data.


def test_the_service_signs_an_old_revocation_so_that_a_later_restore_does_not_lose_it(
    tmp_path, monkeypatch, capsys
):
    pocket = make(tmp_path, monkeypatch, capsys)
    pocket.queue_and_copy()
    with opened(pocket.datadir, "client") as party:
        party.append_records(TokenRevokedRecord(pocket.world.now.wall_ms, pocket.shop.id))
    StopKeeper(ignore, pocket.datadir, pocket.world.keys["client"]).step()
    pocket.restore()
    StopKeeper(ignore, pocket.datadir, pocket.world.keys["client"]).step()
    assert pocket("token", "list")["tokens"][0]["revoked_ms"] is not None
