"""Finds a client's earlier requests in its record log, by the coins that they spend.

A client makes thousands of payments, each with a PSBT of up to 512 kB. A command therefore parses only the
requests that may spend its coins, and keeps no others in memory.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from dataclasses import dataclass

from cluster.protocol.machine.restoring import replaying
from cluster.protocol.messages.codec import open_inner
from cluster.protocol.messages.kinds import Kind, Request, SignedMessage, SignerPart
from cluster.protocol.records.journal import ClosedRecord, CosigningRecord, FinalRecord, RequestRecord
from cluster.protocol.records.log import Body, Record
from cluster.protocol.records.table import read
from cluster.protocol.requests.bad_request import BadRequest
from cluster.protocol.requests.proof_requests import MAGIC
from cluster.protocol.requests.subject import Signed, Subject, read_once
from cluster.protocol.wallets.wallet import Wallet

__all__ = ["ClientRequest", "proofs_with", "requests_spending", "same_request", "stored_request"]

_OUTCOME_KINDS = frozenset({"cosigning", "final", "closed"})


@dataclass(slots=True)
class ClientRequest:
    """A request that this client made: its signed message and its outcome so far."""

    subject: Subject
    request: SignedMessage
    expires_at_ms: int
    closed: str = ""
    signed: Signed | None = None
    parts: tuple[SignerPart, ...] = ()

    def apply(self, entry: Body) -> None:
        """Update the request's outcome (partly signed, signed or closed) from one record of the client's log."""
        match entry:
            case CosigningRecord(parts=parts):
                self.parts = parts
            case FinalRecord():
                self.signed = Signed(entry.signatures, entry.signers)
            case ClosedRecord(code=code):
                self.closed = code
            case _:
                pass


def requests_spending(
    records: Iterable[Record], wallets: Mapping[bytes, Wallet], *coins: bytes
) -> dict[bytes, ClientRequest]:
    """Return the requests that spend one of these coins, by request id. Raise ValueError for an invalid record.

    Args:
        wallets: the client's wallets, by wallet id.
        coins: the txids (32 bytes, internal byte order) that created the coins. A PSBT of any version
            contains the txids of its inputs, so records are filtered on these bytes before parsing.
    """
    requests: dict[bytes, ClientRequest] = {}
    for height, record in enumerate(records):
        may_spend = record.kind == "request" and any(coin in record.body for coin in coins)
        if may_spend or (requests and record.kind in _OUTCOME_KINDS):
            with replaying(record, height):
                _apply_record(record, wallets, requests)
    return requests


def proofs_with(records: Iterable[Record], wallet: Wallet, words: str) -> list[ClientRequest]:
    """Return a wallet's requests for proofs whose texts contain `words`. Raise ValueError for an invalid record."""
    own = (record for record in records if record.wallet_id == wallet.wallet_id)
    likely = (record for record in own if record.kind != "request" or MAGIC in record.body)
    requests = requests_spending(likely, {wallet.wallet_id: wallet}, words.encode()).values()
    return [it for it in requests if it.subject.proof is not None and words in it.subject.proof.text]


def stored_request(record: Record, wallet: Wallet) -> ClientRequest | None:
    """Parse one `request` record. Return None if this release rejects it, and raise ValueError if it is malformed."""
    requests: dict[bytes, ClientRequest] = {}
    _apply_record(record, {record.wallet_id: wallet}, requests)
    return next(iter(requests.values()), None)


def _apply_record(
    record: Record, wallets: Mapping[bytes, Wallet], requests: dict[bytes, ClientRequest]
) -> None:
    entry = read(record)
    match entry:
        case RequestRecord(request=request):
            message = open_inner(request, Kind.REQUEST)
            assert isinstance(message.body, Request)
            # Parse with one library only, as when it was stored: a request that the second rejects must not
            # lock the coin.
            try:
                subject = read_once(wallets[record.wallet_id], message.body, message.header.sender)
            except BadRequest:
                return  # nor must a request that is stored but no longer passes the checks
            requests[subject.request_id] = ClientRequest(subject, request, message.header.expires_at_ms)
        case CosigningRecord() | FinalRecord() | ClosedRecord() if entry.request_id in requests:
            requests[entry.request_id].apply(entry)
        case _:
            pass


def same_request(before: Iterable[ClientRequest], subject: Subject, wall_ms: int) -> ClientRequest | None:
    """Return an earlier request with the same PSBT that is signed, partly signed or still open, or None.

    A different PSBT of the same transaction counts as a new request; otherwise the nodes would judge a PSBT
    that the user was not shown. The exception is a PSBT that repeats an external cosigner's nonces. If the
    nodes have already signed with those nonces, that earlier request is returned, because signing twice with
    one nonce would leak the cosigner's key.
    """
    # If two commands waited for one request, one may have closed it while the other received its signature.
    usable = (asked for asked in before if asked.signed is not None or not asked.closed)
    same_spend = [asked for asked in usable if asked.subject.spend_id == subject.spend_id]
    committed = [asked for asked in same_spend if asked.subject.offers.pubnonces & subject.offers.pubnonces]
    psbt_id = subject.psbt_id
    alike = [
        asked
        for asked in same_spend
        if (asked.subject.psbt_id, asked.subject.note, asked.subject.names, asked.subject.intent)
        == (psbt_id, subject.note, subject.names, subject.intent)
    ]
    same = committed or [asked for asked in alike if asked.subject.offers == subject.offers]
    signed = [asked for asked in (*alike, *committed) if asked.signed is not None]
    partly_signed = [asked for asked in same if asked.parts]
    alive = [asked for asked in same if asked.expires_at_ms > wall_ms and asked.subject.psbt_id == psbt_id]
    return next(iter((*reversed(signed), *partly_signed, *reversed(alive))), None)
