"""Stores the verified requests that coordinators and the own node have listed, and that this client did not record.

The tables are a cache. They let commands without a key, and those that reach no coordinator, know them too.
`missed_note` also keeps the time and the note of a mined request, so that an owner can tell equal bills apart,
and `missed_input` its coins.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from functools import lru_cache

from msgspec import Struct, msgpack

from assent._client.payment_state.rules.model import fingerprint
from cluster.devices.queries.activity import ListedRequest
from cluster.io.walletdb.database import WalletDb
from cluster.protocol.messages.types import MAX_NOTE_CHARS
from cluster.protocol.records.client.payments import PaymentKind, PaymentOutput
from cluster.protocol.requests.recent import MAX_SIGNED
from cluster.protocol.requests.subject import Subject
from taproot import CHANGE, OutPoint

__all__ = [
    "LISTED_TABLE",
    "ListedSpend",
    "ListedSpends",
    "is_ruled_out",
    "seen_and_note",
    "store_missed_notes",
    "unsettled",
]

LISTED_TABLE = """
CREATE TABLE IF NOT EXISTS listed_spend (txid BLOB PRIMARY KEY, client TEXT, fingerprint BLOB, is_signed INTEGER,
    seen_ms INTEGER, body BLOB) STRICT;
CREATE INDEX IF NOT EXISTS listed_by_outputs ON listed_spend (fingerprint);
CREATE TABLE IF NOT EXISTS batch_payee (script BLOB, sats INTEGER, txid BLOB, at_ms INTEGER,
    UNIQUE (script, sats, txid)) STRICT;
CREATE INDEX IF NOT EXISTS batch_payee_by_age ON batch_payee (at_ms);
CREATE TABLE IF NOT EXISTS missed_note (txid BLOB PRIMARY KEY, seen_ms INTEGER, note TEXT) STRICT;
CREATE TABLE IF NOT EXISTS missed_input (spend BLOB, txid BLOB, vout INTEGER, UNIQUE (spend, txid, vout)) STRICT;
"""

_PAYEES_KEPT_MS = 86_400_000

_ADD = """
INSERT INTO listed_spend VALUES (?, ?, ?, ?, ?, ?)
ON CONFLICT DO UPDATE SET is_signed = excluded.is_signed, body = excluded.body WHERE NOT is_signed
"""

_TRIM = """
DELETE FROM listed_spend WHERE rowid IN
    (SELECT rowid FROM listed_spend WHERE client = ? ORDER BY seen_ms DESC LIMIT -1 OFFSET ?)
"""


class ListedSpend(Struct, frozen=True):
    """The transaction of a listed request. `client` is a name, `payees` omits change, and `raw` is empty if unsigned.

    `fingerprints` are those of the orders that it would carry out, the plain payment's first.
    """

    txid: bytes
    request_id: bytes
    client: str
    outpoints: tuple[tuple[bytes, int], ...]
    payees: tuple[tuple[bytes, int], ...]
    fingerprints: tuple[bytes, ...]
    fee_sats: int
    note: str
    has_swap: bool
    seen_ms: int
    expires_ms: int
    raw: bytes

    @classmethod
    def of(cls, request: ListedRequest, client: str, now_ms: int) -> ListedSpend:
        """Convert a verified request of the client with this name."""
        spend = request.subject.spend
        paid = (output for output in spend.outputs if output.path is None or output.path.branch != CHANGE)
        payees = tuple((output.script_pubkey, output.amount_sats) for output in paid)
        outputs = [PaymentOutput(*payee) for payee in payees]
        kinds = [PaymentKind.PAY, PaymentKind.SWEEP] if len(spend.outputs) == 1 else [PaymentKind.PAY]
        invoices = (
            fingerprint(PaymentKind.INVOICE, (), swap.invoice.payment_hash) for _, swap in spend.swaps
        )
        return cls(
            txid=spend.txid,
            request_id=request.subject.request_id,
            client=client,
            outpoints=tuple((coin.outpoint.txid, coin.outpoint.vout) for coin in spend.inputs),
            payees=payees,
            fingerprints=(*(fingerprint(kind, outputs) for kind in kinds), *invoices),
            fee_sats=spend.fee_sats,
            note=_note_with_names(request.subject),
            has_swap=bool(spend.swaps),
            seen_ms=request.seen_ms or now_ms,
            expires_ms=request.expires_at_ms,
            raw=request.transaction or b"",
        )

    @property
    def inputs(self) -> set[OutPoint]:
        """The coins that it spends."""
        return {OutPoint(*outpoint) for outpoint in self.outpoints}


def _note_with_names(subject: Subject) -> str:
    """Return a request's note with as many of its payees' names as fit, so that an owner can tell equal bills apart."""
    names = ", ".join(claim.name for claim in subject.names)
    text = " | ".join(filter(None, (subject.note, names and f"names: {names}")))
    return text if len(text) <= MAX_NOTE_CHARS else f"{text[: MAX_NOTE_CHARS - 1]}…"


class ListedSpends:
    """The listed spends in one wallet database."""

    def __init__(self, book: WalletDb) -> None:
        self._book = book

    def load(self) -> list[ListedSpend]:
        """Return all of them, oldest first, including those that a block has decided since the last `store`."""
        return self._read("SELECT body FROM listed_spend ORDER BY seen_ms, txid")

    def get(self, txid: bytes) -> ListedSpend | None:
        """Return the one with this txid, or None."""
        return next(iter(self._read("SELECT body FROM listed_spend WHERE txid = ?", txid)), None)

    def equal(self, plain_fingerprint: bytes) -> list[ListedSpend]:
        """Return the newest few that equal a plain payment."""
        query = "SELECT body FROM listed_spend WHERE fingerprint = ? ORDER BY rowid DESC LIMIT 4"
        return self._read(query, plain_fingerprint)

    def store(self, spends: Sequence[ListedSpend], now_ms: int, *, has_all_unsigned: bool = False) -> None:
        """Add `spends`, and delete all that can no longer be mined. `has_all_unsigned` deletes other unsigned ones."""
        stored = self.load()
        candidates = [*(spend for spend in stored if spend.raw or not has_all_unsigned), *spends]
        live = {spend.txid for spend in unsettled(self._book, candidates, now_ms)}
        gone = [(spend.txid,) for spend in stored if spend.txid not in live]
        rows = [
            (it.txid, it.client, it.fingerprints[0], bool(it.raw), it.seen_ms, msgpack.encode(it))
            for it in spends
            if it.txid in live
        ]
        if gone or rows:
            with self._book.writing() as db:
                db.executemany("DELETE FROM listed_spend WHERE txid = ?", gone)
                db.executemany(_ADD, rows)
                db.executemany(_TRIM, {(spend.client, MAX_SIGNED) for spend in spends})
        for spend in spends:
            if spend.txid in live:
                self.note_batch(spend.txid, spend.payees, now_ms)

    def note_batch(self, txid: bytes, payees: Sequence[tuple[bytes, int]], at_ms: int) -> None:
        """Index a spend from elsewhere by each payee, if it has several. That lasts a day, and while it is listed."""
        if len(payees) > 1:
            with self._book.writing() as db:
                db.execute(
                    "DELETE FROM batch_payee WHERE at_ms < ? AND txid NOT IN (SELECT txid FROM listed_spend)",
                    (at_ms - _PAYEES_KEPT_MS,),
                )
                rows = [(*payee, txid, at_ms) for payee in payees]
                db.executemany("REPLACE INTO batch_payee VALUES (?, ?, ?, ?)", rows)

    def batches_with(self, output: PaymentOutput) -> list[bytes]:
        """Return the txids of the newest few noted batches that have this output."""
        query = "SELECT txid FROM batch_payee WHERE script = ? AND sats = ? ORDER BY at_ms DESC LIMIT 4"
        return [txid for (txid,) in self._book.rows(query, output.script, output.sats)]

    def _read(self, query: str, *values: object) -> list[ListedSpend]:
        return [_decoded(body) for (body,) in self._book.rows(query, *values)]


@lru_cache(2 * MAX_SIGNED)
def _decoded(body: bytes) -> ListedSpend:
    return msgpack.decode(body, type=ListedSpend)


def unsettled(book: WalletDb, spends: Iterable[ListedSpend], now_ms: int) -> list[ListedSpend]:
    """Return the spends that are in no block and that no block has ruled out.

    Once its request has expired, a spend must be signed, and its coins must be known or come from another of `spends`.
    """
    live: list[ListedSpend] = []
    ruled_out: set[bytes] = set()
    for spend in spends:
        if not any(book.spenders(spend.inputs).values()):
            live.append(spend)
        elif is_ruled_out(book, spend.txid, spend.inputs):
            ruled_out.add(spend.txid)
    while children := {it.txid for it in live if any(txid in ruled_out for txid, _ in it.outpoints)}:
        ruled_out |= children
        live = [spend for spend in live if spend.txid not in ruled_out]
    parents = {spend.txid for spend in live}

    def has_coins(spend: ListedSpend) -> bool:
        return all(point.txid in parents or book.coin(point) is not None for point in spend.inputs)

    return [spend for spend in live if spend.expires_ms >= now_ms or (spend.raw and has_coins(spend))]


def store_missed_notes(book: WalletDb, spends: Sequence[ListedSpend]) -> None:
    """Store the time and the note of each spend that has none yet."""
    if spends:
        with book.writing() as db:
            rows = [(spend.txid, min(spend.seen_ms, spend.expires_ms), spend.note) for spend in spends]
            db.executemany("INSERT OR IGNORE INTO missed_note VALUES (?, ?, ?)", rows)
            inputs = [(spend.txid, *outpoint) for spend in spends for outpoint in spend.outpoints]
            db.executemany("INSERT OR IGNORE INTO missed_input VALUES (?, ?, ?)", inputs)


def is_ruled_out(book: WalletDb, txid: bytes, inputs: Iterable[OutPoint] | None = None) -> bool:
    """Return True if a block has another spend of a transaction's `inputs`, which default to a missed one's."""
    if inputs is None:
        inputs = (
            OutPoint(*row) for row in book.rows("SELECT txid, vout FROM missed_input WHERE spend = ?", txid)
        )
    return any(is_mined and spender != txid for spender, is_mined in book.spenders(inputs).items())


def seen_and_note(book: WalletDb, txid: bytes) -> tuple[int | None, str]:
    """Return when a coordinator or node claims to have first seen a missed request, or None, and its note."""
    rows = book.rows("SELECT seen_ms, note FROM missed_note WHERE txid = ?", txid)
    seen_ms, note = rows[0] if rows else (None, "")
    return seen_ms, note
