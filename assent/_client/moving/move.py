"""Carries out a move: makes the successor, checks its policies, sweeps, and says when the old wallet is empty."""

from __future__ import annotations

import time
from collections.abc import Iterator
from typing import ClassVar

from msgspec import Struct

from assent._client.addresses.addresses import NewAddress, keyed_address
from assent._client.datadir.records import wallets_of_client
from assent._client.keeping import keep
from assent._client.moving.policies import check_policies
from assent._client.moving.remains import Left, Remains
from assent._client.moving.successor import Move
from assent._client.moving.sweep import Sweep, SweepOptions, move_key, parts_of
from assent._client.new_wallets.keygen import make_wallet
from assent._client.payment_state.rules.model import OPEN, Status
from assent._client.payments.order import output_of
from assent._client.payments.results.results import PaymentInfo
from assent._client.session import ClientSession
from assent._client.syncing.state import KnownWallet, SyncedWallet, open_wallet
from assent.events import Event, Level
from cluster.devices.client_wallets import ClientWallets, Proposed
from cluster.errors import ClusterError, StateError, Waiting
from cluster.protocol.records.client.moves import MoveRecord
from cluster.protocol.wallets.charter import Charter
from cluster.protocol.wallets.wallet import Wallet
from policy.profile.named_wallets import WALLET
from policy.profile.wording import sats
from taproot import RECEIVE, WalletPath

__all__ = ["DestinationChosen", "MoveResult", "make_successor", "move_coins"]


class MoveResult(Struct, frozen=True):
    """How far a move has come.

    Attributes:
        address: the successor's address that every part pays.
        moved_sats: what the successor has received in confirmed parts, and `fee_sats` what those cost.
        done: the old wallet is empty, and every part is confirmed.
        left: the coins that stay unless the owner acts.
        default: the wallet that this client's commands use if none is named, or None.
    """

    wallet: str
    successor: str
    address: str
    moved_sats: int
    fee_sats: int
    parts: tuple[PaymentInfo, ...]
    done: bool = False
    left: tuple[Left, ...] = ()
    default: str | None = None


class DestinationChosen(Event, frozen=True):
    """Every part of the move pays the successor's receiving address at `index`."""

    level: ClassVar[Level] = Level.APPROVAL
    successor: str
    address: str
    index: int

    def describe(self) -> str:
        """Return the address, and how an owner checks it without trusting this client."""
        return (
            f"the coins go to {self.address}; before approving, compare it with "
            f"`assent address --wallet {self.successor} --index {self.index}` on a node"
        )


def make_successor(client: ClientSession, move: Move, timeout_s: int, life_s: int) -> Wallet:
    """Record the successor, and return it once it exists. See `make_wallet` for the arguments and errors.

    The client's directory must have stayed locked since `move` was planned, or two commands could each propose one.
    """
    successor = move.successor
    if not move.is_recorded:
        _record(client, move, is_finished=False)
    return successor.existing or make_wallet(
        client,
        successor.charter,
        successor.earlier,
        timeout_s,
        life_s,
        manual=True,
        succeeds=move.old.charter.wallet_id,
    )


def move_coins(
    client: ClientSession, move: Move, options: SweepOptions, *, accept_policies: bool, leave_rest: bool
) -> MoveResult:
    """Sweep the old wallet into its finished successor. An error's facts say how far the move has come.

    Args:
        accept_policies: go on although a node may have a looser policy for the successor.
        leave_rest: finish although dust or frozen coins remain.

    Raises:
        Waiting: the move is not finished. Call again to continue.
        Refused: the nodes or their owners do not allow it.
        ConfigError: see `check_policies`.
    """
    old, new = move.charters
    with open_wallet(client.progress, client.party.datadir, KnownWallet.of(move.old), client.party) as wallet:
        check_none_unsent(wallet, client.book, move)
        if not any(part.status in {*OPEN, Status.CONFIRMED} for part in parts_of(wallet, new.wallet_id)):
            check_policies(client, old, new, are_accepted=accept_policies)
        destination = _destination(client, old, new)
        try:
            left = _sweep(client, wallet, new, destination, options).left
            if left and not leave_rest:
                raise _coins_left(old, left)
        except ClusterError as error:
            error.facts = {"move": _result(client, wallet, new, destination), **error.facts}
            raise
        if not move.old.is_moved:
            _record(client, move, is_finished=True)
        keep(client.party)
        for warning in paid_to_given_up(wallet, client.book, move):
            client.progress(warning)
        return _result(client, wallet, new, destination, left, done=not left)


def _destination(client: ClientSession, old: Charter, new: Charter) -> NewAddress:
    name = next(
        name for name, entry in client.book.wallets.items() if entry.charter.wallet_id == new.wallet_id
    )
    client.party.leave()
    label = f"moved from wallet {old.name}"
    try:
        key = move_key(old.wallet_id)
        return keyed_address(client.progress, client.party.datadir, name, key, label, for_move=True)[0]
    except StateError as error:
        if error.code != "no-address-lane":
            raise
        raise StateError(
            f"{error}; the first device must have run `assent wallet take {new.name}` too", code=error.code
        ) from None


def _sweep(
    client: ClientSession, wallet: SyncedWallet, new: Charter, destination: NewAddress, options: SweepOptions
) -> Remains:
    """Run the sweep, and return what remains if that needs neither time nor a change of policy."""
    old, roster = wallet.known.wallet.charter, client.party.need_roster()
    script = client.book.by_id[new.wallet_id].public.script(WalletPath(RECEIVE, destination.index))
    trusted = {roster.name_of(m.identity) for m in old.members if new.participant(m.identity) is not None}
    client.progress(DestinationChosen(new.name, destination.address, destination.index))
    payee = output_of(script, 0, WALLET + new.name)
    remains, refusal = Sweep(client, wallet, new.wallet_id, payee, trusted, options).run()
    if refusal is not None:
        raise refusal.error(old.name, new.name, destination.address)
    if remains.awaited:
        reasons = "; ".join((*remains.awaited, *(left.advice for left in remains.left)))
        raise Waiting(
            f"the move is not finished: {reasons}; run this command again to continue", code="move-unfinished"
        )
    return remains


def _coins_left(old: Charter, left: tuple[Left, ...]) -> Waiting:
    error = Waiting(
        f"wallet {old.name} is not empty: {'; '.join(group.advice for group in left)}", code="move-coins-left"
    )
    error.facts = {"left": left}
    return error


def _record(client: ClientSession, move: Move, *, is_finished: bool) -> None:
    record = MoveRecord(time.time_ns() // 1_000_000, move.successor.charter.wallet_id, is_finished)
    client.party.append_records(record, wallet_id=move.old.charter.wallet_id)


def _result(
    client: ClientSession,
    wallet: SyncedWallet,
    new: Charter,
    destination: NewAddress,
    left: tuple[Left, ...] = (),
    *,
    done: bool = False,
) -> MoveResult:
    parts = parts_of(wallet, new.wallet_id)
    paid = [part for part in parts if part.status is Status.CONFIRMED]
    with wallet.ledger.locked():
        default = wallets_of_client(client.party).default
    return MoveResult(
        wallet=wallet.known.wallet.charter.name,
        successor=new.name,
        address=destination.address,
        moved_sats=sum(part.outputs[0].sats for part in paid),
        fee_sats=sum(attempt.fee_sats for part in paid for attempt in part.attempts if attempt.confirmations),
        parts=parts,
        done=done,
        left=left,
        default=None if default is None else default.charter.name,
    )


# Follows the payments to successors that a move has given up, as after the theft of one of their nodes.


class GivenUpWasPaid(Event, frozen=True):
    """An earlier successor has received coins, and has not been moved itself."""

    level: ClassVar[Level] = Level.WARNING
    given_up: str
    successor: str
    paid_sats: int

    def describe(self) -> str:
        """Return the amount, and the command that moves it on."""
        return (
            f"warning: {sats(self.paid_sats)} went to the earlier successor {self.given_up}, and is NOT part of this "
            f"move; run `assent wallet move --wallet {self.given_up} --to {self.successor}`"
        )


def check_none_unsent(wallet: SyncedWallet, book: ClientWallets, move: Move) -> None:
    """Raise Waiting while an approval could still send coins to an earlier successor."""
    for earlier in _given_up(book, move):
        parts = parts_of(wallet, earlier.charter.wallet_id)
        if unsent := [part.id[:12] for part in parts if part.status in OPEN - {Status.BROADCAST}]:
            commands = ", ".join(
                f"`assent cancel {part} --wallet {move.old.charter.name}`" for part in unsent
            )
            raise Waiting(
                f"payments to the earlier successor {earlier.charter.name} are still open; do NOT approve them, run "
                f"{commands}, and then this command again",
                code="move-unfinished",
            )


def paid_to_given_up(wallet: SyncedWallet, book: ClientWallets, move: Move) -> Iterator[GivenUpWasPaid]:
    """Yield a warning for each earlier successor that may still hold coins of this move."""
    for earlier in _given_up(book, move):
        parts = parts_of(wallet, earlier.charter.wallet_id)
        paid = [part for part in parts if part.status in {Status.BROADCAST, Status.CONFIRMED}]
        if paid and not earlier.is_moved:
            paid_sats = sum(part.outputs[0].sats for part in paid)
            yield GivenUpWasPaid(earlier.charter.name, move.successor.charter.name, paid_sats)


def _given_up(book: ClientWallets, move: Move) -> list[Proposed]:
    ids = set(move.old.successors) - {move.successor.charter.wallet_id}
    return [entry for entry in book.wallets.values() if entry.charter.wallet_id in ids]
