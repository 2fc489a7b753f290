"""Works out a submarine swap's coins and state from the transactions that the wallet database has for it."""

from __future__ import annotations

from dataclasses import dataclass
from enum import StrEnum

from chain.source import ChainTx
from cluster.io.walletdb.database import WalletDb
from taproot import OutPoint, Swap

_LATE_BLOCKS = 4_032
"""For how many blocks after its timeout an unfunded offer is still followed."""

_REFUND_DEPTH = 6
"""The confirmations after which a refund is assumed to stay in the chain."""


@dataclass(frozen=True, slots=True)
class StoredSwap:
    """A submarine swap in the wallet database. `sats` is its on-chain amount.

    `provider` is empty for a restored swap. `offered_at` is the block height of the offer, or 0 if the swap was
    restored from anything but this client's own payment.
    """

    script: bytes
    swap: Swap
    sats: int
    provider: str
    offered_at: int
    preimage: bytes

    @property
    def id(self) -> str:
        """The swap's id as shown to users: in hex, the first 8 bytes of the Taproot key of the output that funds it."""
        return self.script[2:10].hex()


class SwapHistory:
    """Reads what the chain has shown of a wallet's swaps. `Swaps` stores it."""

    def __init__(self, book: WalletDb) -> None:
        self._database = book

    def has_ended(self, offered: StoredSwap) -> bool:
        """Return True if a swap has no coins left, and is paid, refunded for good, or long past its timeout."""
        state = self.state(offered)
        if state is SwapState.OFFERED:
            return self.read_to(offered) > offered.swap.timeout + _LATE_BLOCKS
        if state is SwapState.REFUNDED:
            height = self.refunded_at(offered)
            return height is not None and self._database.height - height + 1 >= _REFUND_DEPTH
        return state is SwapState.PAID and not self.locked(offered)

    def spent(self, offered: StoredSwap) -> set[OutPoint]:
        """Return the outpoints spent by the confirmed transactions that fund, claim or refund the swap."""
        return {point for seen in self._transactions(offered) for point in seen.spends}

    def locked(self, offered: StoredSwap) -> dict[OutPoint, int]:
        """Return the swap's confirmed, unspent lockup outputs with their amounts."""
        spent = self.spent(offered)
        return {point: sats for point, sats in self.lockups(offered).items() if point not in spent}

    def refundable(self, offered: StoredSwap) -> dict[OutPoint, int]:
        """Return the coins that a refund takes: the unspent lockups, or else whatever others paid to the address."""
        spent = self.spent(offered)
        return self.locked(offered) or {
            point: sats for point, sats in self.coins(offered).items() if point not in spent
        }

    def state(self, offered: StoredSwap) -> SwapState:
        """Return the swap's state. It is PAID only once the preimage is known, even if the provider took the coins."""
        if offered.preimage:
            return SwapState.PAID
        if self.locked(offered) or self.claims_without_receipt(offered):
            return SwapState.LOCKED
        return SwapState.REFUNDED if self.lockups(offered) else SwapState.OFFERED

    def claims_without_receipt(self, offered: StoredSwap) -> list[bytes]:
        """Return the txids of transactions in which the provider took the swap's coins but no preimage was
        seen.

        The provider cannot take the coins without putting the preimage in the witness. So any result means that
        the chain backend altered that witness, which it can do without changing the txid.
        """
        if offered.preimage:
            return []
        return [seen.txid for seen in self._spends(offered) if not self._is_refund(offered, seen)]

    def refunded_at(self, offered: StoredSwap) -> int | None:
        """Return the height of the swap's last refund, or None unless it is refunded in the current chain."""
        if self.state(offered) is not SwapState.REFUNDED:
            return None
        query, lockups = "SELECT max(height) FROM tx WHERE txid = ?", self.lockups(offered).keys()
        refunds = (seen for seen in self._spends(offered) if not lockups.isdisjoint(seen.spends))
        heights = [self._database.rows(query, seen.txid)[0][0] for seen in refunds]
        return None if None in heights else int(max(heights))

    def _spends(self, offered: StoredSwap) -> list[ChainTx]:
        coins = self.coins(offered).keys()
        return [seen for seen in self._transactions(offered) if not coins.isdisjoint(seen.spends)]

    def _is_refund(self, offered: StoredSwap, seen: ChainTx) -> bool:
        """Return True if `seen`, which spends the swap's coins, is a refund rather than the provider's claim.

        A refund pays only this wallet, and returns over half or is our own PSBT. The witness is ignored as
        forgeable.
        """
        if len(self._database.own_outputs(seen.txid)) != len(seen.pays):
            return False
        lockups = self.lockups(offered)
        taken_sats = sum(lockups.get(point, 0) for point in seen.spends)
        if 2 * sum(sats for _, sats in seen.pays) > taken_sats:
            return True
        # Our own refund may have paid most of a small swap as its fee.
        return bool(self._database.rows("SELECT 1 FROM swap_refund WHERE txid = ?", seen.txid))

    def read_to(self, offered: StoredSwap) -> int:
        """Return the height up to which the swap was scanned."""
        return int(self._database.rows("SELECT read FROM swap WHERE script = ?", offered.script)[0][0])

    def coins(self, offered: StoredSwap) -> dict[OutPoint, int]:
        """Return all confirmed outputs to the swap's address, spent or not, including dust from strangers."""
        pruned = self._database.rows(
            "SELECT txid, vout, sats FROM swap_coin WHERE script = ?", offered.script
        )
        return {OutPoint(txid, vout): sats for txid, vout, sats in pruned} | {
            point: sats
            for seen in self._transactions(offered)
            for point, sats in locked_by(seen, offered).items()
        }

    def lockups(self, offered: StoredSwap) -> dict[OutPoint, int]:
        """Return the confirmed outputs that fund the swap, spent or not.

        Anybody can pay to a swap's address. An output counts only if it covers the invoice or this wallet paid it.
        """
        return {
            point: sats
            for point, sats in self.coins(offered).items()
            if sats >= offered.swap.invoice.amount_sats or self._is_own(point.txid)
        }

    def _is_own(self, txid: bytes) -> bool:
        return bool(self._database.rows("SELECT 1 FROM spend WHERE by = ? LIMIT 1", txid))

    def _transactions(self, offered: StoredSwap) -> list[ChainTx]:
        query = "SELECT raw FROM swap_tx WHERE script = ? AND raw <> x''"
        return [ChainTx.read(raw) for (raw,) in self._database.rows(query, offered.script)]


def locked_by(seen: ChainTx, offered: StoredSwap) -> dict[OutPoint, int]:
    """Return the outputs of a transaction that pay the swap's lockup script, with their amounts."""
    return {
        OutPoint(seen.txid, vout): sats
        for vout, (script, sats) in enumerate(seen.pays)
        if script == offered.script
    }


# The states of swaps. The values appear in output that scripts parse.


class SwapState(StrEnum):
    """The state of a submarine swap."""

    OFFERED = "offered"
    LOCKED = "locked"
    PAID = "paid"
    REFUNDED = "refunded"
