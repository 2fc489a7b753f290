"""The options by which a payment gets an intent, and the advice for one that lacks it."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path

import click

from assent._client.payment_state.refused_coins import refusal_codes
from assent._client.payment_state.rules.model import Payment
from assent._client.payments.commands.command import PaymentCommand
from assent._client.payments.commands.intents import read_intent_file
from assent._client.payments.order import Intending
from assent._client.payments.repeats.repeats import passes_key_on
from cluster.errors import ClusterError
from cluster.protocol.records.client.payments import PaymentKind, Role
from taproot import Network, script_to_address

__all__ = ["advising_on_intents", "intending_of", "intent_options"]

_Command = Callable[..., None]


def intent_options(command: _Command) -> _Command:
    """Add `--intent` and `--sign-intent` to a command."""
    given = click.option(
        "--intent",
        type=click.Path(path_type=Path),
        metavar="FILE",
        help="Send this file from `assent intent make`, for a policy that demands an intent.",
    )
    signs = click.option(
        "--sign-intent",
        is_flag=True,
        help="Sign the intent here, on a device that the policy names. This needs the passphrase.",
    )
    return given(signs(command))


def intending_of(file: Path | None, *, signs: bool) -> Intending:
    """Read the values of `--intent` and `--sign-intent`."""
    return Intending(None if file is None else read_intent_file(file), signs)


@contextmanager
def advising_on_intents(command: PaymentCommand, role: Role) -> Iterator[None]:
    """Add what to type to an error of the `with` block that an intent would solve. `role` is the command's."""
    try:
        yield
    except ClusterError as error:
        _advise(command, error, role)
        raise


def _advise(command: PaymentCommand, error: ClusterError, role: Role) -> None:
    payment = command.wallet.ledger.index.load(command.payment_id or b"")
    if payment is None or not payment.attempts:
        return
    codes = refusal_codes(payment.attempts[-1]) if error.code == "refused-by-nodes" else ()
    if error.code != "intent-needed" and not any(code.startswith("policy-intent") for code in codes):
        return
    make = _make_command(payment, role, command.wallet.book.wallet.network)
    advice = (
        "if the policy names this device under `intents`, repeat this command with --sign-intent; "
        f"otherwise run `{make}` on a device that it names, and add --intent FILE here"
    )
    ledger = command.wallet.ledger
    keeps_key = passes_key_on(ledger, ledger.state_of(payment.id), payment)
    if role is Role.PAY and payment.stop is not None and payment.record.key and not keeps_key:
        advice += f"; either way, add --replaces {payment.short_id} and give a new --key"
    error.args = (f"{error}; {advice}",)


def _make_command(payment: Payment, role: Role, network: Network) -> str:
    outputs = () if role is Role.CANCEL else payment.record.outputs
    payees = "".join(f" {script_to_address(o.script, network)} {o.sats}sat" for o in outputs)
    if outputs and (len(outputs) > 1 or payment.record.kind is not PaymentKind.PAY):
        payees = " PAYEE AMOUNT ..."
    if role is Role.PAY and outputs:
        return f"assent intent make{payees} --out FILE"
    coin = min(payment.paying[-1].inputs)
    return f"assent intent make{payees} --coin {coin} --max-fee AMOUNT --out FILE"
