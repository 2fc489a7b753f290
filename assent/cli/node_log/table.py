"""Writes the entries of a node's log as CSV: a row for each payee of a request, and one for any other entry."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping

from assent._client.books.cells import csv_line, escape
from assent._device.node_log.entries import Change, Entry, Payee, Reply, RequestEntry
from assent.cli.node_log.text import party_words

__all__ = ["COLUMNS", "csv_lines"]

COLUMNS = (
    *("time", "wallet", "kind", "outcome", "id", "txid", "address", "name", "sats", "fee", "requester"),
    *(
        "approved_by",
        "not_counted",
        "rejected_by",
        "reported_signers",
        "policy",
        "policy_version",
        "policy_digest",
    ),
    *("details", "unverified_name", "unverified_note", "unverified_change_sats", "record"),
    *("is_verified", "replaces", "repeats", "repeated_sats", "left_sats", "own_wallet", "is_dated_by_bundle"),
)

_BYTE_ORDER_MARK = "\ufeff"

_Row = Mapping[str, str | int | None]


def csv_lines(entries: Iterable[Entry]) -> Iterator[str]:
    """Yield the header and the rows, each with its line ending."""
    yield _BYTE_ORDER_MARK + csv_line(COLUMNS)
    for entry in entries:
        common = _common(entry)
        for row in _request_rows(entry) if isinstance(entry, RequestEntry) else [_change_row(entry)]:
            cells = {**common, **row}
            yield csv_line([entry.time, *(_cell(cells.get(column)) for column in COLUMNS[1:])])


def _cell(value: str | int | None) -> str:
    return escape(value) if isinstance(value, str) else "" if value is None else str(value)


def _flag(value: bool) -> str:
    return "yes" if value else "no"


def _common(entry: Entry) -> _Row:
    row: _Row = {"wallet": entry.wallet, "kind": entry.kind, "id": entry.id, "record": entry.record}
    row = {**row, "is_dated_by_bundle": _flag(entry.is_dated_by_bundle)}
    if (policy := entry.policy) is None:
        return row
    return {**row, "policy": policy.name, "policy_version": policy.version, "policy_digest": policy.digest}


def _change_row(change: Change) -> _Row:
    return {"approved_by": ", ".join(change.by), "details": "\n".join((change.summary, *change.details))}


def _request_rows(entry: RequestEntry) -> Iterator[_Row]:
    """Yield the rows of a request. The columns add up: only the first row has the fee, and a repeat has none."""
    grant = [f"grant {entry.grant[:16]}"] if entry.grant else []
    shared: _Row = {
        "outcome": entry.outcome.value,
        "txid": entry.txid,
        "requester": entry.requester,
        "approved_by": ", ".join([*map(party_words, entry.approved_by), *grant]),
        "not_counted": ", ".join(map(_uncounted, entry.not_counted)),
        "rejected_by": ", ".join(map(party_words, entry.rejected_by)),
        "reported_signers": ", ".join(entry.reported_signers),
        "unverified_note": entry.unverified_note,
        "is_verified": _flag(entry.is_verified),
        "replaces": " ".join(entry.replaces),
        "repeats": entry.repeats,
    }
    totals: _Row = {} if entry.repeats else {"fee": entry.fee_sats, "left_sats": entry.left_sats}
    outputs = [
        _payee_cells(payee, "repeated_sats" if entry.repeats else "sats", entry) for payee in entry.payees
    ]
    outputs += [_payee_cells(payee, "unverified_change_sats", entry) for payee in entry.unverified_change]
    outputs += [{"address": address, "details": entry.proof_text} for address in entry.proof_addresses]
    for index, cells in enumerate(outputs or [{}]):
        yield {**shared, **cells, **(totals if index == 0 else {})}


def _uncounted(reply: Reply) -> str:
    return f"{party_words(reply)}: {reply.why}"


def _payee_cells(payee: Payee, column: str, entry: RequestEntry) -> _Row:
    swap = f"a swap for {payee.swap_to}{'' if entry.is_verified else ' (unverified)'}"
    return {
        "address": payee.address,
        "name": payee.name,
        "own_wallet": payee.own_wallet,
        "unverified_name": payee.unverified_name,
        "details": swap if payee.swap_to else "",
        column: payee.sats,
    }
