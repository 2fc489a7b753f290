"""When a wallet's recovery leaves open for its coins, as of the last sync."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass

from assent._client.payment_state.ledger import Ledger
from chain.source import Source
from cluster.io.walletdb.database import Utxo
from cluster.protocol.wallets.leaf_locks import Block, ChainPosition, LeafOpening, opening
from cluster.protocol.wallets.leaf_warnings import LeafWarning
from taproot import OLDER_IS_TIME
from taproot.build import DUST_SATS
from taproot.leaves import Leaf

__all__ = ["LeafOpenings", "NearCoins", "warning_of"]

NearCoins = Sequence[tuple[Utxo, LeafOpening]]


@dataclass(frozen=True, slots=True)
class LeafOpenings:
    """Answers for one wallet. `leaves` are those with a timelock.

    Without a `source`, a coin's age in time counts from when it was first seen, which can only warn too early.
    """

    ledger: Ledger
    source: Source | None
    leaves: tuple[Leaf, ...]
    position: ChainPosition

    @classmethod
    def of(cls, ledger: Ledger, source: Source | None = None) -> LeafOpenings:
        """Read how far the wallet is synced."""
        wallet, tip = ledger.book.wallet, Block(ledger.book.height, ledger.synced_s or 0)
        leaves = tuple(leaf for leaf in wallet.leaves if leaf.older or leaf.after)
        return cls(ledger, source, leaves, ChainPosition.at_tip(wallet.network, tip, ledger.now_ms() // 1000))

    def opening(self, leaf: Leaf, held: Utxo) -> LeafOpening:
        """Return when a leaf opens for a coin."""
        time_s = self._confirmed_s(held) if held.height and leaf.older & OLDER_IS_TIME else 0
        return opening(leaf, self.position, Block(held.height, time_s) if held.height else None)

    def of_coin(self, held: Utxo) -> tuple[LeafOpening, ...]:
        """Return when each leaf with a timelock opens for a coin."""
        return tuple(self.opening(leaf, held) for leaf in self.leaves)

    def near(self) -> Iterator[tuple[Leaf, NearCoins]]:
        """Yield each leaf with the coins for which it is open or opens within 30 days."""
        # `pay --all` leaves dust behind, so a stranger's dust would be a warning without a cure.
        stored = self.ledger.book.coins() if self.leaves else []
        coins = [held for held in stored if held.coin.amount_sats > 2 * DUST_SATS]
        for leaf in self.leaves:
            yield leaf, list(self._near(leaf, coins))

    def warnings(self) -> tuple[LeafWarning, ...]:
        """Return a warning for each leaf that is open for a coin, or opens within 30 days."""
        return tuple(warning_of(leaf, coins) for leaf, coins in self.near() if coins)

    def _near(self, leaf: Leaf, coins: Iterable[Utxo]) -> Iterator[tuple[Utxo, LeafOpening]]:
        for held in coins:
            opens = self.opening(leaf, held)
            if opens.is_open or self.position.is_near(opens.opens_time):
                yield held, opens

    def _confirmed_s(self, held: Utxo) -> int:
        if self.source is not None:
            return self.source.time_at(held.height)
        return int(self.ledger.book.scalar("SELECT at_s FROM tx WHERE txid = ?", held.coin.outpoint.txid))


def warning_of(leaf: Leaf, coins: NearCoins) -> LeafWarning:
    """Sum up the coins, at least one, for which a leaf is open or opens soon."""
    return LeafWarning(
        leaf.name,
        sats=sum(held.coin.amount_sats for held, _ in coins),
        open_sats=sum(held.coin.amount_sats for held, opens in coins if opens.is_open),
        opens_time=min(opens.opens_time for _, opens in coins),
        is_relative=bool(leaf.older),
    )
