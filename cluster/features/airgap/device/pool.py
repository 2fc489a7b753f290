"""Pools of pregenerated nonces for quorums with two air-gapped signers.

A lone air-gapped signer signs last, with fresh nonces. With two, the nonces must be published in advance.

Reusing a nonce leaks the share, and restoring an old disk image could cause reuse. Each nonce is therefore
erased from disk before it signs, and the pool is destroyed unless its file matches both the record log and the
code that the owner wrote down. A pool also ends with the share for which it was made.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Protocol

from msgspec import Struct
from msgspec.structs import replace

from cluster.features.airgap.protocol.bundles import pool_digest, share_epoch
from cluster.protocol.machine.turn import Turn
from cluster.protocol.messages.codec import decode, encode
from cluster.protocol.messages.kinds import NO_ID
from cluster.protocol.messages.offline import Pool
from cluster.protocol.messages.types import Bytes32, Count
from cluster.protocol.records.offline import PoolMoved
from cluster.protocol.records.past import RecordLog
from cluster.protocol.requests.match_words import request_words
from cluster.protocol.wallets.wallet import Wallet
from cluster.signer.node.vault import Vault
from curve import tagged_hash


class PoolStorage(Protocol):
    """Erasable storage for each wallet's pregenerated nonces. The append-only record log could not delete used ones."""

    def read(self, wallet_id: bytes) -> bytes:
        """Return the wallet's stored pool, or b"" if there is none."""

    def write(self, wallet_id: bytes, data: bytes) -> None:
        """Replace the wallet's stored pool, and return only once the write is durable."""


class StoredPool(Struct, array_like=True, frozen=True, forbid_unknown_fields=True):
    """A batch of pregenerated nonces on disk. `sealed` is the encrypted seed of those from index `used` onwards."""

    digest: Bytes32
    lineage: Count
    size: Count
    used: Count
    sealed: bytes

    @property
    def mark(self) -> bytes:
        """A hash of the pool's state, which changes with every use."""
        return tagged_hash("assent/pool/mark", encode(self))

    @property
    def words(self) -> str:
        """Two words that change whenever nonces are used. The owner notes them on paper to detect a restored disk."""
        return " ".join(request_words(self.mark).split()[:2])

    @property
    def left(self) -> str:
        """The number of unused nonces as text, such as "200 of 256 left"."""
        return f"{self.size - self.used} of {self.size} left"


class Pools:
    """An air-gapped signer's pregenerated nonces, by wallet. They are discarded if the disk seems to be restored."""

    def __init__(
        self, vault: Vault, drawer: PoolStorage, chain: RecordLog, wallets: Mapping[bytes, Wallet]
    ) -> None:
        self._vault = vault
        self._wallets = wallets
        self._storage = drawer
        moves = (record for record, _ in chain.standing() if record.kind == "pool-moved")
        self._marks = {record.wallet_id: decode(record.body, PoolMoved).mark for record in moves}
        self.moved: dict[bytes, StoredPool] = {}
        """The pools that were created or used in this run, by wallet id."""

    def find(self, wallet_id: bytes, lineage: int) -> StoredPool | None:
        """Return the wallet's nonce pool, or None. A pool that may be rolled back, or is an old share's, is destroyed.

        `lineage` is the record log's generation number, which rises whenever the owner accepts a rollback.
        """
        data = self._storage.read(wallet_id)
        try:
            pool = decode(data, StoredPool)
        except ValueError:
            return None
        if (self._mark(wallet_id, pool), pool.lineage) != (self._marks.get(wallet_id), lineage):
            self.burn(wallet_id)
            return None
        return pool

    def burn_outdated(self, lineage: int) -> list[Wallet]:
        """Destroy the pools of reshared wallets that cannot be used any more, and return those wallets."""
        pooled = [
            w for w in self._wallets.values() if w.holders is not None and self._storage.read(w.wallet_id)
        ]
        return [wallet for wallet in pooled if self.find(wallet.wallet_id, lineage) is None]

    def _mark(self, wallet_id: bytes, pool: StoredPool) -> bytes:
        """Return what the record log holds of a pool. It fits the file only in one share epoch."""
        epoch = share_epoch(self._wallets[wallet_id]) if wallet_id in self._wallets else NO_ID
        return pool.mark if epoch == NO_ID else tagged_hash("assent/pool/epoch", pool.mark, epoch)

    def burn(self, wallet_id: bytes) -> None:
        """Destroy the wallet's pool, so that none of its nonces can be used."""
        if self._storage.read(wallet_id):
            self._storage.write(wallet_id, b"")

    def make(self, wallet: Wallet, size: int, turn: Turn) -> Pool:
        """Create a pool of `size` nonces, replacing any existing one, and return its public nonces."""
        # Mixing in the log head keeps the seed unique even if the random source repeats.
        entropy = tagged_hash("assent/pool/entropy", turn.random(), turn.head.hash)
        sealed, pubnonces = self._vault.new_pool(wallet, size, entropy)
        self._store(wallet, StoredPool(pool_digest(pubnonces), turn.lineage, size, 0, sealed), turn)
        return Pool((turn.lineage, turn.head.height), pubnonces)

    def use_up(self, wallet: Wallet, first: int, count: int, turn: Turn) -> bytes:
        """Erase `count` nonces from index `first` of the pool on disk, and return their encrypted seed.

        All earlier nonces are erased too. Raise ValueError if the pool no longer has the requested ones.
        """
        pool = self.find(wallet.wallet_id, turn.lineage)
        if pool is None or not pool.used <= first <= pool.size - count:
            raise ValueError("the requested nonces from this device's pool are used up")
        sealed = self._vault.pool_after(wallet, pool.sealed, first - pool.used, turn.random())
        rest = self._vault.pool_after(wallet, sealed, count, turn.random())
        self._store(wallet, replace(pool, used=first + count, sealed=rest), turn)
        return sealed

    def _store(self, wallet: Wallet, pool: StoredPool, turn: Turn) -> None:
        self._storage.write(wallet.wallet_id, encode(pool))
        mark = self._mark(wallet.wallet_id, pool)
        turn.store(PoolMoved(turn.now.wall_ms, mark), wallet.wallet_id)
        self._marks[wallet.wallet_id], self.moved[wallet.wallet_id] = mark, pool
