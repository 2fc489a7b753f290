"""Which transactions are confirmed, and which conflict with one another. This module does no I/O."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field
from functools import cached_property

from assent._client.payment_state.rules.model import FINAL_DEPTH
from taproot import OutPoint

__all__ = ["Tx", "TxGraph"]


@dataclass(frozen=True, slots=True)
class Tx:
    """A transaction's inputs, and the height of its block (None while it is unconfirmed)."""

    inputs: frozenset[OutPoint]
    height: int | None


@dataclass(frozen=True)
class TxGraph:
    """The attempts of the unfinished payments, and the wallet's transactions around them.

    Attributes:
        height: the height of the last scanned block.
        is_current: `height` is the chain's tip, so a transaction without a height is really unconfirmed.
        txs: by txid. It has every attempt, its unconfirmed ancestors and their parents, each confirmed transaction that
            conflicts with one of these, and the wallet's transactions of the last `FINAL_DEPTH` blocks.
        missing: the inputs that are not known to exist, such as the outputs of a reverted deposit.
    """

    height: int
    is_current: bool
    txs: Mapping[bytes, Tx]
    missing: frozenset[OutPoint] = frozenset()
    _pending: dict[bytes, frozenset[bytes]] = field(default_factory=dict, repr=False)

    def confirmations(self, txid: bytes) -> int:
        """Return the number of confirmations of a transaction, or 0 if it is unconfirmed or unknown."""
        tx = self.txs.get(txid)
        return 0 if tx is None or tx.height is None else max(1, self.height - tx.height + 1)

    def pending(self, txid: bytes) -> frozenset[bytes]:
        """Return the unconfirmed transactions among `txid` and its ancestors."""
        if txid not in self._pending:
            family, queue = set[bytes](), [txid]
            while queue:
                member = queue.pop()
                if member not in family and member in self.txs and not self.confirmations(member):
                    family.add(member)
                    queue += (outpoint.txid for outpoint in self.txs[member].inputs)
            self._pending[txid] = frozenset(family)
        return self._pending[txid]

    def rivals(self, txid: bytes) -> set[bytes]:
        """Return the confirmed transactions that conflict with `txid` or with one of its ancestors."""
        inputs = (outpoint for member in self.pending(txid) for outpoint in self.txs[member].inputs)
        return {rival for outpoint in inputs for rival in self._confirmed_spenders.get(outpoint, ())}

    def is_dead(self, txid: bytes) -> bool:
        """Return True if a transaction can never be mined: a conflicting one has `FINAL_DEPTH` confirmations."""
        return any(self.confirmations(rival) >= FINAL_DEPTH for rival in self.rivals(txid))

    def lacks_inputs(self, txid: bytes) -> bool:
        """Return True if a transaction, or an unconfirmed ancestor, spends an output that is not known to exist."""
        return any(self.txs[member].inputs & self.missing for member in self.pending(txid))

    def is_spent(self, outpoint: OutPoint) -> bool:
        """Return True if a confirmed transaction spends this outpoint."""
        return bool(self._confirmed_spenders.get(outpoint))

    def conflicting(self, txid: bytes, coins: Iterable[OutPoint]) -> set[OutPoint]:
        """Return those of `coins` whose spending keeps `txid` out of the chain.

        These are the inputs of `txid` and of its unconfirmed ancestors, and the outputs that descend from another
        transaction with such an input.
        """
        family = self.pending(txid)
        inputs = {outpoint for member in family for outpoint in self.txs[member].inputs}
        excluding = self.with_descendants(self._double_spends(txid))
        return {coin for coin in coins if coin in inputs or coin.txid in excluding}

    def with_descendants(self, txids: Iterable[bytes]) -> set[bytes]:
        """Return `txids` and the transactions that spend their outputs, directly or not."""
        family, queue = set[bytes](), list(txids)
        while queue:
            member = queue.pop()
            if member not in family:
                family.add(member)
                queue += self._children.get(member, ())
        return family

    def _double_spends(self, txid: bytes) -> set[bytes]:
        return {
            other
            for member in self.pending(txid)
            for outpoint in self.txs[member].inputs
            for other in self._spenders[outpoint]
            if other != member
        }

    @cached_property
    def _spenders(self) -> Mapping[OutPoint, list[bytes]]:
        spenders = defaultdict(list)
        for txid, tx in self.txs.items():
            for outpoint in tx.inputs:
                spenders[outpoint].append(txid)
        return dict(spenders)

    @cached_property
    def _confirmed_spenders(self) -> Mapping[OutPoint, list[bytes]]:
        # Thousands of failed retries can spend one coin, and each of them asks for its rivals.
        return {point: list(filter(self.confirmations, txids)) for point, txids in self._spenders.items()}

    @cached_property
    def _children(self) -> Mapping[bytes, list[bytes]]:
        children: dict[bytes, list[bytes]] = defaultdict(list)
        for outpoint, spenders in self._spenders.items():
            children[outpoint.txid] += spenders
        return dict(children)
