"""Lets programs use a wallet of a held client again; see `assent._client.datadir.held_programs`."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from contextlib import contextmanager
from itertools import chain

from msgspec import Struct

from assent._client.addresses.addresses import gap_start
from assent._client.addresses.lanes import start_lane, stored_history
from assent._client.datadir.held_programs import HoldReason, hold_of
from assent._client.datadir.records import wallet_of, wallets_of_client
from assent._client.hold.deciding import Decided, Decisions
from assent._client.hold.review import HoldReview, review_hold
from assent._client.keeping import keep_all
from assent._client.payment_state.upkeep import refresh
from assent._client.payments.authority import Authority
from assent._client.payments.commands.missed_requests import ask_for_missed
from assent._client.syncing.state import KnownWallet, SyncedWallet, synced_wallet
from assent.events import Progress
from cluster.errors import Refused, StateError, UsageError
from cluster.io.storage.datadir import DataDir
from cluster.process.party import opened
from cluster.protocol.keys.seed import Seed
from cluster.protocol.members.lanes import is_reserve
from cluster.protocol.records.client.own import ProgramsResumed
from cluster.protocol.records.journal import AddressRecord
from taproot import RECEIVE

__all__ = ["Resumed", "list_hold", "resume_programs"]


class Resumed(Struct, frozen=True):
    """Programs may use `wallet`, and get no address below `next_index`. `still_held` names those that they may not.

    `paid` and `unpaid` have the ids of the payments that were decided, and `undecided` of those that stay held.
    """

    wallet: str
    next_index: int
    still_held: tuple[str, ...]
    paid: tuple[str, ...] = ()
    unpaid: tuple[str, ...] = ()
    undecided: tuple[str, ...] = ()


def list_hold(progress: Progress, datadir: DataDir, name: str) -> HoldReview:
    """Sync a wallet, and return what `resume_programs` would show. Raise ChainError if the sync fails."""
    with _caught_up(progress, datadir, name) as wallet:
        wallet.online()
        return review_hold(wallet.ledger)


def resume_programs(
    progress: Progress,
    datadir: DataDir,
    name: str,
    next_index: int | None,
    confirm: Callable[[], bool],
    decide: Callable[[HoldReview], Decisions],
    unlock: Callable[[DataDir], Seed],
) -> Resumed:
    """Store that the addresses below `next_index` were handed out, and let programs go on. This can be repeated.

    `decide` asks the owner which held payments are paid, and `confirm` to accept that missed keys are forgotten.
    `unlock` is called only if the rest of a batch needs a new one.

    Raises:
        Refused: the owner does not confirm.
        UsageError: the index is beyond the gap limit or is None while programs are held, or a decision is invalid.
        ChainError: an old copy cannot sync, and so cannot list what it has missed.
        StateError: the list changed while the owner was asked.
    """
    with _caught_up(progress, datadir, name) as wallet:
        _check_index(wallet, next_index or 0)
        review = review_hold(wallet.ledger)
        if next_index is None and review.reason is not None:
            raise UsageError(
                f"programs are held in wallet {review.wallet}, so give --next-index: one more than the highest "
                "address index that a program was given, or 0 if none was",
                code="missing-option",
            )
        if review.payments or review.reason not in (None, HoldReason.NO_HISTORY):
            wallet.online()
        decisions = decide(review)
        if review.reason is not None and not confirm():
            raise Refused("not confirmed, so nothing was changed", code="not-confirmed")
        authority = None
        if _checked(wallet, review, decisions).needs_authority:
            authority = _authority(wallet, unlock(datadir))
        with wallet.ledger.locked():
            decided = _checked(wallet, review, decisions)
            if next_index is not None:
                _start_reserve_lane(wallet, next_index)
            resumed = _store(wallet, next_index or 0, decided, authority)
    keep_all(datadir)
    return resumed


@contextmanager
def _caught_up(progress: Progress, datadir: DataDir, name: str) -> Iterator[SyncedWallet]:
    with opened(datadir, "client") as party:
        known = KnownWallet.of(wallet_of(wallets_of_client(party), name))
        with synced_wallet(progress, datadir, known, party) as wallet:
            ask_for_missed(None, wallet)
            yield wallet


def _checked(wallet: SyncedWallet, review: HoldReview, decisions: Decisions) -> Decided:
    with wallet.ledger.locked():
        if review_hold(wallet.ledger) != review:
            raise StateError(
                "the list of spends and held payments has changed meanwhile; run this command again",
                code="concurrent-payment",
            )
        return Decided(wallet.ledger, decisions)


def _authority(wallet: SyncedWallet, seed: Seed) -> Authority:
    party = wallet.ledger.party
    assert party is not None  # only a client has payments
    return Authority(party.keys(seed).identity(), party.need_roster().cluster_id, wallet.ledger.wallet_id)


def _check_index(wallet: SyncedWallet, next_index: int) -> None:
    entry = wallet.ledger.client_wallets().of_wallet(wallet.ledger.wallet_id)
    end = wallet.book.wallet.gap_end(RECEIVE, next_receive=gap_start(entry, wallet.book))
    if next_index > end:
        wallet.online()  # without a sync, the gap starts too early
        raise UsageError(
            f"--next-index {next_index} is beyond the gap limit, which ends at {end}; if that many "
            f"addresses were handed out, first run `assent address --used {next_index}`",
            code="index-beyond-gap",
        )


def _start_reserve_lane(wallet: SyncedWallet, next_index: int) -> None:
    """Give an enabled client its addresses, since the first client that it would ask is gone."""
    ledger, party = wallet.ledger, wallet.ledger.party
    if party is not None and is_reserve(stored_history(party), party.part.identity):
        start_lane(party, wallets_of_client(party).of_wallet(ledger.wallet_id), next_index, ledger.now_ms())


def _store(wallet: SyncedWallet, next_index: int, decided: Decided, authority: Authority | None) -> Resumed:
    ledger, book = wallet.ledger, wallet.book
    skipped = [AddressRecord(ledger.now_ms(), next_index - 1)] if next_index else []
    ledger.append([*skipped, *decided.records(authority), ProgramsResumed(ledger.now_ms())])
    refresh(ledger)
    with book.writing():
        book.scans.recheck_handed_out()
    wallets = ledger.client_wallets()
    paid = chain(*decided.paid.values(), decided.paid_invoices)
    return Resumed(
        wallet.known.wallet.charter.name,
        max(ledger.used.next_address, book.next_index(RECEIVE)),
        tuple(name for name, entry in wallets.wallets.items() if hold_of(wallets, entry.charter.wallet_id)),
        paid=tuple(payment.id.hex() for payment in paid),
        unpaid=tuple(payment.id.hex() for payment in decided.unpaid),
        undecided=tuple(payment.id.hex() for payment in decided.undecided),
    )
