"""Applies the stops that a coordinator has handed back and that the client's log lacks, as after a restore."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from contextlib import closing, suppress

from assent._client.datadir.held_programs import hold_of
from assent._client.datadir.records import reading_records, wallets_of_client
from assent._client.keeping import uses_store
from assent._client.payment_state.database.doubts import open_bills
from assent._client.payment_state.ledger import Ledger
from assent._client.payment_state.rules.model import Payment
from assent._client.payments.all_wallets import AllWallets
from assent._client.payments.authority import Authority
from assent._client.payments.planning.batches import batch_without
from assent._client.session import ClientSession
from assent._client.stops.present import is_withdrawal, revocations, stored_board
from assent._client.stops.tagging import Tagger
from cluster.errors import StateError
from cluster.process.device_connection import now
from cluster.process.party import Party
from cluster.protocol.board.statements import Kept
from cluster.protocol.messages.changes.board import StatementKind
from cluster.protocol.messages.changes.tags import WithdrawnPayment, tag_in
from cluster.protocol.messages.codec import decode
from cluster.protocol.records.client.own import BehindSign, ClientBehind
from cluster.protocol.records.client.payments import StopReason, StopRecord
from cluster.protocol.records.tags import WithdrawalsReturned

__all__ = ["apply_returned_stops", "apply_stops"]

_WITHDRAWN = "a later copy of this client withdrew it"


def apply_stops(client: ClientSession, ledger: Ledger) -> None:
    """Act as `apply_returned_stops` while a wallet is open, and index the result there."""
    with ledger.locked():
        with suppress(
            StateError
        ):  # another wallet's damaged database must not stop a rescue, and the nodes refuse
            apply_returned_stops(client)
        ledger.catch_up()


def apply_returned_stops(client: ClientSession) -> None:
    """Revoke and withdraw what the client's own statements name, and hold it unless it has a state store.

    This takes and keeps the client's lock, uses no network, and can be repeated. The hold is stored first, since it
    covers the payments that are open then.
    """
    party = client.party
    board = stored_board(party, with_receipts=False)
    own_revocations = board.of_kind(StatementKind.REVOCATION, board.me)
    revoked = {stop.tag for stop in revocations(party)} if own_revocations else set()
    if lost := [kept for kept in own_revocations if tag_in(kept.subject) not in revoked]:
        _hold_if_old(party, lost)
        # Imported late: only a restored client needs it.
        from assent._client.tokens.tokens import record_revocations

        record_revocations(party, [tag_in(kept.subject) for kept in lost])
    signed = board.of_kind(StatementKind.TAG_WITHDRAWAL, board.me)
    if running := [kept for kept in signed if board.is_running(kept, now())]:
        with closing(AllWallets(party, wallets_of_client(party))) as wallets:
            _apply_withdrawals(client, [ledger for _, ledger in wallets], running)


def _apply_withdrawals(client: ClientSession, ledgers: Sequence[Ledger], statements: Sequence[Kept]) -> None:
    party = client.party
    lost = [kept for kept in statements if not any(_has_withdrawn(ledger, kept) for ledger in ledgers)]
    if not lost:
        return
    tags, tagger = {tag_in(kept.subject) for kept in lost}, Tagger.of(client.keys)
    # Also later, since a program may submit the key of a payment that this log never had.
    named = [(ledger, payment_id) for ledger in ledgers for payment_id in _tagged(ledger, tagger, tags)]
    seen = _seen_before(party)
    if new := [kept for kept in lost if kept.id not in seen]:
        if any(_is_signed(_carrier(ledger, payment_id)) for ledger, payment_id in named):
            _hold(
                party
            )  # also with a store: a stop would call the payment unpaid, and only the owner can tell
        _hold_if_old(party, new)
        party.append_records(WithdrawalsReturned(now().wall_ms, tuple(kept.id for kept in new)))
    for ledger, payment_id in named:
        _withdraw(client, ledger, payment_id)


def _has_withdrawn(ledger: Ledger, statement: Kept) -> bool:
    """Return True if the log has a statement's withdrawal, or if its owner has since called that payment paid."""
    stop = ledger.index.stop_of(statement.read(WithdrawnPayment).payment)
    return is_withdrawal(stop) or (stop is not None and stop.reason is StopReason.DUPLICATE)


def _tagged(ledger: Ledger, tagger: Tagger, tags: set[bytes]) -> Iterator[bytes]:
    """Yield the ids of the open payments and members of batches that have one of these tags."""
    for bill in open_bills(ledger.book):
        for payment_id, key in ledger.index.keys_of(ledger.index.members(bill.id) or [bill.id]):
            if tagger.tag(payment_id, key) in tags:
                yield payment_id


def _withdraw(client: ClientSession, ledger: Ledger, payment_id: bytes) -> None:
    ledger.catch_up()
    carrier = _carrier(ledger, payment_id)
    if carrier.stop is not None or _is_signed(carrier):
        return
    authority = Authority.of(client, ledger.wallet_id)
    others = batch_without(ledger, authority, payment_id) if carrier.members else ()
    stop = StopRecord(ledger.now_ms(), carrier.id, b"", StopReason.WITHDRAW, _WITHDRAWN)
    client.party.append_records(*others, stop, wallet_id=ledger.wallet_id)


def _carrier(ledger: Ledger, payment_id: bytes) -> Payment:
    state = ledger.state_of(payment_id)
    return state.carrier(state.payments[payment_id])


def _is_signed(payment: Payment) -> bool:
    return any(attempt.raw for attempt in payment.attempts)


def _seen_before(party: Party) -> set[bytes]:
    with reading_records(party):
        bodies = (record.body for record in party.standing if record.kind == "withdrawals-returned")
        return {key for body in bodies for key in decode(body, WithdrawalsReturned).statements}


def _hold_if_old(party: Party, lost: Sequence[Kept]) -> None:
    """A store has all payments, and a recovered client is known to lack what came before its log."""
    forgotten_ms = wallets_of_client(party).forgotten_ms
    if not uses_store(party.datadir) and any(kept.statement.signed_ms > forgotten_ms for kept in lost):
        _hold(party)


def _hold(party: Party) -> None:
    wallets = wallets_of_client(party)
    if any(hold_of(wallets, wallet_id) is None for wallet_id in wallets.by_id):
        party.append_records(ClientBehind(now().wall_ms, BehindSign.STOP))
