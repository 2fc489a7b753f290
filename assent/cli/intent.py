"""`assent intent`: sign a payment's details in advance, for policies that require it."""

from __future__ import annotations

import time
from pathlib import Path

import click

from assent._client.intents import VerifiedIntent, make_intent, verify_intent_file, write_intent_file
from assent._client.values import coin_of, duration_s, intended_payment
from assent.cli.call import Call, common, passphrase_options
from assent.cli.client import as_client, client_datadir
from assent.cli.psbt_files import need_free
from cluster.errors import UsageError
from cluster.protocol.inputs.amounts import amount_sats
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
@click.option("--wallet", default="", help="Wallet name (needed only if there are several).")
@click.option(
    "--to", "payees", multiple=True, metavar="ADDRESS", help="Address to pay (repeat for each payment)."
)
@click.option(
    "--amount",
    "amounts",
    multiple=True,
    metavar="AMOUNT",
    help="Amount to pay, such as 0.01btc. Give one amount for each --to address, in the same order.",
)
@click.option("--max-fee", required=True, metavar="AMOUNT", help="Highest acceptable fee, such as 2_000sat.")
@click.option(
    "--coin",
    required=True,
    metavar="TXID:INDEX",
    help="A UTXO that the transaction must spend. A UTXO can be spent only once, so the intent cannot be reused.",
)
@click.option(
    "--expires",
    default="2h",
    show_default=True,
    help="How long the signed intent stays valid, such as 30m or 2h.",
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
    wallet: str,
    payees: tuple[str, ...],
    amounts: tuple[str, ...],
    max_fee: str,
    coin: str,
    expires: str,
    out: Path,
) -> None:
    """Create a payment intent: a signed statement of payees, amounts and maximum fee.

    Some policies require an intent before a node signs. Pass the resulting file to `assent sign --intent`.
    """
    if len(payees) != len(amounts):
        raise UsageError(
            f"got {len(payees)} --to but {len(amounts)} --amount; give one of each for every payment",
            code="missing-option",
        )
    life_s, outpoint = duration_s(expires, "--expires"), coin_of(coin, "--coin")
    network, max_fee_sats = call.locate("client").network, amount_sats(max_fee, "--max-fee")
    payments = [
        intended_payment(payee, amount, network) for payee, amount in zip(payees, amounts, strict=True)
    ]
    need_free(out)
    with as_client(call) as client:
        signed = make_intent(client, wallet, outpoint, payments, max_fee_sats=max_fee_sats, life_s=life_s)
    write_intent_file(out, signed.message)
    call.output.talk(_text(signed))
    call.output.give({**_facts(signed), "file": str(out)}, str(out))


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
