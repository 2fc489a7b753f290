"""A wallet's coins as of the last block whose proof was checked, with what is needed to undo the newest blocks."""

from __future__ import annotations

from collections.abc import Container, Iterable, Mapping, Sequence, Set
from hashlib import sha256

from msgspec import Struct, field, msgpack

from chain.blocks import without_witness
from chain.source import ChainTx
from cluster.protocol.oracles.proofs import AttestedBlock, paid_to
from cluster.signer.judge.chain_report import SPENT_BLOCKS, ChainReport, Spent, WalletOnChain, spent_by
from policy.judging.facts import CoinFacts
from policy.profile.oracles import OracleRule
from taproot import OutPoint, WalletPath

MAX_UNDONE = 100
"""The most blocks that a reorganisation may undo."""

_FORMAT = b"assent/proven-coins/1"


class ProvenCoin(Struct, array_like=True, frozen=True):
    """A coin with the height and timestamp of its block."""

    amount_sats: int
    script: bytes
    height: int
    time_s: int


class CheckedBlock(Struct, array_like=True, frozen=True):
    """A block whose proof was checked. `sixth_s` is the timestamp of the fifth block before it.

    `spent` has the wallet's coins that each of its transactions spends, by txid.
    """

    header: bytes
    attested: AttestedBlock
    sixth_s: int
    spent: dict[bytes, dict[OutPoint, ProvenCoin]]


class ProvenCoins(Struct, array_like=True):
    """What the blocks from `start` to `height` do to a wallet.

    `addresses` is the number of addresses on each branch that the next block is searched for. `blocks` are the newest
    blocks, and `spends` has the spends that may not have been charged to budgets yet, each with its height.
    `unconfirmed` has the coins of each spend that a reorganisation undid, by txid. As with a chain backend, they are
    not reported until a block has a conflicting spend, since the first one is likely to be mined again.
    `spent_at` has the height at which each coin was spent, for `SPENT_BLOCKS`.
    """

    start: int
    height: int
    addresses: tuple[int, int]
    coins: dict[OutPoint, ProvenCoin] = field(default_factory=dict)
    blocks: dict[int, CheckedBlock] = field(default_factory=dict)
    spends: list[tuple[int, Spent]] = field(default_factory=list)
    unconfirmed: dict[bytes, frozenset[OutPoint]] = field(default_factory=dict)
    spent_at: dict[OutPoint, int] = field(default_factory=dict)

    def add(
        self,
        header: bytes,
        attested: AttestedBlock,
        sixth_s: int,
        transactions: Iterable[ChainTx],
        scripts: Mapping[bytes, WalletPath],
    ) -> None:
        """Apply the next block. `transactions` are in block order, and include every spend of the wallet's coins."""
        self.height += 1
        spent = {}
        for tx in transactions:
            inputs = {point: self.coins.pop(point) for point in tx.spends if point in self.coins}
            own = list(paid_to(scripts, tx))
            for point in own:
                script, amount_sats = tx.pays[point.vout]
                self.coins[point] = ProvenCoin(amount_sats, script, self.height, _time_s(header))
            if inputs:
                spent[tx.txid] = inputs
                self.spent_at.update(dict.fromkeys(tx.spends, self.height))
                self._confirm(tx)
                self.spends.append((self.height, _spent(tx, inputs, {point.vout for point in own})))
        self.blocks[self.height] = CheckedBlock(header, attested, sixth_s, spent)
        self.blocks.pop(self.height - MAX_UNDONE - 1, None)
        if self.height % MAX_UNDONE == 0:
            self.spent_at = {
                point: at for point, at in self.spent_at.items() if at > self.height - SPENT_BLOCKS
            }

    def undo_above(self, height: int) -> None:
        """Undo the blocks above `height`, which must all be in `blocks`."""
        for undone in range(self.height, height, -1):
            for txid, inputs in self.blocks.pop(undone).spent.items():
                self.coins.update(inputs)
                self.unconfirmed[txid] = frozenset(inputs)
        self.coins = {point: coin for point, coin in self.coins.items() if coin.height <= height}
        self.spends = [(at, spend) for at, spend in self.spends if at <= height]
        self.spent_at = {point: at for point, at in self.spent_at.items() if at <= height}
        self.height = height

    def merge(self, other: ProvenCoins) -> None:
        """Add what another pass up to the same block has proven. Either pass may have been denied some deposits."""
        own_tip, tip = self.blocks.get(self.height), other.blocks.get(other.height)
        if own_tip is None or tip is None or own_tip.attested != tip.attested:
            return  # one of them has not followed a reorganisation yet
        self.start = min(self.start, other.start)
        self.coins.update(other.coins)
        self.spent_at.update(other.spent_at)
        for height, block in other.blocks.items():
            spent = self.blocks.setdefault(height, block).spent
            spent.update({txid: spent.get(txid, {}) | inputs for txid, inputs in block.spent.items()})
        known = {spend.txid for _, spend in self.spends}
        self.spends += [pair for pair in other.spends if pair[1].txid not in known]
        # Otherwise a spend that is never mined again would withhold its coins for ever.
        self.unconfirmed = other.unconfirmed | {
            txid: inputs for txid, inputs in self.unconfirmed.items() if other.coins.keys().isdisjoint(inputs)
        }

    def unknown(self, points: Set[OutPoint]) -> set[OutPoint]:
        """Return those of `points` that are neither reported as unspent nor spent in one of the newest blocks."""
        if not points:
            return set()
        withheld = frozenset().union(*self.unconfirmed.values())
        spent = {
            point for block in self.blocks.values() for inputs in block.spent.values() for point in inputs
        }
        return {point for point in points - spent if point not in self.coins or point in withheld}

    def spendable(self) -> dict[OutPoint, ProvenCoin]:
        """Return the unspent coins, without those of spends that a reorganisation undid."""
        withheld = frozenset().union(*self.unconfirmed.values())
        return {point: coin for point, coin in self.coins.items() if point not in withheld}

    def report(self, wallet_id: bytes, spends_above: int) -> ChainReport | None:
        """Return the wallet as a chain backend would report it, or None if no block is checked yet."""
        if (tip := self.blocks.get(self.height)) is None:
            return None
        coins = self.spendable()
        wallet = WalletOnChain(
            sum(coin.amount_sats for coin in coins.values()),
            {point: CoinFacts(coin.height, coin.time_s * 1000) for point, coin in coins.items()},
            tuple(spend for height, spend in self.spends if height > spends_above),
            {point: (coin.script, coin.amount_sats) for point, coin in coins.items()},
            frozenset(self.spent_at),
        )
        return ChainReport(
            "block proofs",
            self.height,
            tip.attested.block_hash[::-1],
            _time_s(tip.header) * 1000,
            {wallet_id: wallet},
            sixth_ms=tip.sixth_s * 1000,
        )

    def encode(self, wallet_id: bytes, rule: OracleRule) -> bytes:
        """Serialize this with a checksum that also covers the wallet and the oracles that were believed."""
        body = msgpack.encode(self)
        return _checksum(wallet_id, rule.need, rule.keys, body) + body

    @classmethod
    def decode(cls, data: bytes, wallet_id: bytes, rule: OracleRule) -> ProvenCoins | None:
        """Return what `encode` wrote, or None if it is damaged or rests on other oracles."""
        body = data[32:]
        is_valid = data[:32] == _checksum(wallet_id, rule.need, rule.keys, body)
        return msgpack.decode(body, type=cls) if is_valid else None

    def _confirm(self, tx: ChainTx) -> None:
        """Forget the unconfirmed spend that is `tx`, or those that it replaces, with their descendants."""
        self.unconfirmed.pop(tx.txid, None)
        replaced = {txid for txid, inputs in self.unconfirmed.items() if not inputs.isdisjoint(tx.spends)}
        while replaced:
            self.unconfirmed = {
                txid: inputs for txid, inputs in self.unconfirmed.items() if txid not in replaced
            }
            replaced = {
                txid
                for txid, inputs in self.unconfirmed.items()
                if any(point.txid in replaced for point in inputs)
            }


def _spent(tx: ChainTx, inputs: Mapping[OutPoint, ProvenCoin], own: Container[int]) -> Spent:
    """Describe a spend. Nodes sign no foreign inputs, so its unproven coins count as the wallet's too."""
    coins = tuple((point, coin.amount_sats, coin.script) for point, coin in inputs.items())
    spend = spent_by(tx, without_witness(tx), coins, own)
    if len(coins) == len(tx.spends):
        return spend
    payments = tuple(out for vout, out in enumerate(tx.pays) if vout not in own)
    paid_sats = sum(sats for _, sats in payments)
    fee_sats = max(0, spend.leaving_sats - paid_sats)
    return Spent(tx.txid, spend.unsigned_tx, coins, paid_sats + fee_sats, fee_sats, payments, True)


def _checksum(wallet_id: bytes, need: int, keys: Sequence[bytes], body: bytes) -> bytes:
    return sha256(msgpack.encode((_FORMAT, wallet_id, need, sorted(keys))) + body).digest()


def _time_s(header: bytes) -> int:
    return int.from_bytes(header[68:72], "little")
