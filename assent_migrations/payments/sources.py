"""What the record log and the chain tables know about the transactions of an earlier release."""

from __future__ import annotations

import hashlib
from collections.abc import Iterator
from contextlib import suppress
from dataclasses import dataclass

from assent._client.datadir.records import reading_records
from assent._client.payment_state.ledger import Ledger
from assent_migrations.payments.rows import LOST, Intention, Row
from chain.source import ChainTx
from cluster.protocol.messages.codec import open_inner
from cluster.protocol.messages.kinds import Kind, Request
from cluster.protocol.records.client.payments import PaymentKind, PaymentOutput
from cluster.protocol.records.journal import ClosedRecord, FinalRecord, RequestRecord
from cluster.protocol.records.table import read
from cluster.protocol.wallets.wallet import Wallet
from taproot import CHANGE, RECEIVE, OutPoint, PsbtRefused, Spend, read_spend

__all__ = ["OldTx", "Sources"]

_UNCONFIRMED_SPENDS = """
SELECT txid, at_s FROM tx t WHERE height IS NULL AND EXISTS (SELECT 1 FROM spend WHERE by = t.txid) ORDER BY at_s
"""


@dataclass(slots=True)
class _Asked:
    """The requests for one PSBT. The heights are positions in the record log."""

    height: int
    at_ms: int
    is_rescue: bool
    open_until_ms: int = 0
    signed_height: int | None = None
    signed_ms: int = 0


@dataclass(frozen=True, slots=True)
class OldTx:
    """All that is known about a row's transaction.

    Attributes:
        spend: the parsed PSBT, or None if the row has none that can be read.
        payees: the outputs, without the change.
        raw: the signed transaction, from the database or else from the log, or empty bytes.
        is_stored: the database has the transaction.
        height: the height of its block, if the database knows of one.
        first_ms: the earliest time that is known for it, or 0.
        signed_ms: when the log received its signature, or 0.
    """

    row: Row
    spend: Spend | None
    inputs: tuple[OutPoint, ...]
    outputs: tuple[tuple[bytes, int], ...]
    payees: tuple[PaymentOutput, ...]
    fee_sats: int
    vsize: int
    raw: bytes
    is_stored: bool
    height: int | None
    first_ms: int
    signed_ms: int


class Sources:
    """Looks up the transactions of one wallet. Hold the client's lock while using it."""

    def __init__(self, ledger: Ledger, wallet: Wallet) -> None:
        assert ledger.party is not None  # only a client has payments
        self._party, self._book, self._now_ms = ledger.party, ledger.book, ledger.now_ms()
        # The log of a recovered client does not say how many addresses are used, but the database does.
        used = self._book.next_index(RECEIVE), self._book.next_index(CHANGE)
        self._wallet = wallet.with_used(*used).with_used(ledger.used.next_receive, ledger.used.next_change)
        self.swaps = ledger.swaps
        self._dead = {txid for (txid,) in self._book.rows("SELECT txid FROM dead")}
        self._asked: dict[bytes, _Asked] = {}
        with reading_records(self._party):
            self._read_log()

    def _read_log(self) -> None:
        """Collect the requests before the wallet's first payment record. Later ones are not an earlier release's."""
        by_id: dict[bytes, _Asked] = {}
        for height, record in enumerate(self._party.store.read()):
            if record.wallet_id != self._wallet.wallet_id:
                continue
            match read(record) if record.kind in ("request", "final", "closed") else record.kind:
                case "payment":
                    return
                case RequestRecord() as entry:
                    message = open_inner(entry.request, Kind.REQUEST)
                    assert isinstance(message.body, Request)
                    new = _Asked(height, entry.at_ms, is_rescue=message.body.note == "rescue")
                    asked = self._asked.setdefault(hashlib.sha256(message.body.psbt).digest(), new)
                    asked.open_until_ms, by_id[message.header.request_id] = (
                        message.header.expires_at_ms,
                        asked,
                    )
                case FinalRecord() as entry if entry.request_id in by_id:
                    asked = by_id[entry.request_id]
                    asked.signed_height, asked.signed_ms = height, entry.at_ms
                case ClosedRecord() as entry if entry.request_id in by_id:
                    by_id[entry.request_id].open_until_ms = 0
                case _:
                    pass

    # Transactions that have no row in the payment table.

    def lost_rows(self) -> Iterator[Row]:
        """Yield a failed row for each PSBT that an earlier release requested, oldest first."""
        for asked in self._asked.values():
            request = self._request(asked)
            if (spend := self._parse(request.psbt, request.leaf)) is not None:
                yield Row(spend.txid, "failed", leaf=request.leaf, why=LOST, psbt=request.psbt)

    def refund_rows(self) -> Iterator[Row]:
        """Yield a row for each refund PSBT that is stored with a swap."""
        for script, psbt in self._book.rows("SELECT script, refund FROM swap WHERE refund <> x''"):
            if (spend := self._parse(psbt, "")) is not None:
                yield self._requested(spend, psbt, Intention(PaymentKind.REFUND, reference=script))

    def rescue_rows(self) -> Iterator[Row]:
        """Yield a row for each rescue that is signed, or still requested."""
        rescue, sweeps = Intention(PaymentKind.RESCUE), {}
        for txid, at_s in self._book.rows(_UNCONFIRMED_SPENDS):
            # `rescue --listen` left nothing in the log. A rescue is stored only once it is broadcast.
            tx = _read_raw(self._book.raw(txid) or b"", txid)
            if tx is not None and len(tx.pays) == 1 and not self._book.own_outputs(txid):
                sweeps[txid] = Row(txid, "sent", rescue, made_s=at_s)
        for asked in self._asked.values():
            if asked.is_rescue and (asked.signed_height is not None or asked.open_until_ms > self._now_ms):
                psbt = self._request(asked).psbt
                spend = self._parse(psbt, "")
                if spend is not None and len(spend.outputs) == 1 and spend.txid not in sweeps:
                    yield self._requested(spend, psbt, rescue)
        yield from sweeps.values()

    def stored_row(self, txid: bytes, leaf: str) -> Row | None:
        """Return a row for a transaction of the chain tables, or None if they do not have it."""
        return Row(txid, "sent", leaf=leaf) if self._book.raw(txid) else None

    def _requested(self, spend: Spend, psbt: bytes, intention: Intention) -> Row:
        asked = self._asked.get(hashlib.sha256(psbt).digest())
        if asked is not None and asked.signed_height is not None:
            return Row(spend.txid, "signed", intention, made_s=asked.signed_ms // 1000, psbt=psbt)
        return Row(
            spend.txid, "asked", intention, made_s=0 if asked is None else asked.at_ms // 1000, psbt=psbt
        )

    # Facts.

    def transaction(self, row: Row) -> OldTx:
        """Return a row's transaction: from its PSBT, or else from its signed form, or else only its inputs."""
        asked = self._asked.get(hashlib.sha256(row.psbt).digest())
        stored = self._book.rows("SELECT raw, height, at_s, fee FROM tx WHERE txid = ?", row.txid)
        raw, height, at_s, fee_sats = stored[0] if stored else (b"", None, 0, 0)
        signed = _read_raw(raw, row.txid) or _read_raw(self._signed_in_log(asked), row.txid)
        spend = self._parse(row.psbt, row.leaf)
        spend = spend if spend is not None and spend.txid == row.txid else None
        if spend is not None:
            inputs, fee_sats, vsize = (
                tuple(c.outpoint for c in spend.inputs),
                spend.fee_sats,
                spend.most_vsize,
            )
            outputs = tuple((output.script_pubkey, output.amount_sats) for output in spend.outputs)
            paths = {output.index: output.path or output.distant_path for output in spend.outputs}
            change = {index for index, path in paths.items() if path is not None and path.branch == CHANGE}
        else:
            inputs, outputs, vsize = (
                (signed.spends, signed.pays, signed.vsize) if signed else (row.coins, (), 1)
            )
            change = self._book.own_change(row.txid)
        times = (row.made_s * 1000, (at_s or 0) * 1000, asked.at_ms if asked else 0)
        return OldTx(
            row,
            spend,
            inputs,
            outputs,
            tuple(PaymentOutput(*output) for vout, output in enumerate(outputs) if vout not in change),
            max(0, fee_sats or 0),
            vsize,
            raw=b"" if signed is None else signed.raw,
            is_stored=bool(stored),
            height=height,
            first_ms=min((time_ms for time_ms in times if time_ms > 0), default=0),
            signed_ms=asked.signed_ms if asked else 0,
        )

    def spenders(self, tx: OldTx) -> set[bytes]:
        """Return the stored transactions that spend an input of `tx` and were not replaced. This may include `tx`."""
        query = "SELECT by FROM spend WHERE txid = ? AND vout = ?"
        return {
            txid for coin in tx.inputs for (txid,) in self._book.rows(query, coin.txid, coin.vout)
        } - self._dead

    def _request(self, asked: _Asked) -> Request:
        entry = read(self._party.store.at(asked.height)[0])
        assert isinstance(entry, RequestRecord)
        request = open_inner(entry.request, Kind.REQUEST).body
        assert isinstance(request, Request)
        return request

    def _signed_in_log(self, asked: _Asked | None) -> bytes:
        if asked is None or asked.signed_height is None:
            return b""
        entry = read(self._party.store.at(asked.signed_height)[0])
        assert isinstance(entry, FinalRecord)
        return entry.transaction

    def _parse(self, psbt: bytes, leaf: str) -> Spend | None:
        wallet, route = self._wallet, self._wallet.routes.get(leaf)
        if psbt and route is not None:
            with suppress(PsbtRefused):
                receive, change = wallet.next_indexes
                return read_spend(
                    psbt, wallet.public, next_receive=receive, next_change=change, leaf=route.leaf
                )
        return None


def _read_raw(raw: bytes | None, txid: bytes) -> ChainTx | None:
    with suppress(ValueError):
        if raw and (tx := ChainTx.read(raw)).txid == txid:
            return tx
    return None
