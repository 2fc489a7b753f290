"""`assent intent`: sign a payment's details in advance, for policies that require it."""

from __future__ import annotations

import time
from functools import partial
from pathlib import Path

import click

from assent._client.addresses.payee_names import check_at_cluster, labelled
from assent._client.parsing.payees import read_payees
from assent._client.parsing.values import coin_of, duration_s, intended_payment
from assent._client.payments.commands.intents import (
    VerifiedIntent,
    drafted_terms,
    make_intent,
    verify_intent_file,
    write_intent_file,
)
from assent._client.syncing.state import SyncedWallet
from assent.cli.common.call import Call, common, passphrase_options
from assent.cli.common.client import client_datadir
from assent.cli.common.psbt_files import need_free
from assent.cli.money.paying import read_with_names, unlockable
from assent.events import Level
from cluster.errors import UsageError
from cluster.protocol.inputs.amounts import amount_sats
from cluster.protocol.inputs.destinations import looks_like_payee
from policy.judging.granting import until
from policy.profile.wording import sats
from taproot import OutPoint, payee_text

__all__ = ["intent"]


@click.group()
def intent() -> None:
    """Create and show payment intents (signed statements of payees and amounts).

    A client signs an intent before it requests the payment. If a policy requires an intent, the payment must
    match it exactly. Each intent is valid for one payment.
    """


@intent.command("make")
@common
@passphrase_options
@click.argument("named", nargs=-1, metavar="PAYEE AMOUNT ...")
@click.option("--wallet", default="", help="Wallet name (needed only if there are several).")
@click.option("--batch", type=click.Path(path_type=Path), help="CSV file of payments, as for `assent pay`.")
@click.option(
    "--to",
    "payees",
    multiple=True,
    metavar="ADDRESS",
    help="Instead of PAYEE: an address, a name, an offer or node:KEY (repeat for each payment).",
)
@click.option(
    "--amount",
    "amounts",
    multiple=True,
    metavar="AMOUNT",
    help="Amount to pay, such as 0.01btc. Give one amount for each --to address, in the same order.",
)
@click.option(
    "--max-fee",
    default="",
    metavar="AMOUNT",
    help="Highest acceptable fee, such as 2_000sat (default: three times the present fee, or 1_000sat).",
)
@click.option(
    "--coin",
    default="",
    metavar="TXID:INDEX",
    help="A UTXO that the transaction must spend, so that the intent cannot be reused (default: one that fits).",
)
@click.option(
    "--expires",
    default="2h",
    show_default=True,
    help="How long the signed intent stays valid, such as 30m or 3d. The nodes must have signed by then.",
)
@click.option(
    "--out",
    required=True,
    type=click.Path(path_type=Path),
    help="File to write the signed payment intent to.",
)
def intent_make(
    call: Call,
    *,
    named: tuple[str, ...],
    wallet: str,
    batch: Path | None,
    payees: tuple[str, ...],
    amounts: tuple[str, ...],
    max_fee: str,
    coin: str,
    expires: str,
    out: Path,
) -> None:
    """Create a payment intent: a signed statement of payees, amounts and maximum fee.

    Some policies require an intent before a node signs. Pass the resulting file to `assent pay --intent`, or to
    `bump`, `cancel` or `sign`. To sign and pay on one device, use `assent pay --sign-intent` instead.

    \b
    Examples:
      assent intent make acme 0.5 BTC --out acme.intent
    """
    if len(payees) != len(amounts):
        raise UsageError(
            f"got {len(payees)} --to but {len(amounts)} --amount; give one of each for every payment",
            code="missing-option",
        )
    life_s, outpoint = duration_s(expires, "--expires"), coin_of(coin, "--coin") if coin else None
    max_fee_sats = amount_sats(max_fee, "--max-fee") if max_fee else None
    need_free(out)
    with unlockable(call, wallet, "sign intents", needs_passphrase=True) as command:
        read = partial(
            _all_payments, call, command.wallet, list(zip(payees, amounts, strict=True)), named, batch
        )
        payments = read_with_names(call, command, read, (*payees, *named))
        if outpoint is None or max_fee_sats is None:
            command.wallet.sync()
            command.wallet.online()
            drafted, fee_sats, is_shared = drafted_terms(command.wallet, payments)
            if is_shared and outpoint is None:
                call.output.talk(
                    "another unused intent names the same coin, so only one can be paid", Level.WARNING
                )
            outpoint, max_fee_sats = outpoint or drafted, max_fee_sats or fee_sats
        charter, labels = command.wallet.known.wallet.charter, command.wallet.labels
        check_at_cluster(command.unlock(), charter, labels, labelled(labels, (*payees, *named)))
        signed = make_intent(
            command.unlock(), command.wallet, outpoint, payments, max_fee_sats=max_fee_sats, life_s=life_s
        )
    write_intent_file(out, signed.message)
    call.output.talk(_text(signed))
    call.output.give({**_facts(signed), "file": str(out)}, str(out))


def _all_payments(
    call: Call, wallet: SyncedWallet, pairs: list[tuple[str, str]], named: tuple[str, ...], batch: Path | None
) -> list[tuple[bytes, int]]:
    payments = [_option_payment(call, wallet, *pair) for pair in pairs]
    return payments + (_payments(call, wallet, named, batch) if named or batch else [])


def _option_payment(call: Call, wallet: SyncedWallet, payee: str, amount: str) -> tuple[bytes, int]:
    if not looks_like_payee(payee) and wallet.labels.addresses_named(payee):
        return _payments(call, wallet, (payee, amount), None)[0]
    return intended_payment(payee, amount, wallet.book.wallet.network.value)


def _payments(
    call: Call, wallet: SyncedWallet, words: tuple[str, ...], batch: Path | None
) -> list[tuple[bytes, int]]:
    asked = read_payees(words, wallet.book.wallet.network, wallet.labels, batch=batch)
    if asked.invoice:
        raise UsageError(
            "a swap's amount is not known in advance; use `assent pay INVOICE --sign-intent`",
            code="invalid-payment",
        )
    for warning in asked.warnings:
        call.output.talk(f"warning: {warning}", Level.WARNING)
    return [(payee.script, payee.sats) for payee in asked.payees]


@intent.command("show")
@common
@click.argument("file", type=click.Path(path_type=Path))
def intent_show(call: Call, *, file: Path) -> None:
    """Verify and show a payment intent (a client's signed statement of payees and amounts).

    FILE comes from `assent intent make`.
    """
    verified = verify_intent_file(client_datadir(call), file)
    call.output.give(_facts(verified), call.output.amounts(_text(verified)))


def _facts(verified: VerifiedIntent) -> dict[str, object]:
    body = verified.intent.body
    return {
        "id": verified.intent.id.hex(),
        "device": verified.client,
        "wallet": verified.wallet,
        "payments": [
            {
                "to": payee_text(payment.script, verified.network),
                "script": payment.script.hex(),
                "amount_sats": payment.amount_sats,
            }
            for payment in body.payments
        ],
        "max_fee_sats": body.max_fee_sats,
        "coin": str(OutPoint(body.outpoint.txid, body.outpoint.vout)),
        "made_at_ms": body.made_at_ms,
        "expires_at_ms": verified.intent.expires_at_ms,
    }


def _text(verified: VerifiedIntent) -> str:
    signed, body = verified.intent, verified.intent.body
    wallet = verified.wallet or f"unknown ({signed.wallet_id.hex()[:16]})"
    rows = [f"intent {signed.id.hex()[:16]} of {verified.client}, wallet {wallet}"]
    rows += [
        f"  pay {sats(payment.amount_sats)} to {payee_text(payment.script, verified.network) or payment.script.hex()}"
        for payment in body.payments
    ] or ["  pay nobody"]
    rows.append(f"  fee at most {sats(body.max_fee_sats)}")
    rows.append(f"  with the coin {OutPoint(body.outpoint.txid, body.outpoint.vout)}")
    expired = " (over)" if signed.expires_at_ms <= time.time_ns() // 1_000_000 else ""
    rows.append(f"  good until {until(signed.expires_at_ms)}{expired}")
    return "\n".join(rows)
