"""`assent rescue`: in an emergency, sweep all of a wallet's coins to the rescue address listed in its policies."""

from __future__ import annotations

from pathlib import Path

import click

from assent._client.boards import rescuer_of
from assent._client.rescue import (
    SignedRescue,
    finish_without_coordinator,
    rescue_with_coordinator,
    sign_without_coordinator,
)
from assent._client.rescue_sweep import (
    Sweep,
    build_sweep,
    list_coins,
    report_channel_wallets,
    wallet_to_rescue,
)
from assent._client.values import duration_s
from assent.cli.call import Call, common, passphrase_options
from assent.cli.money.paying import paying
from assent.cli.output import Output
from assent.cli.psbt_files import PsbtFile
from assent.cli.sign import write_for_cosigner
from assent.events import Level
from cluster.errors import UsageError
from cluster.process.config import read_config
from cluster.storage.files import write_public
from policy.profile.spend_words import Unusual
from policy.profile.units import RATE, NotAQuantity

__all__ = ["rescue"]

_PATH = click.Path(path_type=Path)


@click.command()
@common
@passphrase_options
@click.option("--wallet", default="", help="Wallet name (needed only if there are several).")
@click.option(
    "--coins",
    "scan_file",
    type=_PATH,
    help="File that lists the coins to sweep: the JSON output of Bitcoin Core's `scantxoutset`.",
)
@click.option(
    "--coin",
    "coins",
    multiple=True,
    help="A UTXO to sweep, given by its outpoint, address and amount: TXID:INDEX,ADDRESS,50_000sat (repeatable).",
)
@click.option(
    "--to",
    default="",
    help=(
        "Address that receives the funds. The nodes' policies must list it under `rescue`. On a node, the "
        "default is the rescue address in that node's policy."
    ),
)
@click.option("--fee-rate", default="", help="Fee rate, such as 5sat/vB (required unless --psbt is given).")
@click.option(
    "--most",
    type=click.IntRange(1, 250),
    default=50,
    show_default=True,
    help="Maximum number of coins to sweep at once.",
)
@click.option(
    "--listen",
    default="",
    help=(
        "Act as the coordinator for this sweep, and accept the nodes' connections at this address "
        "(tcp://HOST:PORT). Use this if no coordinator is available."
    ),
)
@click.option(
    "--out", type=_PATH, help="Write the unsigned PSBT to this file instead of requesting signatures."
)
@click.option(
    "--psbt",
    "psbt_file",
    type=_PATH,
    help=(
        "Have the nodes sign this PSBT, to which an external co-signer has added its nonces. Create the "
        "original PSBT with --out. Requires --listen."
    ),
)
@click.option("--timeout", default="30m", show_default=True, help="Time to wait for the owners' approvals.")
def rescue(
    call: Call,
    *,
    wallet: str,
    scan_file: Path | None,
    coins: tuple[str, ...],
    to: str,
    fee_rate: str,
    most: int,
    listen: str,
    out: Path | None,
    psbt_file: Path | None,
    timeout: str,
) -> None:
    """In an emergency, sweep all funds to the rescue address in the nodes' policies.

    This works even while the wallet is frozen. Every node asks its owner for approval. The chain backend finds
    the coins and broadcasts the transaction. If you have no backend, list the coins with --coins or --coin.

    Normally, run this on a client. The rescue is then a payment: `assent payments` shows it, `assent run` finishes it,
    and repeating the command resumes it, or with another --fee-rate replaces it.

    If no coordinator is available, add --listen and run it on a client or on a
    running node's device. Then start each node with `assent node run --rescue NAME=tcp://HOST:PORT`, giving the
    name and address of the listening device.

    If an external co-signer must sign too, first write the PSBT with --out and prepare it with `assent psbt
    export`. Have the co-signer add its nonces, and run this command again with --psbt. The co-signer then signs
    last, and `assent psbt import` finishes the transaction.

    \b
    Examples:
      assent rescue --to ADDRESS --fee-rate 5sat/vB
      assent rescue --fee-rate 5sat/vB --listen tcp://192.168.1.10:7400
    """
    datadir = rescuer_of(call.locate("client"))
    timeout_s, progress = duration_s(timeout, "--timeout"), call.output.report
    _check_options(read_config(datadir).role, scan_file is not None or bool(coins), listen, out, psbt_file)
    rescued, sweep, rate_kvb = wallet_to_rescue(datadir, wallet), None, None
    report_channel_wallets(datadir, rescued.name, progress)
    if psbt_file is not None:
        source = _read_cosigner_reply(psbt_file)
    else:
        rate_kvb = _parse_rate(fee_rate)
        listed = list_coins(datadir, rescued.wallet, scan_file, coins, rate_kvb, progress)
        sweep = build_sweep(rescued, listed, to, rate_kvb, most, progress)
        if out is not None:
            write_public(out, sweep.psbt, replace=False)
            call.output.give({"wallet": rescued.name, "psbt": str(out), **_sweep_facts(sweep)}, str(out))
            return
        source = PsbtFile(Path("rescue.psbt"), sweep.psbt, "binary")
        if not listen:
            with paying(
                call, rescued.name, wait_s=timeout_s, confirms=False, needs_passphrase=True
            ) as command:
                _print_result(call.output, rescue_with_coordinator(command, sweep.psbt, rate_kvb), sweep)
            return
    result = sign_without_coordinator(datadir, call.unlock, rescued, source.psbt, listen, timeout_s, progress)
    if result.final is None:
        write_for_cosigner(call, result, source, None, Unusual.of(result.subject.spend, ()))
        return
    signed = finish_without_coordinator(datadir, rescued.wallet, result, rate_kvb, progress)
    _print_result(
        call.output, signed, sweep or Sweep(source.psbt, len(result.subject.spend.inputs), 0, {}, 0)
    )


def _check_options(role: str, has_coins: bool, listen: str, out: Path | None, psbt_file: Path | None) -> None:
    # A node that listed no coins passes this check, so that a later error can explain how to list them.
    if role not in {"client", "node"} or (role == "node" and has_coins and not listen and out is None):
        viewer = "a viewer cannot move coins; " if role == "viewer" else ""
        raise UsageError(f"{viewer}run a rescue on a client, or on a node with --listen", code="wrong-role")
    if psbt_file is not None and (not listen or has_coins or out is not None):
        raise UsageError(
            "--psbt needs --listen, and excludes --coins, --coin and --out; with a coordinator, use `assent sign`",
            code="conflicting-options",
        )


def _read_cosigner_reply(path: Path) -> PsbtFile:
    source = PsbtFile.read(path)
    if (partly_signed := source.beside("cosign")).exists():
        raise UsageError(
            f"the nodes have already signed {partly_signed}; have the co-signer sign it, then run `assent psbt import`",
            code="file-exists",
        )
    return source


def _parse_rate(text: str) -> int:
    try:
        return RATE.parse(text)
    except NotAQuantity as error:
        raise UsageError(
            f"--fee-rate {text[:40]}: {error}; give a rate such as 5sat/vB", code="invalid-fee-rate"
        ) from None


def _sweep_facts(sweep: Sweep) -> dict[str, object]:
    return {"coins": sweep.swept, "left": sweep.deferred, "left_out": sweep.left_out, "stay": sweep.stranded}


def _print_result(output: Output, signed: SignedRescue, sweep: Sweep) -> None:
    if not signed.is_broadcast:
        output.talk("Signed. Broadcast this transaction with any wallet or block explorer:", Level.WARNING)
    if sweep.deferred:
        output.talk(
            f"{sweep.deferred} coins are left; once this confirms, list the coins again and repeat the rescue",
            Level.WARNING,
        )
    if sweep.stranded:
        output.talk(
            f"{sweep.stranded} coins STAY BEHIND, as listed above; keep the wallet until they are spent too",
            Level.WARNING,
        )
    output.give(
        {
            "wallet": signed.wallet,
            "state": "final",
            "txid": signed.txid,
            "transaction": signed.transaction.hex(),
            **_sweep_facts(sweep),
            "verdicts": signed.verdicts,
            "payment": signed.payment,
            "outcome": signed.outcome,
        },
        signed.transaction.hex(),
    )
