"""Nonces that an offline node made ahead, for quorums with a second offline node: only one can sign last.

A nonce that serves twice gives the share away, and a disk that is put back would let it. So each is used up on the
disk before it serves, and the pool is burned unless the records and the owner's paper both agree with its file.
"""

from __future__ import annotations

from typing import Protocol

from msgspec import Struct
from msgspec.structs import replace

from cluster.machine.turn import Turn
from cluster.messages.codec import decode, encode
from cluster.messages.offline import Pool
from cluster.messages.types import Bytes32, Count
from cluster.node.vault import Vault
from cluster.records.offline import PoolMoved
from cluster.records.past import RecordLog
from cluster.requests.bundles import pool_digest
from cluster.requests.confirmation_code import request_words
from cluster.wallets.wallet import Wallet
from curve import tagged_hash


class Drawer(Protocol):
    """Where pools lie, by wallet id: not in the records, which keep everything for ever."""

    def read(self, wallet_id: bytes) -> bytes:
        """What was written last; empty where nothing was."""

    def write(self, wallet_id: bytes, data: bytes) -> None:
        """Put this in the place of what was there, durably, before it returns."""


class Kept(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """A pool on the disk: `sealed` is the seed of the nonce with the number `used`, and of those after it."""

    digest: Bytes32
    lineage: Count
    size: Count
    used: Count
    sealed: bytes

    @property
    def mark(self) -> bytes:
        """Another with each use."""
        return tagged_hash("assent/pool/mark", encode(self))

    @property
    def words(self) -> str:
        """What the owner writes on paper, which no backup brings back."""
        return " ".join(request_words(self.mark).split()[:2])

    @property
    def left(self) -> str:
        """In words."""
        return f"{self.size - self.used} of {self.size} left"


class Pools:
    """The pools of one node, held against where its records say that each stands."""

    def __init__(self, vault: Vault, drawer: Drawer, chain: RecordLog) -> None:
        self._vault = vault
        self._drawer = drawer
        moves = (record for record, _ in chain.standing() if record.kind == "pool-moved")
        self._marks = {record.wallet_id: decode(record.body, PoolMoved).mark for record in moves}
        self.moved: dict[bytes, Kept] = {}
        """Those that this visit made or used."""

    def find(self, wallet_id: bytes, lineage: int) -> Kept | None:
        """The pool of a wallet; one that may be an older copy is burned."""
        data = self._drawer.read(wallet_id)
        try:
            kept = decode(data, Kept)
        except ValueError:
            return None
        if (kept.mark, kept.lineage) != (self._marks.get(wallet_id), lineage):
            self.burn(wallet_id)
            return None
        return kept

    def burn(self, wallet_id: bytes) -> None:
        """None of its nonces ever serves."""
        if self._drawer.read(wallet_id):
            self._drawer.write(wallet_id, b"")

    def make(self, wallet: Wallet, size: int, turn: Turn) -> Pool:
        """A new one, in the place of any older."""
        # Should the randomness ever repeat itself, the records do not.
        entropy = tagged_hash("assent/pool/entropy", turn.random(), turn.head.hash)
        sealed, pubnonces = self._vault.new_pool(wallet, size, entropy)
        self._keep(wallet, Kept(pool_digest(pubnonces), turn.lineage, size, 0, sealed), turn)
        return Pool((turn.lineage, turn.head.height), pubnonces)

    def use_up(self, wallet: Wallet, first: int, count: int, turn: Turn) -> bytes:
        """Erase these nonces from the disk, and all before them; their sealed seed. ValueError when they are gone."""
        kept = self.find(wallet.wallet_id, turn.lineage)
        if kept is None or not kept.used <= first <= kept.size - count:
            raise ValueError("its nonces from this device's pool are used up")
        sealed = self._vault.pool_after(wallet, kept.sealed, first - kept.used, turn.random())
        rest = self._vault.pool_after(wallet, sealed, count, turn.random())
        self._keep(wallet, replace(kept, used=first + count, sealed=rest), turn)
        return sealed

    def _keep(self, wallet: Wallet, kept: Kept, turn: Turn) -> None:
        self._drawer.write(wallet.wallet_id, encode(kept))
        turn.store(PoolMoved(turn.now.wall_ms, kept.mark), wallet.wallet_id)
        self._marks[wallet.wallet_id], self.moved[wallet.wallet_id] = kept.mark, kept
