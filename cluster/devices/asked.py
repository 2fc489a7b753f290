"""What a client asked for before, from its own records: only what is about one coin is read again.

A client makes thousands of payments, each with up to half a megabyte of PSBT. So a command reads the letter of a
request only where it may be the one that is meant, and keeps none of the others in memory.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from dataclasses import dataclass

from cluster.machine.restoring import sense_made_of
from cluster.messages.codec import open_inner
from cluster.messages.kinds import Kind, Request, SignedMessage, SignerPart
from cluster.records.journal import ClosedRecord, CosigningRecord, FinalRecord, RequestRecord, read
from cluster.records.log import Body, Record
from cluster.requests.bad_request import BadRequest
from cluster.requests.subject import Signed, Subject, read_once
from cluster.wallets.wallet import Wallet

__all__ = ["Asked", "asked_before", "same_request"]

_ENDS = frozenset({"cosigning", "final", "closed"})


@dataclass(slots=True)
class Asked:
    """One request that this client made: its letter, and how it ended, if it has."""

    subject: Subject
    request: SignedMessage
    expires_at_ms: int
    closed: str = ""
    signed: Signed | None = None
    parts: tuple[SignerPart, ...] = ()

    def apply(self, entry: Body) -> None:
        """Take a record about it into account: as it is written, and again when it is read."""
        match entry:
            case CosigningRecord(parts=parts):
                self.parts = parts
            case FinalRecord():
                self.signed = Signed(entry.signatures, entry.signers)
            case ClosedRecord(code=code):
                self.closed = code
            case _:
                pass


def asked_before(
    records: Iterable[Record], wallets: Mapping[bytes, Wallet], *coins: bytes
) -> dict[bytes, Asked]:
    """The requests that spend one of these coins, by request id; ValueError when one of them makes no sense.

    Args:
        coins: the txids (32 bytes, internal order) that created them. Every PSBT that spends one has these bytes in
            it, whatever its version.
        wallets: the client's, by wallet id.
    """
    found: dict[bytes, Asked] = {}
    for height, record in enumerate(records):
        is_about = record.kind == "request" and any(coin in record.body for coin in coins)
        if is_about or (found and record.kind in _ENDS):
            with sense_made_of(record, height):
                _take(record, wallets, found)
    return found


def _take(record: Record, wallets: Mapping[bytes, Wallet], found: dict[bytes, Asked]) -> None:
    entry = read(record)
    match entry:
        case RequestRecord(request=request):
            message = open_inner(request, Kind.REQUEST)
            assert isinstance(message.body, Request)
            # One library: it was written down when one had read it, and what the second refuses must not lock the coin.
            try:
                about = read_once(wallets[record.wallet_id], message.body, message.header.sender)
            except BadRequest:
                return  # nor must what an earlier release read and this one refuses
            found[about.request_id] = Asked(about, request, message.header.expires_at_ms)
        case CosigningRecord() | FinalRecord() | ClosedRecord() if entry.request_id in found:
            found[entry.request_id].apply(entry)
        case _:
            pass


def same_request(before: Iterable[Asked], subject: Subject, wall_ms: int) -> Asked | None:
    """Return the earlier request with the same PSBT that is signed, by all or by all nodes, or still alive.

    Another PSBT of the same transaction is another request: the nodes would judge what the user was not shown. The one
    exception protects a co-signer's key: once its nonces were signed with, only that result is ever given out.
    """
    # Of two commands that waited for one request, one may have given it up and the other heard of its signature.
    going_on = (asked for asked in before if asked.signed is not None or not asked.closed)
    mine = [asked for asked in going_on if asked.subject.spend_id == subject.spend_id]
    committed = [asked for asked in mine if asked.subject.offers.pubnonces & subject.offers.pubnonces]
    psbt_id = subject.psbt_id
    alike = [
        asked
        for asked in mine
        if (asked.subject.psbt_id, asked.subject.note, asked.subject.intent)
        == (psbt_id, subject.note, subject.intent)
    ]
    same = committed or [asked for asked in alike if asked.subject.offers == subject.offers]
    signed = [asked for asked in (*alike, *committed) if asked.signed is not None]
    went_out = [asked for asked in same if asked.parts]
    alive = [asked for asked in same if asked.expires_at_ms > wall_ms and asked.subject.psbt_id == psbt_id]
    return next(iter((*reversed(signed), *went_out, *reversed(alive))), None)
