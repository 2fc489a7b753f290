"""What the commands that start, bump or cancel a payment share: the wallet, the confirmation and the passphrase."""

from __future__ import annotations

import os
import sys
from collections.abc import Callable, Iterator, Sequence
from contextlib import AbstractContextManager, contextmanager, nullcontext, suppress
from typing import TYPE_CHECKING

from assent._client.addresses.payee_names import (
    ask_own_node,
    learn_from_cluster,
    learn_from_own_node,
    with_learned_names,
)
from assent._client.client_device import reject_viewer
from assent._client.datadir.records import wallets_of_client
from assent._client.payments.commands.command import PaymentCommand
from assent._client.payments.commands.own_wallets import OwnWallets
from assent._client.payments.results.results import Outcome
from assent._client.session import ClientSession
from assent._client.syncing.state import KnownWallet, open_wallet
from assent.cli.common.call import Call
from assent.cli.common.channel_wallets import wallet_with_payment
from assent.cli.common.client import client_datadir, terminal_keys
from assent.cli.common.one_passphrase import OnePassphrase
from assent.cli.common.prompts import confirmed_by_user
from cluster.errors import PeerError, Refused, UsageError
from cluster.process.party import Party, opened
from cluster.protocol.keys.seed import ConnectionKeys

if TYPE_CHECKING:
    from cluster.admin.control.pending import RequestShown

__all__ = [
    "approving_here",
    "is_started_by_hand",
    "paying",
    "read_with_names",
    "unlockable",
    "unpaid_on_usage_error",
]


@contextmanager
def paying(
    call: Call,
    wallet: str | KnownWallet,
    *,
    wait_s: int,
    confirms: bool,
    replacing: bool = False,
    needs_passphrase: bool = False,
    key: str | None = None,
    payment: str | None = None,
) -> Iterator[PaymentCommand]:
    """Open a wallet without syncing it, and yield a command for it. Errors in the block get `payment` and `outcome`.

    Args:
        confirms: an unlocked terminal may ask for confirmation. Any other terminal confirms with the passphrase.
        replacing: the command bumps or cancels, so it has no outcome until it has found its payment.
        needs_passphrase: ask for it even in an unlocked terminal.
        key: the command's `--key`.
        payment: the payment to change, by which `wallet_with_payment` finds a wallet that is not named.
    """
    with unlockable(
        call,
        wallet,
        "make or change payments",
        wait_s=wait_s,
        confirms=confirms,
        needs_passphrase=needs_passphrase,
        payment=payment,
    ) as command:
        command.is_timed = True
        with command.reporting_outcome(needs_payment=replacing, key=key), _advising(call, command):
            yield command


@contextmanager
def unlockable(
    call: Call,
    wallet: str | KnownWallet,
    action: str,
    *,
    wait_s: int = 0,
    confirms: bool = False,
    needs_passphrase: bool = False,
    payment: str | None = None,
    reads_receipts: bool = False,
) -> Iterator[PaymentCommand]:
    """Yield a command as `paying` does, whose errors get no facts. `action` is what a viewer is told it cannot do.

    A receiver may run a command that only `reads_receipts`.
    """
    with opened(client_datadir(call), "client") as party:
        party.need_roster()
        if not (reads_receipts and party.receiver):
            reject_viewer(party, action)
        book = wallets_of_client(party)
        known = wallet_with_payment(party, book, wallet, payment) if isinstance(wallet, str) else wallet
        with open_wallet(call.output.report, party.datadir, known, party) as opened_wallet:
            owner = _Owner(call, party, may_ask=confirms, needs_passphrase=needs_passphrase)
            yield PaymentCommand(
                opened_wallet,
                lambda: ClientSession(call.output.report, party, owner.keys(), book),
                owner.confirm if owner.is_present else None,
                wait_s,
            )


@contextmanager
def unpaid_on_usage_error(*, may_be_paid: bool = False) -> Iterator[None]:
    """Give a UsageError in the `with` block the outcome `not_paid`, for options that are read before the wallet.

    With `may_be_paid` the outcome is None, because the command may repeat an earlier payment.
    """
    try:
        yield
    except UsageError as error:
        error.facts = {"payment": None, "outcome": None if may_be_paid else Outcome.NOT_PAID}
        raise


def read_with_names[T](call: Call, command: PaymentCommand, read: Callable[[], T], typed: Sequence[str]) -> T:
    """Read the payees, and ask the nodes for any name that has no label here yet."""
    wallet, datadir = command.wallet, call.locate("client")
    charter, labels = wallet.known.wallet.charter, wallet.labels
    if any(map(labels.addresses_named, typed)):
        ask_own_node(datadir, charter, labels)  # a name may have passed from a removed payee to a new one
    wallets = sorted(set(typed).intersection(OwnWallets(wallet, None).names()))
    if wallets and not ask_own_node(datadir, charter, labels):
        try:
            learn_from_cluster(command.unlock(), charter, labels)
        except (PeerError, UsageError) as error:
            raise UsageError(
                f"cannot learn whether a listed payee is called {wallets[0]} too ({error}); "
                f"to pay the wallet, write wallet:{wallets[0]}",
                code="ambiguous-payee",
            ) from None
    return with_learned_names(
        read,
        typed,
        labels,
        lambda: learn_from_own_node(datadir, charter, labels),
        lambda: learn_from_cluster(command.unlock(), charter, labels),
    )


class _Owner:
    """The user of a command, who confirms a summary by typing the passphrase, or `yes` in an unlocked terminal."""

    def __init__(self, call: Call, party: Party, *, may_ask: bool, needs_passphrase: bool) -> None:
        self._call, self._party = call, party
        self._keys: ConnectionKeys | None = None
        if call.passphrase.asks and not needs_passphrase:
            self._keys = terminal_keys(party)
        is_typed = call.passphrase.asks and sys.stdin.isatty()
        asks_if_unlocked = may_ask and not call.output.as_json and is_started_by_hand()
        self.is_present = is_typed and (self._keys is None or asks_if_unlocked)

    def keys(self) -> ConnectionKeys:
        """Return the client's keys, reading the passphrase if that is still needed."""
        if self._keys is None:
            self._keys = self._party.keys(self._call.unlock(self._party.datadir))
        return self._keys

    def confirm(self) -> None:
        """Have the user confirm the summary that was just shown. Raise Refused if they do not."""
        if self._keys is None:
            self._call.output.talk("Go ahead? Enter the passphrase to confirm, or press Ctrl-C to stop.")
            self.keys()
        elif not confirmed_by_user("Go ahead? Type yes"):
            raise Refused("not confirmed, so nothing was changed", code="not-confirmed")


def approving_here(call: Call, is_own: Callable[[RequestShown], bool] | None) -> AbstractContextManager[None]:
    """Ask for this node's approval during the block, if `call` keeps its passphrase and `is_own` is given."""
    if is_own is None or not isinstance(call, OnePassphrase):
        return nullcontext()
    from assent.cli.money.own_approval import asking_owner  # imported late: no script needs it

    return asking_owner(call, is_own)


def is_started_by_hand() -> bool:
    """Return True if an interactive shell runs this command in the foreground, so that no script meets a prompt."""
    with suppress(OSError, ValueError):
        return sys.stdin is not None and os.tcgetpgrp(sys.stdin.fileno()) == os.getpid() != os.getsid(0)
    return False


@contextmanager
def _advising(call: Call, command: PaymentCommand) -> Iterator[None]:
    """Tell the user that the payment goes on if Ctrl-C interrupts the `with` block."""
    try:
        yield
    except KeyboardInterrupt:
        if not call.output.given and command.is_stored and not call.output.interruption_advice:
            call.output.interruption_advice = f"nothing was undone; {command.advice()}"
        raise
