"""Moves coins for a channel from another wallet of this client, and waits until they confirm.

A move is an ordinary payment with the key `channels-WALLET-N`, so the wallet service finishes it, `assent bump` and
`assent cancel` apply, and a repeated command finds it. None starts while the one before it is open, and it conflicts
with one that was stopped.
"""

from __future__ import annotations

import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass, replace
from itertools import count

from assent._client.addresses.addresses import address_for_key
from assent._client.datadir.records import wallet_of
from assent._client.payment_state.duplicates import paid_for
from assent._client.payment_state.rules.machine import PaymentState
from assent._client.payment_state.rules.model import OPEN, Payment
from assent._client.payments.all_wallets import all_wallets
from assent._client.payments.commands.command import PaymentCommand
from assent._client.payments.driving import steps, waiting
from assent._client.payments.fees import Fee
from assent._client.payments.order import Order, output_of
from assent._client.payments.planning.starting import PaymentPlanner
from assent._client.syncing.state import KnownWallet, SyncedWallet, open_wallet
from cluster.errors import ChainError, Refused, UsageError, Waiting
from cluster.protocol.records.client.payments import Origin, PaymentKind, PaymentOutput
from cluster.protocol.wallets.channel_wallet import is_channel_wallet
from policy.profile.named_wallets import WALLET
from policy.profile.wording import rate, sats
from taproot import RECEIVE, WalletPath

__all__ = ["Move", "Moves", "Savings", "check_exit_rate", "savings_of", "worth_moving_sats"]

_MAX_UNSEEN_RATE_KVB = 100_000
"""The highest exit rate for which savings move unattended. The host names the rate, and could empty them with it."""

_LEAST_MOVE_VB = 3_000
"""A move is at least the fee for this size, about 20 times its own, since policies limit the share of the fee."""


@dataclass(frozen=True, slots=True)
class Savings:
    """The wallet from which coins may be moved. Unless the user has named it, `agrees` asks first."""

    name: str
    agrees: Callable[[], bool] | None = None


def savings_of(wallet: SyncedWallet, name: str | None, agrees: Callable[[], bool] | None) -> Savings | None:
    """Return the wallet `name`, or else the default wallet if a user can be asked. Raise if `name` has no savings."""
    with wallet.ledger.locked():
        book = wallet.ledger.client_wallets()
    if name is None:
        default = book.default
        is_other = default is not None and not is_channel_wallet(default.charter)
        return Savings(default.charter.name, agrees) if default and is_other and agrees else None
    # An empty name is usually a script's unset variable.
    if not name or wallet_of(book, name).charter.wallet_id == wallet.ledger.wallet_id:
        raise UsageError("--from must name another wallet than the channel's own", code="conflicting-options")
    return Savings(name)


def worth_moving_sats(missing_sats: int, rate_kvb: int) -> int:
    """Return the amount to move for `missing_sats` at this fee rate."""
    return max(missing_sats, _LEAST_MOVE_VB * rate_kvb // 1000)


def check_exit_rate(command: PaymentCommand, rate_kvb: int, amount_sats: int) -> None:
    """Raise Refused if the host names a high exit rate, and nobody will confirm the move that it causes."""
    if rate_kvb > _MAX_UNSEEN_RATE_KVB and command.confirm is None:
        raise Refused(
            f"no coins moved: the host says that exit_rate is {rate(rate_kvb)}, and above "
            f"{rate(_MAX_UNSEEN_RATE_KVB)} you must confirm the move of {sats(amount_sats)}; check the "
            "members' policies, and run this command at a terminal",
            code="not-confirmed",
        )


@dataclass(frozen=True, slots=True)
class Move:
    """A stored move from the wallet `source`."""

    source: str
    state: PaymentState
    payment: Payment

    @property
    def is_final(self) -> bool:
        """True if its result can no longer change."""
        return self.state.is_final(self.payment)

    @property
    def mined_txid(self) -> bytes:
        """The txid by which it, or the stopped move that it replaces, is in a block, or empty bytes."""
        paid = paid_for(self.state, self.payment)
        return b"" if paid is None else self.state.paying_txid(paid)


class Moves:
    """The moves into a command's wallet. `wait_s` is their own waiting time, if they do not share the command's."""

    def __init__(self, command: PaymentCommand, wait_s: float | None) -> None:
        self._command, self._wait_s = command, wait_s
        self.last, self._next_key = self._find()

    def _find(self) -> tuple[Move | None, str]:
        ledger, last = self._command.wallet.ledger, None
        with all_wallets(ledger) as wallets:
            for number in count(1):
                key = f"channels-{ledger.wallet_id.hex()[:12]}-{number}"
                if (keyed := next(wallets.with_key(key), None)) is None:
                    break
                source, payment_id = keyed
                state = wallets[source].state(payment_id)
                # A program can give its own payment such a key.
                if state.payments[payment_id].record.origin is Origin.TERMINAL:
                    last = Move(source, state, state.payments[payment_id])
        return last, key

    def finish_last(self) -> None:
        """Wait for the last move if it is open, and raise as `start` does."""
        assert self.last is not None
        record = self.last.payment.record
        with self._paying_from(self.last.source) as command:
            command.sync()
            command.wallet.online()
            state = command.wallet.ledger.state(record.id)
            if state.status(state.payments[record.id]) in OPEN:
                command.confirm = None  # the user has confirmed it
                self._pay(command, Order(record.kind, record.outputs, key=record.key))

    def start(
        self, source: str, amount_sats: int, fee: Fee, note: str, on_agreed: Callable[[], None]
    ) -> None:
        """Pay the channel wallet, and return once it has the confirmed coin. Raise Waiting if time is up first."""
        output, last = self._output(amount_sats), self.last
        order = Order(PaymentKind.PAY, (output,), fee, key=self._next_key, note=note)
        if last is not None and not last.is_final and not last.mined_txid:
            order = replace(order, replaces=last.payment.id.hex())
        with self._paying_from(source) as command:
            _once_agreed(command, on_agreed)
            try:
                self._pay(command, order)
            except (ChainError, Refused) as error:
                if error.code != "not-confirmed":
                    error.args = (f"moving {sats(amount_sats)} from wallet {source}: {error}",)
                error.facts = {}
                raise

    def _output(self, amount_sats: int) -> PaymentOutput:
        """Return the output. Its address changes only once it is paid, so that owners can allow it after a refusal."""
        wallet, party = self._command.wallet, self._command.unlock().party
        key = f"channels-after-{wallet.book.next_confirmed_index(RECEIVE)}"
        address, _ = address_for_key(party, wallet, key, "from savings", for_program=False)
        if address.theft:
            raise Refused(f"no coins moved: {address.theft}", code="channel-refused")
        script = wallet.known.wallet.public.script(WalletPath(RECEIVE, address.index))
        return output_of(script, amount_sats, WALLET + wallet.known.wallet.charter.name)

    def _pay(self, command: PaymentCommand, order: Order) -> None:
        planner = PaymentPlanner(command.wallet, order)
        command.prepare(planner)
        plan = command.instruct(planner)
        command.settle(plan)
        state = command.wallet.ledger.state(plan.payment.id)
        payment = state.payments[plan.payment.id]
        if not state.confirmations(payment):
            raise Waiting(
                f"no channel was opened yet: payment {payment.short_id}, which moves {sats(order.outputs[0].sats)} "
                "for it, is not confirmed; run this command again to continue, which moves nothing more",
                code="channel-waiting",
            )

    @contextmanager
    def _paying_from(self, source: str) -> Iterator[PaymentCommand]:
        """Yield a command of the wallet `source`, and then sync the channel wallet at least as far."""
        outer, started = self._command, time.monotonic()
        client, wallet = outer.unlock(), outer.wallet
        wait_s = max(0.0, outer.deadline - started) if self._wait_s is None else self._wait_s
        known = KnownWallet.of(wallet_of(client.book, source))
        wallet.disconnect()
        with open_wallet(wallet.progress, client.party.datadir, known, client.party) as savings:
            yield PaymentCommand(savings, outer.unlock, outer.confirm, wait_s)
            height = savings.book.height
        _sync_to(wallet, height)
        self.last, self._next_key = self._find()
        if self._wait_s is not None:
            outer.extend_wait(time.monotonic() - started)


def _once_agreed(command: PaymentCommand, then: Callable[[], None]) -> None:
    """Call `then` between the user's confirmation and the storing of the payment, or now if nobody is asked."""
    if (confirm := command.confirm) is None:
        then()
        return

    def confirm_first() -> None:
        confirm()
        then()

    command.confirm = confirm_first


def _sync_to(wallet: SyncedWallet, height: int) -> None:
    deadline = time.monotonic() + steps.STALL_S
    while True:
        wallet.sync()
        wallet.online()
        if wallet.book.height >= height:
            return
        if time.monotonic() >= deadline:
            raise Waiting(
                f"the chain backend has not shown block {height:,} yet; run this command again to continue",
                code="channel-waiting",
            )
        time.sleep(waiting.LOOK_EVERY_S)
