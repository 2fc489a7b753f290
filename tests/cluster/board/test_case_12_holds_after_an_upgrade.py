"""An upgrade forgets no freeze, suspension or revoked grant. tests/stored has the same with real data."""

from worlds.holding import HoldingWorld
from worlds.noting import HOME

from assent_migrations.record_kinds import PolicyMissed
from cluster.protocol.messages.changes.device_notes import SignedNote
from cluster.protocol.messages.codec import encode
from cluster.protocol.records.journal import FrozenRecord, GrantRevoked
from cluster.protocol.records.log import NO_WALLET, Record
from cluster.protocol.records.members import Suspended
from cluster.protocol.records.table import note


def test_an_upgraded_node_signs_its_holds_so_that_a_later_restore_loses_none(tmp_path):
    world = HoldingWorld()
    grant_id, sheet = world.grant(), world.sheet()
    world.stop(HOME)
    at_ms, wallet_id, disk = world.now.wall_ms, world.wallet.wallet_id, world.seats[HOME].disk
    disk += [
        note(FrozenRecord(at_ms, "its owner froze it"), wallet_id),
        note(Suspended(at_ms, world.key("client"))),
        note(GrantRevoked(at_ms, grant_id), wallet_id),
    ]
    world.restart(HOME)
    world.recover(sheet, tmp_path)
    assert sorted(world.shown()) == ["freeze", "suspension"]
    assert [hold.subject for hold in world.holds("revoked-grant")] == [grant_id]


def test_an_old_alarm_about_an_outdated_policy_stays_until_one_is_set():
    world = HoldingWorld()
    world.stop(HOME)
    missed = PolicyMissed(world.now.wall_ms, SignedNote(world.key(HOME), b"", bytes(64)))
    world.seats[HOME].disk.append(Record("policy-missed", NO_WALLET, encode(missed)))
    world.restart(HOME)
    world.settle(12_000)
    assert world.shown() == ["policy", "policy-outdated"] and not world.is_paid()
    world.propose_policy(HOME, world.solo)
    assert world.shown() == [] and world.is_paid()
