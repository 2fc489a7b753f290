"""The wallet that the histories use, the simulated clock, and cheap stand-ins for what no payment rule depends on."""

from __future__ import annotations

import hashlib
import random
import sqlite3
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, field, replace
from functools import cache
from pathlib import Path
from types import SimpleNamespace

import pytest
from msgspec import msgpack
from worlds.world import World

from chain.source import ChainTx
from cluster.io.storage.datadir import DataDir
from cluster.io.walletdb.database import WalletDb
from cluster.process.settings.config import Config
from cluster.protocol.messages.codec import encode
from cluster.protocol.records.held import WalletHeld
from cluster.protocol.records.journal import WalletComplete
from cluster.protocol.records.log import Head, Record
from cluster.protocol.records.table import note
from cluster.protocol.requests.subject import Signed, Subject
from cluster.protocol.wallets.wallet import Wallet
from taproot import Coin, Network, Spend, WalletPath, choose, script_to_address
from taproot.spend import SpendInput, SpendOutput

CONFIG = Config("client", "client", "regtest")

_SELECT = choose._select
_SMALL_GAP = 40

_CLOCK_READERS = (
    "assent._client.addresses.addresses",
    "assent._client.payment_state.ledger",
    "assent._client.payments.driving.broadcasting",
    "assent._client.payments.commands.command",
    "assent._client.payments.programs.queued",
    "assent._client.payments.driving.attending",
    "assent._client.payments.driving.own_rounds",
    "assent._client.payments.driving.waiting",
    "assent._client.signing.signing",
    "assent._client.retrying",
    "assent._client.payments.driving.rounds",
    "assent.service.worker",
    "cluster.process.device_connection",
    "cluster.process.clock",
    "cluster.io.walletdb.database",
)


class Clock:
    """A replacement for the module `time`, which moves only when it is told to."""

    now_s = 0

    def time(self) -> float:
        return self.now_s

    monotonic = time

    def time_ns(self) -> int:
        return self.now_s * 10**9

    monotonic_ns = time_ns

    def sleep(self, seconds: float) -> None:
        self.now_s += max(1, round(seconds))


class _TwoClients(World):
    clients = ("client", "partner")


@cache
def _cluster() -> tuple[World, Wallet]:
    world = _TwoClients()
    return world, world.make_wallet()


class Setting:
    """What all histories of one run share. With `is_real`, the only stand-ins are the clock and the randomness.

    Otherwise PSBTs, signatures and the random choice of coins are simplified, the gap limit is small, and the record
    log and the wallet database are kept in memory.
    """

    def __init__(self, folder: Path, patch: pytest.MonkeyPatch, *, is_real: bool = False) -> None:
        self.folder, self.is_real = folder, is_real
        self.patch = patch
        self.clock, self.random = Clock(), random.Random()
        self.world, made = _cluster()
        # On regtest, a client ignores the payments whose coins it cannot find on the chain.
        gap_limit = made.public.gap_limit if is_real else _SMALL_GAP
        self.wallet = replace(made, public=replace(made.public, network=Network.SIGNET, gap_limit=gap_limit))
        self.first_records = [
            note(WalletHeld(0, encode(made.charter), made.recovery_data, ()), made.wallet_id),
            note(WalletComplete(0, ()), made.wallet_id),
        ]
        self._databases: dict[Path, _ReusedDatabase] = {}
        for module in _CLOCK_READERS:
            patch.setattr(f"{module}.time", self.clock)
        for module in ("programs.accepting", "planning.batches", "planning.starting"):
            patch.setattr(
                f"assent._client.payments.{module}.os", SimpleNamespace(urandom=self.random.randbytes)
            )
        patch.setattr("cluster.devices.client_wallets.read_wallet", lambda *_: self.wallet)
        patch.setattr("assent._client.syncing.state.read_config", lambda _: CONFIG)
        patch.setattr(
            "assent._client.payments.repeats.other_clients.fetch_activity",
            lambda client, _, is_mined, **_options: client.coordinator.activity(
                client.party.part.identity, is_mined
            ),
        )
        patch.setattr(
            "assent._client.requests.lost_requests.fetch_own_requests",
            lambda client, _, is_lost, _timed, _meanwhile: client.coordinator.own_requests(
                client.party.part.identity, is_lost
            ),
        )
        if not is_real:
            self._simplify(patch)

    def _simplify(self, patch: pytest.MonkeyPatch) -> None:
        patch.setattr("taproot.choose.build_psbt", _build_psbt)
        patch.setattr("taproot.choose._select", self._select)
        patch.setattr("cluster.protocol.requests.subject.read_spend", _read_spend)
        patch.setattr("cluster.protocol.requests.subject.signing_tasks", lambda *_: ())
        patch.setattr(ChainTx, "read", staticmethod(_read_transaction))
        patch.setattr(WalletDb, "opened", self._opened)
        for module in (
            "assent._client.payments.results.results",
            "assent._client.payments.wording",
            "taproot.wallet",
        ):
            patch.setattr(f"{module}.script_to_address", _address)

    def sign(self, subject: Subject) -> tuple[ChainTx, Signed]:
        """Return the signed transaction of a request, and its signatures."""
        if not self.is_real:
            return _read_transaction(subject.psbt), Signed((), (0, 1))
        view = self.world.request(self.wallet, subject.psbt)
        assert self.world.run(lambda: view.final is not None)
        return ChainTx.read(view.final.tx), view.signed

    def delete_database(self, datadir: DataDir) -> None:
        """Delete a client's wallet database."""
        if self.is_real:
            for file in datadir.path.glob("coins-*"):
                file.unlink()
        elif datadir.path in self._databases:
            self._databases[datadir.path].empty()

    @contextmanager
    def _opened(self, datadir: DataDir, wallet: Wallet) -> Iterator[WalletDb]:
        if datadir.path not in self._databases:
            self._databases[datadir.path] = _ReusedDatabase(datadir, wallet)
        yield self._databases[datadir.path].book

    def _select(self, terms, coins, payments, required, labels_of) -> Sequence[Coin]:
        """Take any coin that suffices, so that histories also cover what other amounts and labels would choose."""
        needed_sats = sum(payment.amount_sats for payment in payments) + terms.fee(1, [bytes(34)] * 2)
        enough = [] if required else [coin for coin in coins if coin.amount_sats >= needed_sats]
        return (
            [self.random.choice(enough)] if enough else _SELECT(terms, coins, payments, required, labels_of)
        )


class _ReusedDatabase:
    """A wallet database in memory. Its connection stays open, which saves compiling every query again."""

    def __init__(self, datadir: DataDir, wallet: Wallet) -> None:
        connect = sqlite3.connect
        with pytest.MonkeyPatch.context() as patch:
            patch.setattr(
                sqlite3, "connect", lambda _, **more: connect(":memory:", cached_statements=500, **more)
            )
            self.book = WalletDb(datadir.coins_file(wallet.wallet_id), wallet.public)
        self._first_rows = {table: self.book.rows(f"SELECT * FROM {table}") for table in self._tables()}

    def _tables(self) -> list[str]:
        return [name for (name,) in self.book.rows("SELECT name FROM sqlite_schema WHERE type = 'table'")]

    def empty(self) -> None:
        for table in self._tables():
            self.book.rows(f"DELETE FROM {table}")
            for row in self._first_rows.get(table, ()):
                self.book.rows(f"INSERT INTO {table} VALUES ({','.join('?' * len(row))})", *row)


@dataclass
class MemoryStore:
    """A record log without a file."""

    records: list[Record] = field(default_factory=list)
    heads: list[Head] = field(default_factory=lambda: [Head()])

    @property
    def head(self) -> Head:
        return self.heads[-1]

    @property
    def height(self) -> int:
        return len(self.records)

    def append(self, records: Sequence[Record]) -> None:
        for record in records:
            self.records.append(record)
            self.heads.append(self.head.after([record]))

    def read(self, first: int = 0) -> Iterator[Record]:
        return iter(self.records[first:])

    def placed(self, first: int, end: int) -> Iterator[tuple[Record, Head]]:
        return map(self.at, range(first, end))

    def at(self, height: int) -> tuple[Record, Head]:
        return self.records[height], self.heads[height + 1]

    def kinds(self, first: int, end: int, wallet_id: bytes) -> list[tuple[int, str]]:
        return [
            (at, self.records[at].kind) for at in range(first, end) if self.records[at].wallet_id == wallet_id
        ]

    def backwards(self, kind: str, wallet_id: bytes) -> Iterator[Record]:
        return (r for r in reversed(self.records) if (r.kind, r.wallet_id) == (kind, wallet_id))

    def hash_at(self, height: int) -> bytes:
        return self.heads[height].hash

    def verify(self, first: int, end: int) -> None:
        pass

    def standing(self) -> Iterator[tuple[Record, Head]]:
        return zip(self.records, self.heads[1:], strict=True)

    def close(self) -> None:
        pass


_address = cache(script_to_address)
_psbts = msgpack.Decoder(tuple[list[Coin], list[tuple[bytes, int, WalletPath | None]]])


def _build_psbt(wallet, *, coins, payments, fee_sats, change, **_) -> bytes:
    outputs = [(payment.script, payment.amount_sats, None) for payment in payments]
    if change is not None:
        change_sats = sum(coin.amount_sats for coin in coins) - sum(sats for _, sats, _ in outputs) - fee_sats
        outputs.append((wallet.script(change), change_sats, change))
    return msgpack.encode((coins, outputs))


def _read_transaction(raw: bytes) -> ChainTx:
    coins, outputs = _psbts.decode(raw)
    weight = 42 + 230 * len(coins) + sum(4 * (9 + len(script)) for script, _, _ in outputs)
    spends, pays = tuple(coin.outpoint for coin in coins), tuple(output[:2] for output in outputs)
    return ChainTx(hashlib.sha256(raw).digest(), raw, spends, pays, (weight + 3) // 4)


def _read_spend(psbt: bytes, wallet, *, next_receive: int, next_change: int, leaf: None) -> Spend:
    (coins, outputs), tx = _psbts.decode(psbt), _read_transaction(psbt)
    ins = tuple(SpendInput(c.outpoint, c.amount_sats, wallet.script(c.path), 0, 0, c.path) for c in coins)
    outs = tuple(
        SpendOutput(vout, sats, script, "", "p2tr", path or _change_path(wallet, script, next_change))
        for vout, (script, sats, path) in enumerate(outputs)
    )
    fee_sats = sum(coin.amount_sats for coin in coins) - sum(sats for _, sats in tx.pays)
    return Spend(wallet.network, 2, 0, ins, outs, fee_sats, tx.vsize, psbt, tx.txid, 0, tx.vsize)


def _change_path(wallet, script: bytes, next_change: int) -> WalletPath | None:
    """Return the path of a sweep's output to the wallet itself. No payee has a Taproot script."""
    paths = (WalletPath(1, index) for index in range(next_change + wallet.gap_limit) if len(script) == 34)
    return next((path for path in paths if wallet.script(path) == script), None)
