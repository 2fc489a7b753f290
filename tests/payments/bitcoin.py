"""A simulated Bitcoin network: blocks, one mempool, and a peer that may be silent, lie or be unreachable."""

from __future__ import annotations

from collections.abc import Callable, Iterable

from worlds.paper_chain import PaperChain

from chain.source import ChainFault, ChainTx, NoEvidence, NotTaken
from taproot import OutPoint

PEERS = ("honest", "silent", "silent relay", "false rejection", "false acceptance", "unreachable")
"""How the peer treats a transaction. With `silent relay` and `false rejection` it does enter the mempool."""

STRANGER = b"\x00\x14" + bytes(20)


class Bitcoin(PaperChain):
    """The chain as it really is, and the `Source` through which clients see it.

    `on_send` is called when the peer gets a transaction, and `on_answer` with whether it then gave evidence.
    """

    where = "peer"

    def __init__(self) -> None:
        super().__init__()
        self.by_raw: dict[bytes, ChainTx] = {}
        self.outputs: dict[OutPoint, tuple[bytes, int]] = {}
        self.mined: dict[bytes, tuple[int, ChainTx]] = {}
        self.unspent: set[OutPoint] = set()
        self.mempool: dict[bytes, ChainTx] = {}
        self.peer = "honest"
        self.on_send: Callable[[ChainTx], None] = lambda tx: None
        self.on_answer: Callable[[ChainTx, bool], None] = lambda tx, has_evidence: None

    def depth(self, txid: bytes) -> int:
        """Return a transaction's confirmations."""
        return len(self.made) - self.mined[txid][0] if txid in self.mined else 0

    def learn(self, tx: ChainTx) -> ChainTx:
        """Note that a signed transaction exists."""
        self.by_raw[tx.raw] = tx
        self.outputs |= {OutPoint(tx.txid, vout): output for vout, output in enumerate(tx.pays)}
        return tx

    def deposit(self, script: bytes, sats: int) -> list[ChainTx]:
        """Return a deposit and two replacements of it: one with a higher fee, and one that takes the coin back."""
        coin = OutPoint(self.draw.randbytes(32), 0)
        self.outputs[coin] = (STRANGER, sats + 1_000)
        self.unspent.add(coin)
        payees = ((script, sats), (script, sats - 1_000), (STRANGER, sats - 2_000))
        return [self.learn(self.tx([coin], [payee])) for payee in payees]

    def add_block(self, candidates: Iterable[ChainTx]) -> None:
        """Mine a block with those of the candidates that are valid, taken in order."""
        block = self._valid(candidates)
        for tx in block:
            self.mined[tx.txid] = (len(self.made), tx)
            self.unspent = (self.unspent | _created(tx)) - set(tx.spends)
        self.mine(block)
        self._keep(self.mempool.values())

    def disconnect(self, count: int) -> list[ChainTx]:
        """Remove the newest blocks, and return their transactions, which go back to the mempool."""
        removed = self.undo(count)
        for tx in reversed(removed):
            del self.mined[tx.txid]
            self.unspent = (self.unspent | set(tx.spends)) - _created(tx)
        self._keep([*removed, *self.mempool.values()])
        return removed

    def _keep(self, candidates: Iterable[ChainTx]) -> None:
        self.mempool = {tx.txid: tx for tx in self._valid(candidates)}

    def _valid(self, candidates: Iterable[ChainTx]) -> list[ChainTx]:
        unspent, valid = set(self.unspent), []
        for tx in candidates:
            if unspent.issuperset(tx.spends):
                unspent.difference_update(tx.spends)
                unspent |= _created(tx)
                valid.append(tx)
        return valid

    def _fee(self, tx: ChainTx) -> int:
        return sum(self.outputs[point][1] for point in tx.spends) - sum(sats for _, sats in tx.pays)

    def _accept(self, tx: ChainTx) -> bool:
        """Add a transaction to the mempool if it is valid and pays more than all that it evicts (BIP 125)."""
        if tx.txid in self.mempool or tx.txid in self.mined:
            return True
        others = (other for other in self.mempool.values() if set(other.spends).isdisjoint(tx.spends))
        mempool = {other.txid: other for other in self._valid([*others, tx])}
        evicted_sats = sum(self._fee(other) for other in self.mempool.values() if other.txid not in mempool)
        if tx.txid not in mempool or self._fee(tx) < evicted_sats + tx.vsize:
            return False
        self.mempool = mempool
        return True

    # The `Source` interface.

    def follow(self):
        if self.peer == "unreachable":
            raise ChainFault("the peer does not answer")
        return super().follow()

    def send(self, raw: bytes) -> None:
        self.follow()
        tx = self.by_raw[raw]
        self.on_send(tx)
        is_accepted = self.peer == "false acceptance" or (self.peer != "silent" and self._accept(tx))
        has_evidence = is_accepted and self.peer in ("honest", "false acceptance")
        self.on_answer(tx, has_evidence)
        if not has_evidence:
            raise NoEvidence("no answer") if self.peer.startswith("silent") else NotTaken("rejected")

    def rate(self) -> float:
        return 2.0


def _created(tx: ChainTx) -> set[OutPoint]:
    return {OutPoint(tx.txid, vout) for vout in range(len(tx.pays))}
