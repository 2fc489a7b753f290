"""Pays a wallet's coins to its successor in as few parts as the policies allow, and waits until they confirm.

Each part is an ordinary payment with the key `move-SUCCESSOR-N`, so the wallet service finishes it, `assent bump`
and `assent cancel` apply, and a later run finds it. All parts pay one address, which an owner checks or allows once.
"""

from __future__ import annotations

import time
from collections.abc import Collection, Iterator
from dataclasses import dataclass, field
from itertools import count, takewhile

from assent._client.keeping import NotKept
from assent._client.moving.refusals import Refusal
from assent._client.moving.remains import Remains, remains_of
from assent._client.moving.sizing import Sizer
from assent._client.paying import start_payment
from assent._client.payment_state.refused_coins import COIN_FROZEN, Objection
from assent._client.payment_state.rules.model import OPEN, Payment, Status
from assent._client.payments.commands.command import PaymentCommand
from assent._client.payments.driving import waiting
from assent._client.payments.fees import Fee, choose_rate, terms_of
from assent._client.payments.order import Order
from assent._client.payments.planning.plan import Plan
from assent._client.payments.planning.starting import PaymentPlanner
from assent._client.payments.repeats.other_clients import look_at_other_clients
from assent._client.payments.results.results import PaymentInfo, payment_info
from assent._client.session import ClientSession
from assent._client.syncing.state import SyncedWallet
from assent.events import Event
from cluster.errors import ClusterError, NoQuorum, Waiting
from cluster.protocol.records.client.payments import Origin, PaymentKind, PaymentOutput
from policy.profile.wording import sats
from taproot import OutPoint

__all__ = ["MoveWaits", "PartStarted", "Sweep", "SweepOptions", "move_key", "parts_of"]

_MAX_UNSIGNED = 10
"""How many parts may wait for approval together. A policy's delay then runs for all of them at once."""


@dataclass(frozen=True, slots=True)
class SweepOptions:
    """How to pay. `most_sats` limits one part unless it is 0; see `Order` for `leaf` and `offline`."""

    fee: Fee = field(default_factory=Fee)
    most_sats: int = 0
    leaf: str = ""
    offline: bool = False
    wait_s: float = 0


class PartStarted(Event, frozen=True):
    """A new part of the move is about to be requested. `ready_sats` is all that can be moved now."""

    number: int
    coins: int
    ready_sats: int

    def describe(self) -> str:
        """Return a heading for the payment's summary."""
        coins = f"{self.coins:,} {'coin' if self.coins == 1 else 'coins'}"
        return f"part {self.number}, of {coins}; {sats(self.ready_sats)} is still to be moved"


class MoveWaits(Event, frozen=True):
    """The move waits for new blocks, for these reasons."""

    reasons: tuple[str, ...]

    def describe(self) -> str:
        """Return the reasons."""
        return f"{'; '.join(self.reasons)}; it is safe to stop waiting"


def move_key(successor_id: bytes) -> str:
    """Return the key of the successor's address, with which each part's key also starts."""
    return f"move-{successor_id.hex()[:12]}"


def parts_of(wallet: SyncedWallet, successor_id: bytes) -> tuple[PaymentInfo, ...]:
    """Return the parts of a move so far, oldest first, including stopped ones."""
    ids = list(_part_ids(wallet, successor_id))
    state = wallet.ledger.state(*ids)
    return tuple(payment_info(wallet.ledger, state, state.payments[payment_id]) for payment_id in ids)


def _keyed_ids(wallet: SyncedWallet, successor_id: bytes) -> Iterator[bytes]:
    found = (wallet.ledger.index.with_key(f"{move_key(successor_id)}-{number}") for number in count(1))
    return filter(None, takewhile(bool, found))


def _part_ids(wallet: SyncedWallet, successor_id: bytes) -> Iterator[bytes]:
    """Yield the ids of the parts. A program can give its own payment such a key, which must not pass for one."""
    payments = filter(None, map(wallet.ledger.index.load, _keyed_ids(wallet, successor_id)))
    return (payment.id for payment in payments if payment.record.origin is Origin.TERMINAL)


class Sweep:
    """One run of the sweep from `wallet` to `payee`, an address of the wallet with the id `successor_id`."""

    def __init__(
        self,
        client: ClientSession,
        wallet: SyncedWallet,
        successor_id: bytes,
        payee: PaymentOutput,
        trusted: Collection[str],
        options: SweepOptions,
    ) -> None:
        self._client, self._wallet, self._successor_id = client, wallet, successor_id
        self._payee, self._options = payee, options
        self._sizer = Sizer(client, wallet, trusted, options.most_sats)
        self._refused: set[OutPoint] = set()
        self._started: dict[bytes, tuple[Plan, ClusterError]] = {}
        self._deadline = time.monotonic() + options.wait_s

    def run(self) -> tuple[Remains, Refusal | None]:
        """Move what can be moved before the deadline. Return what remains, and the refusal that holds it back.

        Raises:
            ClusterError: a part was refused, or is still unsigned at the deadline.
        """
        announced: tuple[str, ...] = ()
        while True:
            self._wallet.sync()
            self._wallet.online()
            remains, refusal = self._start_parts()
            if unsent := self._unsent():
                self._await_broadcast(unsent)
                continue
            if refusal is not None or not remains.awaited or time.monotonic() >= self._deadline:
                return remains, refusal
            if remains.awaited != announced:
                self._wallet.progress(MoveWaits(announced := remains.awaited))
            self._await_block()

    def _await_block(self) -> None:
        tip = self._wallet.tip
        while self._wallet.tip == tip and (left_s := self._deadline - time.monotonic()) > 0:
            time.sleep(min(waiting.LOOK_EVERY_S, left_s))
            self._wallet.sync()

    def _start_parts(self) -> tuple[Remains, Refusal | None]:
        wallet, options = self._wallet, self._options
        if self._client.party.need_roster().has_had_several_clients:
            look_at_other_clients(self._client, wallet)
        fee = Fee(choose_rate(wallet, options.fee))
        assert fee.rate_kvb is not None
        while True:
            change_index = wallet.next_change(wallet.ledger.state())
            terms = terms_of(wallet, fee.rate_kvb, change_index, options.leaf, offline=options.offline)
            remains = remains_of(wallet, terms, self._payee.script, self._refused)
            if not remains.movable or len(self._unsent()) >= _MAX_UNSIGNED:
                return remains, None
            number = len(list(_keyed_ids(wallet, self._successor_id))) + 1
            part = self._sizer.next_part(self._sweep_order(number, fee), remains.movable, terms)
            if isinstance(part, Order):
                wallet.progress(
                    PartStarted(number, len(part.coins), sum(c.amount_sats for c in remains.movable))
                )
                self._start(part)
            elif part.is_about_coin:
                self._refused.add(remains.movable[0].outpoint)
                refusing = sum(COIN_FROZEN in codes for codes in part.codes.values())
                objection = Objection.of(wallet.known.wallet, refusing)
                wallet.ledger.refused.store({remains.movable[0].outpoint: objection})
            else:
                return remains, part

    def _sweep_order(self, number: int, fee: Fee) -> Order:
        # With `again`, a part need not conflict with a stopped one: both would pay the successor.
        return Order(
            PaymentKind.SWEEP,
            (self._payee,),
            fee,
            leaf=self._options.leaf,
            offline=self._options.offline,
            again=True,
            is_move=True,
            key=f"{move_key(self._successor_id)}-{number}",
            note=f"move of wallet {self._wallet.known.wallet.charter.name}, part {number}",
        )

    def _start(self, order: Order) -> None:
        """Store and request a part, and wait only for the nodes' first verdicts."""
        command = PaymentCommand(self._wallet, lambda: self._client)
        plan = command.instruct(PaymentPlanner(self._wallet, order))
        if (unsigned := _settle(command, plan)) is not None:
            self._started[plan.payment.id] = plan, unsigned

    def _await_broadcast(self, parts: list[Payment]) -> None:
        """Drive each part while time is left, and raise the error of the first that is still unsigned."""
        errors = []
        for part in parts:
            left_s = max(0.0, self._deadline - time.monotonic())
            command = PaymentCommand(self._wallet, lambda: self._client, wait_s=left_s)
            plan, error = self._started.pop(part.id, (None, None))
            if plan is None or left_s:
                error = _settle(command, plan or start_payment(command, self._repeat_of(part)))
            errors += [error] if error else []
        if errors:
            more = f"; {len(errors)} parts are waiting, see `assent payments`" if len(errors) > 1 else ""
            raise type(errors[0])(f"{errors[0]}{more}", code=errors[0].code)

    def _repeat_of(self, part: Payment) -> Order:
        """Return the order that resumes a part. With another fee rate or leaf, it replaces an unsigned transaction."""
        record, options = part.record, self._options
        leaf = options.leaf or part.attempts[-1].record.leaf
        return Order(
            record.kind, record.outputs, options.fee, leaf=leaf, offline=options.offline, key=record.key
        )

    def _unsent(self) -> list[Payment]:
        """Return the parts that are neither stopped nor on the network."""
        state = self._wallet.ledger.state()
        parts = filter(None, map(state.payments.get, _part_ids(self._wallet, self._successor_id)))
        return [part for part in parts if state.status(part) in OPEN - {Status.BROADCAST}]


def _settle(command: PaymentCommand, plan: Plan) -> ClusterError | None:
    """Drive a part until it is broadcast. Return the reason if it is still open when the command's wait ends."""
    try:
        command.settle(plan, until_confirmed=False)
    except (Waiting, NoQuorum) as error:
        state = command.wallet.ledger.state(plan.payment.id)
        if state.payments[plan.payment.id].stop is not None or isinstance(error, NotKept):
            raise
        return error
    return None
