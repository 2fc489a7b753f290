# tier: all
"""A device that takes a new seed phrase keeps its grants, tokens and settings, also after a crash at any step."""

from __future__ import annotations

import shutil
from contextlib import closing
from itertools import count

import pytest
from worlds.members import DAY_MS
from worlds.nodes import OPEN
from worlds.renewing import (
    PASSPHRASE,
    RenewingWorld,
    device_of,
    killed_at,
    quick_passphrase_hash,  # noqa: F401
)
from worlds.seeded import seed_of
from worlds.spends import STRANGER, payment

from assent._client.backups.copies import _marker, _shares_kind
from assent._client.members.roster_stores import known_roster_store
from assent._client.payments.authority import Authority
from assent._client.syncing.state import KnownWallet, open_wallet
from assent._client.tokens.tokens import TokenOrder, TokenStore, create_token, revoke_token
from assent._device.approving.grants import _stored_grants, list_grants
from assent._device.directory.locating import RETIRED, SUCCESSOR, find_datadir
from assent._device.renewal import renewal
from assent._device.renewal.retiring import advance
from assent.cli.commands import run
from assent.cli.member.new_words import renewal_note
from assent.events import ignore
from cluster.errors import ClusterError
from cluster.io.state_store.config import DirectoryLocation
from cluster.io.storage.archive import Archive
from cluster.io.storage.datadir import DataDir
from cluster.main.loading_node import node_of, policy_judge
from cluster.process.device_connection import now
from cluster.process.party import opened, unseal_seed
from cluster.process.settings.config import read_config
from cluster.protocol.members.nodes import Exit
from cluster.protocol.members.predecessors import earlier_keys
from cluster.protocol.messages.changes.board import StatementKind
from cluster.protocol.messages.changes.holds import HoldBody, HoldKind
from cluster.protocol.records.client.payments import Origin, PaymentKind, PaymentRecord, QueuedRecord
from cluster.protocol.records.client.tokens import Scope
from cluster.protocol.records.journal import FrozenRecord, GrantRecord
from cluster.protocol.records.members import Suspended
from cluster.protocol.records.signer.heads import QuarantineRecord
from cluster.protocol.records.signer.holds import HoldRestored
from cluster.protocol.records.table import note, read
from cluster.signer.judge.grants import GrantBody, sign_grant
from taproot import OFFER

ASKING = OPEN.replace("then: approve", "then: ask")


def give_grants(world: RenewingWorld) -> None:
    at_ms = world.now.wall_ms
    body = GrantBody(world.wallet.wallet_id, STRANGER, 900_000, at_ms + 90 * DAY_MS, 6, "", at_ms, bytes(32))
    for name in world.node_names:
        entry = GrantRecord(at_ms, *sign_grant(body, world.seats[name].identity.sign))
        world.write(name, note(entry, world.wallet.wallet_id))
        world.restart(name)
    world.settle(24_000)


@pytest.fixture(scope="module")
def world() -> RenewingWorld:
    """node0 has paid once under a grant, the client has an open request, and the new seed phrase counts."""
    world = RenewingWorld(policy=ASKING)
    give_grants(world)
    assert "node0" in world.signers(world.wallet, "node2")
    world.vote(world.propose_members("node0", world.renewal()), "node1", "node2")
    world.open = world.request(world.wallet, payment(world.wallet, script=STRANGER[:-1] + b"\x01"))
    world.settle()
    world.before = list(world.seats["node0"].disk)
    world.wait(3 * DAY_MS)
    assert world.epochs("node0", "coord") == {2}
    return world


def left_of_grants(world: RenewingWorld, datadir: DataDir) -> list[tuple[int, int]]:
    with opened(datadir) as party, closing(Archive(party.store)) as archive:
        judge = policy_judge(party.need_roster(), party.part.identity, archive)
        node_of(party, party.keys(unseal_seed(datadir, PASSPHRASE)), judge, (), None, archive)
        judge.confirm_clock(later := type(now())(now().wall_ms + DAY_MS, 0), by_peers=True)
        if entry := judge.recovery_entry(later):
            judge.apply(entry, bytes(32))
        wallet = world.node("node1").keygen.wallets[world.wallet.wallet_id]
        lefts = (judge.left_of(active.grant, wallet) for active in judge.grants.all)
        return [(left.sum_sats, left.payments) for left in lefts]


def check_changed_over(world: RenewingWorld, datadir: DataDir, left: list[tuple[int, int]]) -> None:
    assert not renewal.is_due(datadir) and not datadir.beside(SUCCESSOR).path.exists()
    new = seed_of("new0")
    for place, seed in (
        (datadir, new),
        (datadir.beside("client"), new.beside("client")),
        (datadir.beside("coordinator"), new.beside("coordinator")),
        (datadir.beside(RETIRED), seed_of("node0")),
    ):
        with opened(place) as party:
            assert party.keys(unseal_seed(place, PASSPHRASE)).identity().public == party.part.identity
            assert party.part.identity == seed.keys("regtest").identity().public
            assert party.need_roster().epoch == 2
    assert left_of_grants(world, datadir) == left and not left_of_grants(world, datadir.beside(RETIRED))


def test_the_whole_device_changes_over_with_what_is_left_of_its_grants(world, tmp_path, capsys):
    datadir = device_of(world, tmp_path)
    [(sats, payments)] = left = left_of_grants(world, datadir)
    assert 0 < sats < 450_000 and payments == 2  # its part is half
    assert advance(ignore, datadir, PASSPHRASE)
    check_changed_over(world, datadir, left)
    assert list_grants(datadir) == []  # until it has the wallet
    assert read_config(datadir).state_store == DirectoryLocation(tmp_path / "store")
    assert read_config(datadir.beside(RETIRED)).state_store.store_id == "chosen"
    assert not renewal.retirement(datadir).old_keys
    assert "assent member connect 127.0.0.1:5555/" in next(renewal.reconnection_steps(datadir))
    assert run(["member", "list", "--datadir", str(datadir.root)]) == 0
    assert "yet runs `assent member connect 127.0.0.1:5555/" in capsys.readouterr().err


def test_the_successor_knows_the_offers_whose_grants_are_over(world, tmp_path):
    datadir, offer, emptied = device_of(world, tmp_path), OFFER + bytes(32), b"w" * 32
    left, body = left_of_grants(world, datadir), GrantBody(emptied, offer, 9, 1, 9, "", 0, bytes(32))
    with opened(datadir) as party:
        entry = GrantRecord(0, *sign_grant(body, world.seats["node0"].identity.sign))
        party.append_records(entry, wallet_id=emptied)
    advance(ignore, datadir, PASSPHRASE)
    assert left_of_grants(world, datadir) == left
    with opened(datadir) as party:
        assert offer in _stored_grants(party).offers


def test_the_successor_signs_its_own_holds_and_still_lacks_a_missed_policy(world, tmp_path):
    datadir, member = device_of(world, tmp_path), world.key("node2")
    with opened(datadir) as party:
        missed = HoldRestored(0, b"h" * 32, b"w" * 32, HoldBody(HoldKind.POLICY, b"d" * 32), 0)
        party.append_records(Suspended(0, member), missed)
        party.append_records(FrozenRecord(0, "its owner froze it"), wallet_id=world.wallet.wallet_id)
    advance(ignore, datadir, PASSPHRASE)
    with opened(datadir) as party, closing(Archive(party.store)) as archive:
        judge = policy_judge(party.need_roster(), party.part.identity, archive)
        node = node_of(party, party.keys(unseal_seed(datadir, PASSPHRASE)), judge, (), None, archive)
        node.start(now(), bytes(32))
    holds = node.board.of_kind(StatementKind.HOLD, node.me)
    assert {(hold.body.kind, hold.subject) for hold in holds} == {
        ("suspension", member),
        ("freeze", world.wallet.wallet_id),
        ("policy", bytes(32)),
    }
    assert judge.restored.missed_policies(b"w" * 32) == [missed]


def test_the_successor_knows_when_a_member_may_have_lost_grants(world, tmp_path):
    datadir = device_of(world, tmp_path)
    with opened(datadir) as party:
        wallet_id = _stored_grants(party).all[0].wallet_id
        party.append_records(QuarantineRecord(0, 0, 0, 0, 0, bytes(32), None))
    advance(ignore, datadir, PASSPHRASE)
    with opened(datadir) as party:
        assert _stored_grants(party).lost_ms(wallet_id)


def test_a_node_that_was_rolled_back_passes_on_no_grant(world, tmp_path):
    datadir = device_of(world, tmp_path)
    with opened(datadir) as party:
        party.append_records(QuarantineRecord(0, 0, 0, 0, 0, bytes(32), None))
    advance(ignore, datadir, PASSPHRASE)
    check_changed_over(world, datadir, [])


def test_the_client_keeps_its_valid_tokens_and_closes_the_old_keys_requests(world, tmp_path):
    datadir = device_of(world, tmp_path)
    client, old = datadir.beside("client"), seed_of("client").keys("regtest")
    with opened(client) as party:
        kept, revoked = (
            create_token(party, old, TokenOrder(name, [Scope.PAY])) for name in ("shop", "leaked")
        )
    revoke_token(client, "leaked")
    advance(ignore, datadir, PASSPHRASE)
    tokens = TokenStore(client, seed_of("new0").beside("client").keys("regtest"))
    assert tokens.authenticate(kept.text).name == "shop"
    with pytest.raises(ClusterError):
        tokens.authenticate(revoked.text)
    with opened(client) as party:
        closed = [read(record).request_id for record in party.records if record.kind == "closed"]
    assert closed == [world.open.subject.request_id]


def test_the_clients_new_key_signs_its_open_payments(world, tmp_path):
    datadir, wallet_id = device_of(world, tmp_path), world.wallet.wallet_id
    old, new = (
        Authority(seed.keys("regtest").identity(), world.roster.cluster_id, wallet_id)
        for seed in (seed_of("client"), seed_of("new0").beside("client"))
    )
    record = PaymentRecord(
        0, bytes(16), "", PaymentKind.PAY, (), b"", "", Origin.TERMINAL, "", 0, False, b"", 0
    )
    with opened(client := datadir.beside("client")) as party:
        queued = old.sign(record, QueuedRecord(0, record.id, b"", 6, False, (), None))
        party.append_records(record, queued, wallet_id=wallet_id)
    advance(ignore, datadir, PASSPHRASE)
    with open_wallet(ignore, client, KnownWallet(world.wallet, (0, 0))) as wallet:
        assert new.has_signed(record, wallet.ledger.index.load(record.id).queued.record)
    assert list(earlier_keys(known_roster_store(client).history, new.identity.public)) == [
        old.identity.public
    ]


def test_the_device_changes_over_if_only_its_old_coordinator_has_the_link(world, tmp_path, monkeypatch):
    monkeypatch.setattr(world.seats["node0"], "disk", world.before)
    datadir = device_of(world, tmp_path)
    left = left_of_grants(world, datadir)
    assert known_roster_store(datadir).history.current.number == 1
    advance(ignore, datadir, PASSPHRASE)
    check_changed_over(world, datadir, left)


def test_a_crash_at_any_step_of_the_exchange_loses_nothing(world, tmp_path):
    first = device_of(world, tmp_path)
    left = left_of_grants(world, first)
    for step in count():
        datadir = DataDir(shutil.copytree(first.root, tmp_path / str(step)), "regtest")
        if not killed_at(step, lambda: advance(ignore, datadir, PASSPHRASE)):  # noqa: B023
            break
        datadir = find_datadir(datadir.root, None)
        with pytest.raises(ClusterError) as error:
            renewal.check_forgettable(datadir, ())
        assert error.value.code == "old-words-needed"
        advance(ignore, datadir, PASSPHRASE)
        check_changed_over(world, datadir, left)
    assert step > 10


def test_an_interrupted_deletion_of_the_old_node_can_be_repeated(world, tmp_path):
    first = device_of(world, tmp_path)
    advance(ignore, first, PASSPHRASE)
    for step in count(1):
        datadir = DataDir(shutil.copytree(first.root, tmp_path / str(step)), "regtest")
        killed_at(step, lambda: renewal.delete_retired(datadir))  # noqa: B023
        if not datadir.beside(RETIRED).path.exists():
            break
        with pytest.raises(ClusterError, match="forget-old-words"):
            renewal.check_renewable(datadir)
        renewal.check_forgettable(datadir, ())
        renewal.delete_retired(datadir)
        renewal.check_renewable(datadir)
    assert step > 3


@pytest.fixture(scope="module")
def finished() -> RenewingWorld:
    """The shares of the new seed phrase are final."""
    world = RenewingWorld()
    edits = world.renewal()
    world.vote(world.propose_members("node0", edits), "node1", "node2")
    world.wait(3 * DAY_MS)
    world.admit("new-coord", edits.added[1])
    world.admit_node("new0", OPEN)
    world.settle(24_000)
    return world


def forget(datadir: DataDir, *options: str) -> int:
    return run(["member", "forget-old-words", "--datadir", str(datadir.root), *options])


@pytest.mark.parametrize("is_copied", [False, True])
def test_the_old_words_are_kept_until_the_new_backup_is_copied(
    finished, tmp_path, monkeypatch, capsys, is_copied
):
    datadir = finished.write_device(tmp_path / "device")
    finished.write_device(datadir.beside(RETIRED).root)
    roster_store, asked = finished.roster_store("new0"), []
    monkeypatch.setattr(
        renewal,
        "known_roster_store",
        lambda at: roster_store if at.path == datadir.path else finished.roster_store("node0"),
    )
    monkeypatch.setattr(renewal, "is_due", lambda datadir: False)
    monkeypatch.setattr("click.confirm", lambda question, **more: not asked.append(capsys.readouterr().err))
    [chain] = roster_store.history.shares.values()
    if is_copied:
        _marker(datadir, finished.wallet.wallet_id.hex(), _shares_kind(chain.current.holders)).touch()

    listed = renewal_note(datadir)
    assert "forget-old-words" in listed and ("no longer needed" in listed) == is_copied
    assert forget(datadir) == (0 if is_copied else 4)
    said = capsys.readouterr().err
    for text in (listed, said):
        assert ("KEEP the old" in text and "assent backup show --wallet vault" in text) != is_copied
    assert bool(asked) == ("Now destroy the paper" in said) == is_copied
    if not is_copied:
        assert forget(datadir, "--yes", "--moved", "vault", "--json") == 4
        assert "old-words-needed" in capsys.readouterr().out
    assert datadir.beside(RETIRED).seed_file.exists() != is_copied


def test_the_old_words_are_kept_while_the_device_changes_over(world, tmp_path, capsys, monkeypatch):
    monkeypatch.setattr("cluster.process.party.UNSERVED_LOCK_TIMEOUT_S", 0)
    datadir = device_of(world, tmp_path)
    advance(ignore, datadir, PASSPHRASE)
    with datadir.lock():
        assert forget(datadir, "--yes") == 5
    said = capsys.readouterr().err
    assert "KEEP the old seed phrase" in said and "changing over" in said and "stop it" not in said
    assert datadir.beside(RETIRED).seed_file.exists()


@pytest.mark.parametrize(
    ("way", "suspended"), [(Exit.RENEWED, ()), (Exit.LOST, ("node0", "client", "coord"))]
)
def test_approving_new_words_suspends_nothing_on_that_device(way, suspended):
    world = RenewingWorld()
    world.propose_members("node1", world.renewal(way))
    assert world.watch.judges["node1"].inner.suspensions.keys == set(map(world.key, suspended))
