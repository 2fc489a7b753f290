"""A chain that stores only its transactions. Bitcoin Core's interpreter checks scripts, and this module the rest."""

from functools import lru_cache
from typing import NamedTuple

from msgspec.structs import replace
from worlds.bitcoin_rules import core_accepts

from lightning.bolt3.tx import Output, Tx
from lightning.sightings import Mined
from tests.lightning.simulation.mempool import Mempool

_NO_RELATIVE_LOCK, _FINAL, _FIRST_TIMESTAMP = 1 << 31, 0xFFFFFFFF, 500_000_000

FEERATES, MAX_MIN_FEERATE = (253, 1_000, 2_000, 4_000, 6_000), 3_000
"""In sat per 1,000 weight. Half of a run's smallest HTLC above dust still pays that minimum for its claim."""


class Coin(NamedTuple):
    output: Output
    height: int


class Confirmed(NamedTuple):
    height: int
    tx: Tx
    mined: Mined


@lru_cache(maxsize=256)
def _is_signed(tx, spent):
    return core_accepts(tx.to_bytes(), [(output.script, output.sats) for output in spent])


class Chain:
    """`version` changes with every block. `outputs` has those of all transactions ever seen, by outpoint.

    `feerate` is that of the recent blocks, and `feerates` has it by txid for when each was first offered.
    """

    def __init__(self, tip, confirmed=()):
        self.tip, self.version, self.mempool, self.outputs = tip, 0, Mempool(self), {}
        self.feerate, self.feerates = 1_000, {}
        self._replay(confirmed)

    def give(self, tx):
        """Confirm a transaction from before the run in the newest block, without any check."""
        self._confirm(self.tip, tx)
        self.version += 1

    def spender(self, outpoint):
        return next((each for each in self.confirmed if outpoint in each.mined.spends), None)

    def change_fees(self, random):
        """Draw the blocks' rate, and a lower one as the mempool's minimum. Return True if that evicts anything."""
        self.feerate = random.choice(FEERATES)
        return self.mempool.set_minimum(min(MAX_MIN_FEERATE, self.feerate * random.choice((0, 2, 3, 3)) // 4))

    def note_offer(self, tx):
        self.feerates.setdefault(txid := tx.txid(), self.feerate)
        self.outputs |= {(txid, vout): output for vout, output in enumerate(tx.outputs)}

    def mine(self, height, first=(), *, takes_mempool=True):
        """Mine up to `height`, and return what that block has: the valid ones of `first`, then of the mempool."""
        assert height > self.tip
        self.tip, self.version, before = height, self.version + 1, len(self.confirmed)
        for tx in (*first, *(self.mempool.values() if takes_mempool else ())):
            if self._may_confirm(tx):
                self._confirm(height, tx)
        self.mempool.restore(() if takes_mempool else self.mempool.values())
        return self.confirmed[before:]

    def undo(self, depth):
        """Remove the newest blocks, and return their transactions."""
        self.tip, self.version = self.tip - depth, self.version + 1
        undone = [each.tx for each in self.confirmed if each.height > self.tip]
        self._replay([each for each in self.confirmed if each.height <= self.tip])
        return undone

    def is_valid(self, tx):
        spent = tuple(self.outputs[spend.outpoint] for spend in tx.inputs)
        return self.fee_sats(tx) >= 0 and _is_signed(replace(tx, spent=()), spent)

    def _may_confirm(self, tx):
        coins = [self.unspent.get(spend.outpoint) for spend in tx.inputs]
        if None in coins or len({spend.outpoint for spend in tx.inputs}) < len(coins):
            return False
        # A commitment's lock time is a date in the 1980s.
        if self.tip <= tx.locktime < _FIRST_TIMESTAMP and any(s.sequence != _FINAL for s in tx.inputs):
            return False
        delays = (0 if spend.sequence & _NO_RELATIVE_LOCK else spend.sequence for spend in tx.inputs)
        is_mature = all(coin.height + delay <= self.tip for coin, delay in zip(coins, delays, strict=True))
        return is_mature and self.is_valid(tx)

    def fee_sats(self, tx):
        spent_sats = sum(self.outputs[spend.outpoint].sats for spend in tx.inputs)
        return spent_sats - sum(output.sats for output in tx.outputs)

    def _confirm(self, height, tx):
        spends, witnesses = [s.outpoint for s in tx.inputs], [s.witness for s in tx.inputs]
        mined = Mined(tx.txid(), spends, tx.outputs, False, tx.to_bytes(witness=False), witnesses)
        self._apply(Confirmed(height, tx, mined))

    def _replay(self, confirmed):
        self.confirmed, self.unspent = [], {}
        for each in confirmed:
            self._apply(each)

    def _apply(self, confirmed):
        self.confirmed.append(confirmed)
        for outpoint in confirmed.mined.spends:
            self.unspent.pop(outpoint, None)
        for vout, output in enumerate(confirmed.tx.outputs):
            self.outputs[confirmed.mined.txid, vout] = output
            self.unspent[confirmed.mined.txid, vout] = Coin(output, confirmed.height)
