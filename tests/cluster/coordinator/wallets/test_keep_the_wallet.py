"""Recovery after every disk is lost, from the seed phrases and the backup printed during key generation."""

from __future__ import annotations

import pytest
from worlds.air_gapped import SafeWorld
from worlds.evil import admit
from worlds.losing import lose
from worlds.spends import STRANGER, payment
from worlds.wire import Envelope
from worlds.world import World

from cluster.devices.client_views import SigningView
from cluster.protocol.messages.codec import MessageSigner, encode
from cluster.protocol.messages.kinds import HeldList, HeldWallet, HeldWalletId, Kind
from cluster.protocol.records.journal import (
    CopyConfirmed,
    RosterRecord,
    UsedRecord,
    WalletComplete,
    WalletRecord,
)
from cluster.protocol.records.signer.clocks import RecoveredRecord
from cluster.protocol.records.table import note
from cluster.protocol.wallets.wallet import Wallet, known_keys


def rebuild(world: World, name: str, wallet: Wallet, acks: tuple[bytes, ...]) -> None:
    """Write the records that `assent recover --backup` writes."""
    seat, at_ms, wallet_id = world.seats[name], world.now.wall_ms, wallet.wallet_id
    vault = seat.vault
    assert vault is not None
    again = vault.recover(wallet.charter, wallet.recovery_data, known_keys({}))
    records = [
        note(RosterRecord(at_ms, encode(world.roster))),
        note(RecoveredRecord(at_ms, confirmed=False)),
        note(
            WalletRecord(
                at_ms, encode(wallet.charter), vault.seal(wallet_id, wallet.recovery_data, world.entropy())
            ),
            wallet_id,
        ),
        note(CopyConfirmed(at_ms, vault.acknowledge(again, world.entropy())), wallet_id),
    ]
    records += [note(WalletComplete(at_ms, acks), wallet_id)] if acks else []
    records += [note(UsedRecord(at_ms, 0, 0), wallet_id)]
    world.stop(name)
    seat.disk = records
    world.restart(name)


def brings(world: World, name: str, *wallets: Wallet) -> None:
    """Have a node announce these wallets and supply them on request, without proof."""
    message_signer = MessageSigner(world.seats[name].identity, world.roster.cluster_id, b"evil" * 4)
    admit(world.coordinator, message_signer.public)
    for wallet in wallets:
        lists = HeldList((HeldWalletId(wallet.wallet_id, 0, 0),), ())
        held = HeldWallet(encode(wallet.charter), wallet.recovery_data, (), ())
        for kind, body in ((Kind.HELD_LIST, lists), (Kind.HELD_WALLET, held)):
            signed = message_signer.send(
                kind,
                world.seats["coord"].identity.public,
                body,
                wallet_id=wallet.wallet_id,
                expires_at_ms=world.now.wall_ms + 1_000,
            )
            world.deliver(Envelope(name, "coord", signed.letter, signed.signature))


def story(with_acks: bool, nodes: tuple[str, ...]) -> tuple[World, SigningView]:
    world = World()
    wallet = world.make_wallet()
    world.run(ms=2_000)
    plan = next(iter(world.node("node0").keygen.plans.values()))
    for name in world.node_names:
        world.stop(name)
    world.run(ms=100)  # no heartbeat of theirs may reach the new coordinator
    for name in nodes:
        rebuild(world, name, wallet, plan.acks if with_acks else ())
    lose(world)
    world.run(ms=40_000)
    view = world.request(wallet, payment(wallet, script=STRANGER))
    world.run(lambda: view.final is not None, ms=120_000)
    return world, view


def test_with_the_acknowledgements_it_signs_as_before() -> None:
    _, view = story(True, ("node0", "node1"))
    assert view.final is not None


def test_with_the_print_of_the_ceremony_two_of_three_sign_as_before() -> None:
    world, view = story(False, ("node0", "node1"))
    assert view.final is not None, (view.state, view.codes, set(world.coordinator.keygen.wallets))


def test_with_the_print_of_the_ceremony_even_all_three_sign_as_before() -> None:
    world, view = story(False, ("node0", "node1", "node2"))
    assert view.final is not None, (view.state, view.codes, set(world.coordinator.keygen.wallets))


def test_where_all_must_sign_the_rebuilt_wallet_shows_its_addresses() -> None:
    """The party that keeps it has every acknowledgement at once, so nobody is left to ask."""
    world = World(3, 3)
    wallet = world.make_wallet()
    for name in world.node_names:
        rebuild(world, name, wallet, ())
    lose(world)
    assert world.run(
        lambda: all(
            world.node(name).keygen.wallets[wallet.wallet_id].may_receive for name in world.node_names
        )
    )


def test_one_node_cannot_flood_the_true_wallet_out(monkeypatch: pytest.MonkeyPatch) -> None:
    """It supplies one false wallet after another, between the replies of two honest nodes."""
    monkeypatch.setattr("cluster.coordinator.wallets.held_wallets.MAX_UNPROVEN", 2)
    world = World()
    wallet = world.make_wallet()
    for name in ("node1", "node2"):
        rebuild(world, name, wallet, ())
        world.stop(name)
    world.stop("node0")
    lose(world)
    world.restart("node1")
    world.run(ms=8_000)
    doubted = world.coordinator._rebuilding._wallets._unproven
    assert len(doubted) == 1, "the true one waits for another node"
    false = [World(seed=seed).make_wallet(index, str(seed)) for index, seed in enumerate(range(2, 5))]
    brings(world, "node0", *false)
    assert len(doubted) == 3
    world.restart("node2")
    assert world.run(lambda: wallet.wallet_id in world.coordinator.keygen.wallets)


def test_other_recovery_data_handed_in_first_does_not_stand_in_the_way_of_the_true() -> None:
    """Every member signed both, as in a restarted key generation, or one member signed its own part twice."""
    world = World()
    wallet, other = world.make_wallet(), World(seed=2).make_wallet()
    assert wallet.charter == other.charter
    assert wallet.recovery_data != other.recovery_data
    for name in world.node_names:
        world.stop(name)
    for name in ("node1", "node2"):
        rebuild(world, name, wallet, ())
        world.stop(name)
    lose(world)
    brings(world, "node0", other)
    for name in ("node1", "node2"):
        world.restart(name)
    world.run(ms=40_000)
    assert world.coordinator.keygen.wallets[wallet.wallet_id].recovery_data == wallet.recovery_data


def can_receive(world: World, wallet: Wallet, *names: str) -> bool:
    return all(world.node(name).keygen.wallets[wallet.wallet_id].may_receive for name in names)


@pytest.mark.parametrize(
    ("n", "recovered", "intact"),
    [(3, 1, 1), (4, 2, 1), (3, 3, 0)],
    ids=["the first device", "a threshold before the intact node", "every disk"],
)
def test_nodes_from_a_backup_without_acknowledgements_come_to_receive(
    n: int, recovered: int, intact: int
) -> None:
    """The coordinator is lost too. The last node to return comes late, and any others never do."""
    world = World(2, n)
    wallet = world.make_wallet()
    world.run(ms=2_000)
    *early, late = world.node_names[: recovered + intact]
    for name in world.node_names[:recovered]:
        rebuild(world, name, wallet, ())
    for name in world.node_names[len(early) :]:
        world.stop(name)
    lose(world)
    world.run(ms=20_000)
    assert not any(can_receive(world, wallet, name) for name in early)
    world.restart(late)
    assert world.run(lambda: can_receive(world, wallet, *early, late), ms=60_000)
    assert wallet.acknowledged(world.coordinator.keygen.kept.shown(wallet.wallet_id).acks)


def test_after_every_disk_is_lost_an_air_gapped_signer_acknowledges_again_by_bundles() -> None:
    world = SafeWorld().with_wallet()
    wallet, [signer] = world.wallet, world.offline
    for name in world.node_names:
        rebuild(world, name, wallet, ())
    world.stop(signer)
    world.keepers[signer].accepts = True
    lose(world)
    world.run(ms=20_000)
    assert not can_receive(world, wallet, "node0")
    world.round_trip()
    assert world.run(lambda: can_receive(world, wallet, *world.online))
    world.round_trip()
    assert world.keepers[signer].visit.node.keygen.wallets[wallet.wallet_id].may_receive
