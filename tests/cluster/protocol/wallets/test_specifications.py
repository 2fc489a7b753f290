"""After an upgrade to newer specifications, existing wallets keep working and new wallets use the new versions."""

from __future__ import annotations

import pytest
from msgspec.structs import replace
from worlds.spends import payment
from worlds.world import World

from cluster.protocol.messages.codec import BadMessage, encode
from cluster.protocol.roster.roster import digest
from cluster.protocol.wallets import scheme_table
from cluster.protocol.wallets.backup import backup_of, read_backup
from cluster.protocol.wallets.backup_paper import qr_parts
from cluster.protocol.wallets.frost import FROST, Frost
from cluster.protocol.wallets.musig2 import MUSIG2, Musig2
from cluster.protocol.wallets.scheme_table import SCHEMES
from cluster.protocol.wallets.wallet import Wallet

NEXT = "NEXT/1.0.0"


@pytest.fixture(params=["frost", "musig2"])
def world(request: pytest.FixtureRequest) -> World:
    """A cluster that makes wallets of one scheme."""
    made = World()
    made.scheme = request.param
    return made


def upgrade(monkeypatch: pytest.MonkeyPatch) -> None:
    """Simulate a change of the specifications, with new version strings and a new entry for each."""
    monkeypatch.setattr(Frost, "spec", NEXT)
    monkeypatch.setattr(Musig2, "spec", NEXT)
    monkeypatch.setattr(scheme_table, "SCHEMES", (f"frost {NEXT}", f"musig2 {NEXT}"))
    monkeypatch.setitem(scheme_table._IMPLEMENTATIONS, f"frost {NEXT}", FROST)
    monkeypatch.setitem(scheme_table._IMPLEMENTATIONS, f"musig2 {NEXT}", MUSIG2)


def signs(world: World, wallet: Wallet) -> bool:
    """Return True if a payment is signed."""
    view = world.request(wallet, payment(wallet))
    return world.run(lambda: view.final is not None)


def test_wallets_outlive_the_specification_that_made_them(
    world: World, monkeypatch: pytest.MonkeyPatch
) -> None:
    wallet = world.make_wallet()
    printed = "\n".join(qr_parts(backup_of(encode(world.roster), wallet, encode(wallet.charter), ())))
    upgrade(monkeypatch)
    assert read_backup(printed.encode())[1].public.descriptor() == wallet.public.descriptor()
    for name in ("coord", *world.node_names):
        world.restart(name)
    assert signs(world, wallet)


def test_new_wallets_are_made_by_the_new_specification_only(
    world: World, monkeypatch: pytest.MonkeyPatch
) -> None:
    upgrade(monkeypatch)
    old = world.charter()
    view = world.propose(old)
    assert world.run(lambda: view.state == "rejected")
    for name in world.node_names:
        with pytest.raises(BadMessage, match=f"this program uses frost {NEXT}"):
            world.node(name).keygen._plans.consider(encode(old), world.now.wall_ms)
    new = replace(old, spec=NEXT)
    monkeypatch.setattr(world, "charter", lambda index, name: new)
    assert signs(world, world.make_wallet())
    assert world.node("node0").plan(digest(encode(new))) is not None


def test_what_makes_wallets_today_is_known_tomorrow() -> None:
    assert set(SCHEMES) <= set(scheme_table._IMPLEMENTATIONS)


def test_a_wallet_of_an_unknown_specification_is_named() -> None:
    charter = replace(World().charter(), spec="BIP445/9")
    with pytest.raises(ValueError, match="frost BIP445/9 is unknown; this program supports frost BIP445"):
        scheme_table.scheme_of(charter)
