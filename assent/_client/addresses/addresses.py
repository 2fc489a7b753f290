"""Hand out receiving addresses, each only once.

A client takes its next address from its own indexes (see `Lane`), above all that it has handed out and all
that the chain shows as paid. It also records which addresses other software has used, so that the wallet
looks for payments beyond them.
"""

from __future__ import annotations

import time

from msgspec import Struct

from assent._client.addresses.findable import declared_at, gap_starts, next_findable
from assent._client.addresses.lanes import receiving_lane, start_lane, stored_history
from assent._client.datadir.held_programs import HoldReason, check_not_held, hold_of
from assent._client.datadir.records import wallet_of, wallets_of_client
from assent._client.datadir.wallets import require_complete, running_wallet
from assent._client.keeping import keep, kept_client
from assent._client.payment_state.database.address_keys import count_of_token, index_of_key
from assent._client.syncing.state import KnownWallet, SyncedWallet, open_wallet, synced_wallet
from assent.events import Progress
from cluster.admin.control.replies import AddressWindow
from cluster.admin.facts import address_window, findable_index, wallet_moved
from cluster.devices.client_wallets import Proposed
from cluster.errors import ChainError, Refused, UsageError
from cluster.io.storage.datadir import DataDir
from cluster.io.walletdb.bip329 import MAX_LABEL_CHARS
from cluster.io.walletdb.database import WalletDb
from cluster.process.device_connection import check_member
from cluster.process.party import Party, opened
from cluster.protocol.members.thefts import deposit_warning
from cluster.protocol.records.client.payments import MAX_KEY_CHARS, AddressKeyRecord
from cluster.protocol.records.client.tokens import TokenRecord
from cluster.protocol.records.journal import AddressRecord, UsedRecord
from cluster.protocol.wallets.wallet import Wallet
from taproot import RECEIVE, WalletPath

__all__ = [
    "NewAddress",
    "address_at",
    "address_for_key",
    "check_may_hand_out",
    "findable_address",
    "gap_start",
    "hand_out_address",
    "keyed_address",
    "last_address",
    "mark_used",
    "new_address",
    "process_address",
    "process_gap_end",
]

_GAP_ADVICE = (
    "known keys still work; for new ones, pay any amount to an address from `assent receive` and wait for one "
    "confirmation; if your program did not ask for so many, revoke its token"
)
_REUSED = (
    "this address was handed out before, because this device cannot check later ones; "
    "`assent receive` on the first device gives a new one"
)
_NEXT_UNPAID = "SELECT coalesce(max(place) + 1, 0) FROM coin WHERE branch = ? AND place < ?"


class NewAddress(Struct, frozen=True):
    """A receiving address that has just been handed out.

    `warning` is "" if the wallet was synced with the chain first, and the client is not held as an old copy.
    Otherwise it says what is not known.
    `theft` is "" unless a stolen node has a share, and then says not to pay into the wallet.
    `is_old_copy` is True if the client is held as an old copy, which may have handed out this address before.
    `is_reused` is True if it is an old address, for a device that could not check a new one.
    """

    address: str
    index: int
    warning: str = ""
    theft: str = ""
    is_old_copy: bool = False
    is_reused: bool = False


def hand_out_address(
    party: Party,
    wallet: SyncedWallet,
    *,
    strict: bool = True,
    for_device: bool = False,
    below: int | None = None,
) -> NewAddress:
    """Record and return the client's next receiving address. Call this right after a sync of `wallet`.

    The client's data directory is locked for the duration, and unlocked afterwards. The caller waits for the state
    store. With `for_device`, the last tenth
    of the gap limit is not used, so that a stolen device cannot leave this client without addresses. If the next index
    is not under `below`, an old address is returned instead.

    Raises:
        ChainError: the sync failed, and the wallet was recovered or imported, so any address may have been paid.
            Without `strict`, this is only a warning.
        UsageError: the wallet has been moved, or the address would be beyond the gap limit.
        AuthenticationError: this device has been removed.
        StateError: an owner has not confirmed a backup of the wallet yet.
    """
    try:
        entry = wallets_of_client(party).of_wallet(wallet.known.wallet.wallet_id)
        check_may_hand_out(party, entry)
        # A stored height alone proves little: the first scan may have stopped halfway.
        is_unknown = entry.is_imported and (wallet.book.height < 0 or not entry.next_address)
        if strict and wallet.trouble and is_unknown:
            raise ChainError(
                "this wallet was recovered or imported, and only the chain shows which of its addresses were "
                f"paid: {wallet.trouble}",
                code="used-addresses-unknown",
            )
        if below is not None and _next_index(party, entry, wallet.book) >= below:
            from assent._client.addresses.reuse import index_to_reuse  # imported late: few wallets get here

            index = index_to_reuse(wallet, receiving_lane(party, entry), below)
            address = wallet.book.wallet.address(WalletPath(RECEIVE, index))
            return NewAddress(address, index, _REUSED, _theft(party, entry), is_reused=True)
        if for_device:
            _check_some_are_left(party, entry, wallet.book, "run `assent receive` on the first device")
        return _hand_out(party, entry, wallet.book, wallet.trouble)
    finally:
        party.leave()


def new_address(
    progress: Progress, datadir: DataDir, name: str, *, sync: bool = True, strict: bool = True
) -> NewAddress:
    """Sync the client's wallet `name`, and then act as `hand_out_address`. Without `sync`, use what is stored."""
    with kept_client(datadir) as party:
        entry = wallet_of(wallets_of_client(party), name)
        check_may_hand_out(party, entry)
        with WalletDb.opened(datadir, require_complete(entry.wallet)) as book:
            if not sync:
                return _hand_out(party, entry, book, "the wallet was not synced")
            if _may_skip_sync(party, entry, book):
                return _hand_out(party, entry, book, "`assent balance` syncs it")
        with synced_wallet(progress, datadir, KnownWallet.of(entry), party) as wallet:
            return hand_out_address(party, wallet, strict=strict)


def address_for_key(
    party: Party,
    wallet: SyncedWallet,
    key: str,
    label: str = "",
    *,
    for_program: bool = True,
    token: TokenRecord | None = None,
    for_move: bool = False,
) -> tuple[NewAddress, bool]:
    """Return the receiving address that has this key, and True if this call handed it out. This uses no network.

    The caller waits for the state store.
    `wallet` must have been opened with `party`. The address gets `label` unless it has one. With `for_program`, the
    last tenth of the gap limit is not used, so that a stolen token cannot leave this client without addresses.
    The address counts against the limit of `token`. A held client hands out only the address `for_move`.

    Raises:
        Refused: programs must wait for the owner, or the token has too many unpaid addresses.
        ChainError: the wallet was recovered or imported and never synced, so any address may have been paid.
        UsageError: the key or the label is invalid, the wallet has been moved, or the gap limit is reached.
        AuthenticationError: this device has been removed.
        StateError: an owner has not confirmed a backup of the wallet yet.
    """
    _check_key_and_label(key, label)
    with wallet.ledger.locked():
        check_may_hand_out(party, wallet.ledger.client_wallets().of_wallet(wallet.ledger.wallet_id))
        known = _known_address(party, wallet, key)
        if known is None and not for_move:
            check_not_held(wallet.ledger.client_wallets(), wallet.ledger.wallet_id)
        new = known or _hand_out_for_key(party, wallet, key, token, for_program=for_program)
        if label and not wallet.labels.get("addr", new.address):
            wallet.labels.put("addr", new.address, label)
    return new, known is None


def keyed_address(
    progress: Progress,
    datadir: DataDir,
    name: str,
    key: str,
    label: str = "",
    *,
    sync: bool = True,
    for_program: bool = False,
    for_move: bool = False,
) -> tuple[NewAddress, bool]:
    """Act as `address_for_key` for the client's wallet `name`. With `sync`, sync it if the key is new."""
    _check_key_and_label(key, label)
    with kept_client(datadir) as party:
        entry = wallet_of(wallets_of_client(party), name)
        require_complete(entry.wallet)
        with open_wallet(progress, datadir, KnownWallet.of(entry), party) as wallet:
            if not sync:
                wallet.trouble = "the wallet was not synced"
            elif index_of_key(wallet.book, key) is None and not _may_skip_sync(party, entry, wallet.book):
                wallet.sync()
            return address_for_key(party, wallet, key, label, for_program=for_program, for_move=for_move)


def last_address(datadir: DataDir, name: str) -> tuple[str, int] | None:
    """Return the last address that the client handed out, with its index, or None if there is none."""
    with kept_client(datadir) as party:
        entry = wallet_of(wallets_of_client(party), name)
        check_may_hand_out(party, entry)
    index = entry.next_address - 1
    return (findable_address(datadir, entry, index), index) if index >= 0 else None


def findable_address(datadir: DataDir, entry: Proposed, index: int) -> str:
    """Return a client's receiving address at `index`. Raise UsageError if a recovery would not find it."""
    wallet = require_complete(entry.wallet)
    return _address_within_gap(wallet, index, gap_starts(datadir, wallet, entry.declared_used)[RECEIVE])


def address_at(datadir: DataDir, name: str, index: int) -> str:
    """Return the receiving address at `index` of a client's wallet. New addresses will be above it."""
    with kept_client(datadir) as party:
        entry = wallet_of(wallets_of_client(party), name)
        check_may_hand_out(party, entry)
        with WalletDb.opened(datadir, require_complete(entry.wallet)) as book:
            return _record(party, entry, book, index)


def process_address(datadir: DataDir, name: str, index: int | None) -> tuple[str, int]:
    """Return a receiving address and its index from a running node or coordinator (default: the first unused)."""
    summary, _, wallet = running_wallet(datadir, name)
    if summary.is_moved:
        raise wallet_moved(summary.name)
    start = gap_starts(datadir, wallet, declared_at(summary))[RECEIVE]
    index = findable_index(wallet.with_used(summary.next_receive, 0), index, start)
    return wallet.public.address(WalletPath(RECEIVE, index)), index


def process_gap_end(datadir: DataDir, name: str) -> int:
    """Return the first index that `process_address` refuses."""
    summary, _, wallet = running_wallet(datadir, name)
    return gap_starts(datadir, wallet, declared_at(summary))[RECEIVE] + wallet.public.gap_limit


def mark_used(datadir: DataDir, name: str, next_receive: int, next_change: int) -> AddressWindow:
    """Mark all receive addresses below `next_receive` and all change addresses below `next_change` as used.

    Return the range of addresses that the client's wallet `name` now scans. A later client or viewer that has no
    indexes of its own yet gets them, from `next_receive` on. This shows no address, so it also serves a recovered
    wallet that lacks an acknowledgement, whose coins must still be found.
    """
    with opened(datadir, "client") as party:
        entry = wallet_of(wallets_of_client(party), name)
        wallet = KnownWallet.of(entry).wallet
        try:
            wallet.check_claimed_use(next_receive, next_change)
        except ValueError as error:
            raise UsageError(str(error)) from None
        wallet = wallet.with_used(next_receive, next_change)
        at_ms = time.time_ns() // 1_000_000
        lane = start_lane(party, entry, next_receive, at_ms) if next_receive else None
        # A lane's start lies above unpaid addresses, and no other device scans from there.
        is_start = lane is not None and lane.start == next_receive
        party.append_records(
            UsedRecord(at_ms, *wallet.next_indexes),
            UsedRecord.by_owner(at_ms, 0 if is_start else next_receive, next_change),
            wallet_id=wallet.wallet_id,
        )
    with WalletDb.opened(datadir, wallet) as book, book.writing():
        book.scans.recheck_handed_out()  # other software may have handed them out long ago
    keep(party)
    return address_window(wallet)


def check_may_hand_out(party: Party, entry: Proposed) -> None:
    """Raise ClusterError if this device was removed or the wallet has been moved."""
    if party.roster_store is not None:
        check_member(party)
    if entry.refuses_deposits:
        # Only this client's own move names the successor. One that a peer names could be a thief's.
        successor = wallets_of_client(party).by_id.get(entry.successors[-1]) if entry.is_moved else None
        advice = "ask its owners for the new wallet, and fetch that with `assent wallet take`"
        if successor is not None:
            advice = f"use wallet {successor.charter.name}"
        override = (
            f"if no share was stolen, `assent wallet reopen --wallet {entry.charter.name}` overrides this"
        )
        raise wallet_moved(entry.charter.name, f"{advice}; {override}")


def _may_skip_sync(party: Party, entry: Proposed, book: WalletDb) -> bool:
    # A first sync with public peers downloads every header, which a new wallet need not wait for.
    return book.height < 0 and not party.config.chain and not entry.is_imported


def _check_key_and_label(key: str, label: str) -> None:
    if not (0 < len(key) <= MAX_KEY_CHARS and key.isprintable()):
        raise UsageError(f"a key must have 1 to {MAX_KEY_CHARS} printable characters", code="invalid-key")
    if len(label) > MAX_LABEL_CHARS or not label.isprintable():
        raise UsageError(
            f"a label must have at most {MAX_LABEL_CHARS} printable characters", code="invalid-label"
        )


def _known_address(party: Party, wallet: SyncedWallet, key: str) -> NewAddress | None:
    if (index := index_of_key(wallet.book, key)) is None:
        return None
    theft = _theft(party, wallets_of_client(party).of_wallet(wallet.ledger.wallet_id))
    return NewAddress(wallet.book.wallet.address(WalletPath(RECEIVE, index)), index, theft=theft)


def _hand_out_for_key(
    party: Party, wallet: SyncedWallet, key: str, token: TokenRecord | None, *, for_program: bool
) -> NewAddress:
    wallets, book = wallets_of_client(party), wallet.book
    entry = wallets.of_wallet(wallet.ledger.wallet_id)
    never_synced = wallet.ledger.synced_s is None
    if never_synced and entry.is_imported:
        raise ChainError(
            "this wallet was recovered or imported, and only the chain shows which of its addresses were paid; "
            "sync it with `assent balance` first",
            code="used-addresses-unknown",
        )
    if for_program:
        _check_some_are_left(party, entry, book, _GAP_ADVICE)
    complete, index, now_ms = (
        require_complete(entry.wallet),
        _next_index(party, entry, book),
        wallet.ledger.now_ms(),
    )
    address = _address_within_gap(complete, index, gap_start(entry, book))
    keyed = AddressKeyRecord(now_ms, key, index, token.id if token else None)
    if token is not None:
        _check_token_has_some_left(party, entry, book, token)
    wallet.ledger.append([AddressRecord(now_ms, index), keyed])
    why_unsynced = wallet.trouble or ("`assent balance` syncs it" if never_synced else "")
    return NewAddress(address, index, _warning(book, why_unsynced), _theft(party, entry))


def _next_index(party: Party, entry: Proposed, book: WalletDb) -> int:
    start, gap = gap_start(entry, book), book.wallet.gap_limit
    # Peers' reports and distant payments must not use up the gap, or this client could hand out nothing.
    reported = require_complete(entry.wallet).next_receive
    paid = book.scalar(_NEXT_UNPAID, RECEIVE, start + gap)
    unused = max(entry.next_address, start, paid, reported if reported < start + gap // 2 else 0)
    return receiving_lane(party, entry).first(unused)


def _check_some_are_left(party: Party, entry: Proposed, book: WalletDb, advice: str) -> None:
    wallet = require_complete(entry.wallet)
    unpaid, limit = _next_index(party, entry, book) - gap_start(entry, book), wallet.public.gap_limit
    if unpaid >= limit - limit // 10:
        raise UsageError(
            f"{unpaid:_} addresses in a row are unpaid, which is close to the gap limit of {limit:_}; {advice}",
            code="index-beyond-gap",
        )


def _check_token_has_some_left(party: Party, entry: Proposed, book: WalletDb, token: TokenRecord) -> None:
    """Count only the addresses above the last paid one, so that a shop's abandoned orders do not add up."""
    if (limit := token.max_unpaid) is None:
        return
    limit = limit or max(1, book.wallet.gap_limit * 3 // 4 // receiving_lane(party, entry).count)
    if count_of_token(book, token.id, gap_start(entry, book)) >= limit:
        raise Refused(
            f"this token already has {limit:,} unpaid addresses in a row; {_GAP_ADVICE}",
            code="too-many-unpaid",
        )


def _hand_out(party: Party, entry: Proposed, book: WalletDb, why_unsynced: str) -> NewAddress:
    index = _next_index(party, entry, book)
    address = _record(party, entry, book, index)
    old_copy = _old_copy_warning(party, entry)
    warning = "; ".join(filter(None, (old_copy, _warning(book, why_unsynced))))
    return NewAddress(address, index, warning, _theft(party, entry), is_old_copy=bool(old_copy))


def _old_copy_warning(party: Party, entry: Proposed) -> str:
    hold = hold_of(wallets_of_client(party), require_complete(entry.wallet).wallet_id)
    if hold is None or hold.reason is HoldReason.NO_HISTORY:
        return ""
    return (
        "the client seems to be an old copy, and may have given this address to somebody else; "
        "run `assent service resume` there, and take another"
    )


def _theft(party: Party, entry: Proposed) -> str:
    return "" if party.roster_store is None else deposit_warning(stored_history(party), entry.charter)


def _warning(book: WalletDb, why_unsynced: str) -> str:
    if not why_unsynced:
        return ""
    when = f" after block {book.height}" if book.height >= 0 else ", because the wallet was never synced"
    return f"cannot tell whether this address was paid{when} ({why_unsynced})"


def _record(party: Party, entry: Proposed, book: WalletDb, index: int) -> str:
    """Record that the address at `index` is handed out, and return it."""
    wallet = require_complete(entry.wallet)
    address = _address_within_gap(wallet, index, gap_start(entry, book))
    if index >= entry.next_address:
        party.append_records(AddressRecord(time.time_ns() // 1_000_000, index), wallet_id=wallet.wallet_id)
    return address


def gap_start(entry: Proposed, book: WalletDb) -> int:
    """Return the index from which unpaid addresses count against the gap limit."""
    return next_findable(book, RECEIVE, entry.declared_used[RECEIVE])


def _address_within_gap(wallet: Wallet, index: int, start: int) -> str:
    return wallet.public.address(WalletPath(RECEIVE, findable_index(wallet, index, start)))
