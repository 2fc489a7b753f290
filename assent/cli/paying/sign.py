"""`assent sign`: have the nodes sign a PSBT file, and write the result."""

from __future__ import annotations

from collections.abc import Mapping
from pathlib import Path

import click

from assent._client.parsing.values import duration_s
from assent._client.psbt.sign_psbt import as_usage_error, sign_psbt
from assent._client.signing.signing import SigningResult
from assent.cli.common.call import Call, common, passphrase_options
from assent.cli.common.client import as_client
from assent.cli.common.options import leaf_option, tx_option
from assent.cli.common.psbt_files import PsbtFile, need_free
from assent.events import Level
from cluster.protocol.messages.kinds import NO_ID, Request, SignedMessage
from cluster.protocol.requests.cosign_psbt import with_parts
from policy.profile.spend_words import Unusual

__all__ = ["write_for_cosigner", "sign"]


@click.command()
@common
@passphrase_options
@click.argument("file", type=click.Path(path_type=Path))
@click.option("--wallet", default="", metavar="NAME", help="Wallet to use, if there are several.")
@click.option(
    "--note",
    default="",
    help="Text to show to the owners who are asked to approve the payment. It is marked as unverified.",
)
@click.option(
    "--intent",
    type=click.Path(path_type=Path),
    help=(
        "File with a payment intent (the client's signed statement of payees and amounts) from `assent "
        "intent make`. Some policies require one."
    ),
)
@leaf_option
@click.option(
    "--swap",
    default="",
    metavar="ID",
    help=(
        "If the PSBT pays a Lightning invoice through a swap, give the id from `assent swap offer`. The "
        "nodes can then check the invoice."
    ),
)
@click.option(
    "--out",
    type=click.Path(path_type=Path),
    help="File for the signed PSBT (default: NAME.signed.psbt next to FILE).",
)
@tx_option
@click.option(
    "--timeout",
    default="10m",
    show_default=True,
    metavar="DURATION",
    help="How long this command waits for the nodes.",
)
@click.option(
    "--expires",
    default="24h",
    show_default=True,
    metavar="DURATION",
    help="How long the request stays open for approval.",
)
def sign(
    call: Call,
    *,
    file: Path,
    wallet: str,
    note: str,
    intent: Path | None,
    leaf: str,
    swap: str,
    out: Path | None,
    tx: bool,
    timeout: str,
    expires: str,
) -> None:
    """Have the nodes sign a PSBT.

    FILE is a PSBT in binary, base64 or hex. If the command is interrupted or times out, run it again to resume
    the same request.

    If an external co-signer must sign too, this command writes a partly signed PSBT. Have the co-signer sign
    that file, then pass the result to `assent psbt import`.

    \b
    Examples:
      assent sign payment.psbt
      assent sign payment.psbt --tx
    """
    timeout_s, life_s = duration_s(timeout, "--timeout"), duration_s(expires, "--expires")
    source = PsbtFile.read(file)
    request = Request(source.psbt, note, NO_ID, None if intent is None else _read_intent(intent), leaf)
    target = out or (None if tx else source.beside("signed"))
    with as_client(call, pays=True) as client, as_usage_error(str(file)):
        signed = sign_psbt(
            client,
            wallet,
            request,
            swap_id=swap,
            timeout_s=timeout_s,
            life_s=life_s,
            before_asking=lambda: need_free(target),
        )
        result = signed.signatures
        if result.final is None or result.signed is None:
            write_for_cosigner(call, result, source, out, signed.unusual)
            return
        if target is not None:
            psbt = result.subject.finish(result.signed).psbt
            need_free(target, source.formed(psbt))
            source.write(target, psbt)
            call.output.talk(f"signed PSBT: {target}")
    state = {"state": "final", "txid": result.final.txid_hex, "transaction": result.final.tx.hex()}
    call.output.give(
        _facts(result, state, target, signed.unusual), result.final.tx.hex() if tx else str(target)
    )


def write_for_cosigner(
    call: Call, result: SigningResult, source: PsbtFile, out: Path | None, unusual: Unusual
) -> None:
    """Write the PSBT with the nodes' partial signatures, and tell the user to have the external co-signer sign it."""
    subject, target = result.subject, out or source.beside("cosign")
    charter, missing = subject.wallet.charter, result.missing_cosigners
    psbt = with_parts(subject, result.parts)
    need_free(out, source.formed(psbt))
    source.write(target, psbt)
    leaf = f" --leaf {subject.route.name}" if subject.route.name else ""
    call.output.talk(f"the nodes signed; waiting for {', '.join(missing)} to sign {target}", Level.WARNING)
    call.output.talk(f"then import the result: assent psbt import FILE --wallet {charter.name}{leaf}")
    call.output.give(
        _facts(result, {"state": "cosigning", "waits_for": missing}, target, unusual), str(target)
    )


def _facts(
    result: SigningResult, state: Mapping[str, object], target: Path | None, unusual: Unusual
) -> dict[str, object]:
    subject = result.subject
    return {
        "request_id": subject.request_id.hex(),
        "wallet": subject.wallet.charter.name,
        **state,
        "psbt": None if target is None else str(target),
        "sent_sats": subject.spend.sent_sats,
        "fee_sats": subject.spend.fee_sats,
        "verdicts": result.verdicts.summary(),
        **unusual.facts(),
    }


def _read_intent(file: Path) -> SignedMessage:
    from assent._client.payments.commands.intents import read_intent_file  # it loads the payment planner

    return read_intent_file(file)
