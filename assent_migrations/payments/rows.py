"""Reads the payment tables of releases 2 and 3, which have one row for each transaction. Any value may be damaged."""

from __future__ import annotations

import re
from collections.abc import Iterable
from dataclasses import dataclass, replace

from cluster.io.walletdb.database import WalletDb
from cluster.protocol.records.client.payments import PaymentKind, PaymentOutput
from curve import tagged_hash
from taproot import OutPoint

__all__ = [
    "LOST",
    "NEVER_SENT",
    "OLD_TABLES",
    "STATES",
    "Intention",
    "Row",
    "group_rows",
    "parse_intention",
    "read_rows",
    "with_psbt",
]

OLD_TABLES = ("payment", "promised", "typed", "offline", "followed")

STATES = frozenset({"asked", "signed", "sent", "confirmed", "replaced", "failed"})

NEVER_SENT = "no backend has been given it"
"""The `why` of a signed row that never left the machine. Release 2 did not write it."""

LOST = "not known here"
"""The `why` of a failed row that was rebuilt from the record log after the database was lost."""

_PAYEE = re.compile(r"((?:[0-9a-f]{2})+):([0-9]{1,16}|all)")
_HASH = re.compile(r"[0-9a-f]{64}")

# Texts are read as bytes, because sqlite3 raises an error for invalid UTF-8.
_ROWS = """
SELECT number, CAST(intention AS BLOB), made_s, txid, replaces, CAST(state AS BLOB), CAST(why AS BLOB)
FROM payment ORDER BY number
"""


@dataclass(frozen=True, slots=True)
class Intention:
    """What a row was meant to do. `kind` is None if only its transaction, or the row that it replaces, can tell."""

    kind: PaymentKind | None = None
    outputs: tuple[PaymentOutput, ...] = ()
    reference: bytes = b""
    cancels: bool = False
    is_readable: bool = True


@dataclass(frozen=True, slots=True)
class Row:
    """One transaction that an earlier release drafted.

    Attributes:
        made_s: when `state` last changed, or 0 if that is unknown.
        replaces: the txid that this row bumps or cancels, or empty bytes.
        device: the phone on which the payment was entered, or None.
        number: the row's number, or None for a transaction that was stored elsewhere.
        coins: the inputs, as they were stored beside the PSBT.
    """

    txid: bytes
    state: str
    intention: Intention = Intention()
    leaf: str = ""
    made_s: int = 0
    why: str = ""
    replaces: bytes = b""
    device: str | None = None
    offline: bool = False
    number: int | None = None
    psbt: bytes = b""
    coins: tuple[OutPoint, ...] = ()


def parse_intention(text: str) -> tuple[Intention, str]:
    """Parse `KIND [TERM ...] [leaf:NAME]`, and return the intention and the leaf's name."""
    # The leaf comes off first: the user chose its name, which may look like a term.
    head, _, leaf = text.partition(" leaf:")
    match head.split(" "):
        case ["pay"] | ["bump", _]:
            return Intention(), leaf
        case ["pay", *terms]:
            return _paying(terms), leaf
        case ["invoice", payment_hash] if _HASH.fullmatch(payment_hash):
            return Intention(PaymentKind.INVOICE, reference=bytes.fromhex(payment_hash)), leaf
        case ["cancel", *_]:
            return Intention(cancels=True), leaf
        case ["consolidate"]:
            return Intention(PaymentKind.CONSOLIDATE), leaf
        case _:
            return Intention(is_readable=False), leaf


def _paying(terms: list[str]) -> Intention:
    payees = [(bytes.fromhex(match[1]), match[2]) for match in map(_PAYEE.fullmatch, terms) if match]
    if len(terms) == len(payees) == 1 and payees[0][1] == "all":
        return Intention(PaymentKind.SWEEP, (PaymentOutput(payees[0][0], 0),))
    outputs = tuple(PaymentOutput(script, int(sats)) for script, sats in payees if sats != "all")
    is_valid = len(outputs) == len(terms) and all(output.sats <= 2**53 for output in outputs)
    return Intention(PaymentKind.PAY, outputs) if is_valid else Intention(is_readable=False)


def read_rows(book: WalletDb) -> list[Row]:
    """Return the rows, oldest first, without their PSBTs."""
    has_typed, has_offline = _has_table(book, "typed"), _has_table(book, "offline")
    devices = dict(book.rows("SELECT number, CAST(device AS BLOB) FROM typed")) if has_typed else {}
    offline = {number for (number,) in book.rows("SELECT number FROM offline")} if has_offline else set()
    coins = _promised(book)
    return [
        Row(
            txid if txid and len(txid) == 32 else tagged_hash("assent/payment/row", str(number).encode()),
            _text(state),
            *parse_intention(_text(intention)),
            made_s=max(0, made_s or 0),
            why=_text(why),
            replaces=replaces or b"",
            device=_text(devices[number]) if number in devices else None,
            offline=number in offline,
            number=number,
            coins=tuple(coins.get(number, ())),
        )
        for number, intention, made_s, txid, replaces, state, why in book.rows(_ROWS)
    ]


def with_psbt(book: WalletDb, row: Row) -> Row:
    """Return a row with its PSBT, which may be too large to keep for all rows at once."""
    if row.number is None:
        return row
    [(psbt,)] = book.rows("SELECT psbt FROM payment WHERE number = ?", row.number)
    return replace(row, psbt=psbt or b"")


def _promised(book: WalletDb) -> dict[int, list[OutPoint]]:
    query = (
        "SELECT number, txid, vout FROM promised WHERE length(txid) = 32 AND vout BETWEEN 0 AND 0xFFFFFFFF"
    )
    coins: dict[int, list[OutPoint]] = {}
    for number, txid, vout in book.rows(query) if _has_table(book, "promised") else ():
        coins.setdefault(number, []).append(OutPoint(txid, vout))
    return coins


def group_rows(rows: Iterable[Row]) -> list[list[Row]]:
    """Return each payment's rows, oldest first: its first transaction, and then its bumps and cancellations.

    A retry often drafted the very same transaction. Only the newest row of a transaction counts.
    """
    newest: dict[bytes, Row] = {}
    for row in rows:
        newest.pop(row.txid, None)
        newest[row.txid] = row
    groups: dict[bytes, list[Row]] = {}
    for row in newest.values():
        first, seen = row, {row.txid}
        while first.replaces in newest and first.replaces not in seen:
            seen.add(first.replaces)
            first = newest[first.replaces]
        group = groups.setdefault(first.txid, [])
        group.insert(0 if row is first else len(group), row)
    return list(groups.values())


def _has_table(book: WalletDb, name: str) -> bool:
    return bool(book.rows("SELECT 1 FROM sqlite_schema WHERE name = ?", name))


def _text(stored: bytes | None) -> str:
    return (stored or b"").decode(errors="replace")
