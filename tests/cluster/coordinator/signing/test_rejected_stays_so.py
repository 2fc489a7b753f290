"""A request reported as rejected must never be signed later, because the user may have paid another way."""

from __future__ import annotations

from worlds.spends import STRANGER
from worlds.world import World

from cluster.devices.client_views import ENDED
from cluster.protocol.wallets.wallet import Wallet
from curve import tagged_hash
from taproot import Coin, OutPoint, Payment, WalletPath, build_psbt


def paid(wallet: Wallet, label: str, change: int) -> bytes:
    coin = Coin(OutPoint(tagged_hash("test/coin", label.encode()), 0), 100_000, WalletPath(0, 0))
    return build_psbt(
        wallet.public,
        coins=[coin],
        payments=[Payment(STRANGER, 40_000)],
        fee_sats=500,
        change=WalletPath(1, change),
    )


def test_what_its_client_was_told_is_not_taken_is_not_signed() -> None:
    """The spare coordinator does not know which addresses were used through the other, and learns that when it
    starts.
    """
    world = World(coordinators=("coord", "spare"))
    wallet = world.make_wallet()
    world.run(ms=15_000)  # the spare has the wallet too
    first = world.request(wallet, paid(wallet, "first", 900))
    assert world.run(lambda: first.final is not None)
    world.stop("coord")
    world.run(ms=10_000)  # the client connects to the spare
    wallet = wallet.with_used(*first.subject.next_indexes)  # as its records say
    view = world.request(wallet, paid(wallet, "second", 1500))
    world.run(lambda: view.state in ENDED, ms=60_000)
    was_told = view.state, view.codes
    world.stop("client")  # `assent sign` has ended
    world.restart("spare")
    world.run(ms=60_000)
    is_signed = any(record.kind == "final" for record in world.seats["spare"].disk)
    assert not (is_signed and was_told[0] in ENDED), f"signed, and its client was told {was_told}"
