"""Sees a sole owner's payment withdrawn after `assent refuse`. The wallet service does that, if it runs."""

from __future__ import annotations

import sys
import time
from collections.abc import Callable
from contextlib import suppress

import click

from assent._client.datadir.records import wallets_of_client
from assent._client.payment_state.rules.model import Status
from assent._client.payments.commands.command import PaymentCommand
from assent._client.payments.driving.refused_here import WITHDRAWN_BY_REFUSAL, plan_withdrawal
from assent._client.payments.driving.waiting import has_service
from assent._client.payments.results.listing import find_payment
from assent._client.payments.results.results import PaymentInfo
from assent._client.relayed.connection import ServiceConnection
from assent._client.relayed.reading import fetch_payments
from assent._client.session import ClientSession
from assent._client.syncing.state import open_wallet
from assent.cli.common.call import Call
from assent.cli.common.channel_wallets import wallet_with_payment
from assent.cli.common.client import client_datadir, terminal_keys
from assent.cli.money.options import is_relayed
from assent.cli.money.paying import is_started_by_hand
from assent.cli.money.results import late_signature_text
from assent.events import Level, ignore
from cluster.admin.control.pending import RequestShown
from cluster.errors import ClusterError, ConfigError, UsageError, one_line
from cluster.process.party import opened

__all__ = ["is_withdrawn", "withdraw_refused", "withdrawal_text"]

_LOOKS, _PAUSE_S = 12, 0.25


def withdraw_refused(call: Call, request: RequestShown) -> PaymentInfo | None:
    """Return the payment that was told to stop, or None. The refusal stands in any case."""
    try:
        with suppress(click.Abort, ConfigError, UsageError):  # no passphrase, no client, or not its payment
            return _at_first_device(call, request) if is_relayed(call) else _here(call, request)
    except ClusterError as error:
        call.output.talk(f"the payment's withdrawal is not confirmed: {error}", Level.WARNING)
    return None


def is_withdrawn(payment: PaymentInfo) -> bool:
    """Return True if a payment has stopped and freed its coins."""
    return payment.status in (Status.WITHDRAWN, Status.FAILED)


def withdrawal_text(payment: PaymentInfo) -> str:
    """Say what has become of a payment that was told to stop."""
    short_id = payment.id[:12]
    if not is_withdrawn(payment):
        why = f": {one_line(payment.explanation)}" if payment.explanation else ""
        return f"payment {short_id} is not withdrawn yet{why}; `assent payments {short_id}` shows its status"
    text = f"payment {short_id} is withdrawn, and its coins are free"
    return "\n".join(filter(None, [text, late_signature_text(payment)]))


def _may_read_passphrase(call: Call) -> bool:
    """Return False for a script without a passphrase, which must meet no prompt."""
    if not call.passphrase.asks:
        return True
    if call.output.as_json or not (sys.stdin.isatty() and is_started_by_hand()):
        return False
    call.output.talk("It is refused. Enter the passphrase to withdraw the payment too, or press Ctrl-C.")
    return True


def _here(call: Call, request: RequestShown) -> PaymentInfo | None:
    with opened(client_datadir(call), "client") as party:
        book = wallets_of_client(party)
        known = wallet_with_payment(party, book, request.wallet or "", None)
        with open_wallet(ignore, party.datadir, known, party) as wallet:
            party.leave()
            if has_service(wallet):
                return _await_service(lambda: find_payment(wallet, request.txid or ""))
            if (planner := plan_withdrawal(wallet, request.id)) is None:
                return None
            keys = terminal_keys(party) if call.passphrase.asks else None
            if keys is None and not _may_read_passphrase(call):
                return None
            session = ClientSession(ignore, party, keys or party.keys(call.unlock(party.datadir)), book)
            command = PaymentCommand(wallet, lambda: session)
            return command.settle(command.instruct(planner), until_confirmed=False).payment


def _at_first_device(call: Call, request: RequestShown) -> PaymentInfo | None:
    service = ServiceConnection.open(call.locate(), request.wallet or "")
    return _await_service(lambda: fetch_payments(service, request.id, 0)[0][0])


def _await_service(fetch: Callable[[], PaymentInfo]) -> PaymentInfo | None:
    """Return a payment once the service has stopped it, or None if that does not happen within a few seconds."""
    for _ in range(_LOOKS):
        if (
            payment := fetch()
        ).status is not Status.AWAITING_APPROVAL or payment.kind not in WITHDRAWN_BY_REFUSAL:
            break
        time.sleep(_PAUSE_S)
    return payment if is_withdrawn(payment) else None
