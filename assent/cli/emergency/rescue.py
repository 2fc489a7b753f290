"""`assent rescue`: in an emergency, sweep all of a wallet's coins to the rescue address listed in its policies."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path

import click

from assent._client.keeping import may_drive
from assent._client.members.roster_stores import node_beside
from assent._client.parsing.values import duration_s
from assent._client.rescue.beside import rescuer_of
from assent._client.rescue.events import CoinsLeftOut, PhonesInvited
from assent._client.rescue.remains import other_wallets, report_channel_wallets
from assent._client.rescue.rescue import RescueRun, SignedRescue
from assent._client.rescue.sweep import (
    RescuedWallet,
    RescueOrder,
    Sweep,
    list_coins,
    plan_sweep,
    wallet_to_rescue,
)
from assent._client.rescue.without_coordinator import (
    PhoneAccess,
    finish_without_coordinator,
    sign_without_coordinator,
)
from assent.cli.common.call import Call, common, passphrase_options
from assent.cli.common.hints import hint_at_fee_option
from assent.cli.common.output import Output
from assent.cli.common.psbt_files import PsbtFile
from assent.cli.emergency.rescue_phones import phone_access
from assent.cli.money.paying import paying
from assent.cli.paying.sign import write_for_cosigner
from assent.events import Event, Level
from cluster.errors import ClusterError, UsageError
from cluster.io.presence import exists
from cluster.io.storage.datadir import DataDir
from cluster.io.storage.files import write_public
from cluster.process.settings.config import read_config
from policy.profile.spend_words import Unusual
from policy.profile.units import RATE, NotAQuantity
from policy.profile.wording import counted, sats

__all__ = ["rescue"]

_PATH = click.Path(path_type=Path)
_MAX_NAMED = 20
_BROADCAST_IT = "Signed. Broadcast this transaction with any wallet or block explorer:"
_OLD_LOG = (
    "warning: this is a standby, which may lack the writer's later addresses, wallets and payments; "
    "if the state store works, run `assent client take-over` and repeat the rescue"
)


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
        "Address that receives the funds. The nodes' policies must list it under `rescue`. On a device "
        "whose node is running, the default is the rescue address in that node's policy."
    ),
)
@click.option("--fee-rate", default="", help="Fee rate, such as 5sat/vB (required unless --psbt is given).")
@click.option(
    "--most",
    type=click.IntRange(1, 250),
    default=50,
    show_default=True,
    help="Maximum number of coins to sweep in one transaction.",
)
@click.option(
    "--replace-payments",
    is_flag=True,
    help="Also outbid the unconfirmed payments that were not cancelled. They can still be mined.",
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
    "--node",
    "as_node",
    is_flag=True,
    help="With --listen: ask as this device's node, because its client has too many failed or open requests.",
)
@click.option(
    "--door",
    default="",
    metavar="HOST:PORT",
    help=(
        "With --listen: also accept phones with the web page, which reach this device at this address. Without "
        "--certificate, a proxy must terminate TLS and forward to 127.0.0.1:7712."
    ),
)
@click.option(
    "--app",
    is_flag=False,
    flag_value="",
    metavar="[HOST:PORT]",
    help=(
        "With --listen: also accept phones with the Android app, at this address (default: this machine's local "
        "one). It needs no certificate or proxy, and can be given together with --door."
    ),
)
@click.option(
    "--certificate", type=_PATH, help="With --door: TLS certificate file for connections from phones."
)
@click.option("--key", type=_PATH, help="Private key file of the TLS certificate.")
@click.option(
    "--page",
    default="",
    metavar="URL",
    help="With --door: URL of the phones' web page, so that no other page can connect. The code never names it.",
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
    replace_payments: bool,
    listen: str,
    as_node: bool,
    door: str,
    app: str | None,
    certificate: Path | None,
    key: Path | None,
    page: str,
    out: Path | None,
    psbt_file: Path | None,
    timeout: str,
) -> None:
    """In an emergency, sweep all funds to the rescue address in the nodes' policies.

    This works even while the wallet is frozen. Every node asks its owner for approval. The chain backend finds
    the coins and broadcasts the transaction. If you have no backend, list the coins with --coins or --coin.

    Normally, run this on a client. The rescue is then a payment: `assent payments` shows it, `assent run` finishes it,
    and repeating the command resumes it, or with another --fee-rate replaces it. Unconfirmed coins, and those of a
    cancelled payment, go in transactions of their own, and each needs its own approvals.

    If no coordinator is available, add --listen and run it on a client or on a
    running node's device. Then start each node with `assent node run --rescue NAME=tcp://HOST:PORT`, giving the
    name that this command prints, and the address of the listening device. For a phone, add --app, or --door
    if it uses the web page, or both, and give its owner the code that this command prints.

    If an external co-signer must sign too, first write the PSBT with --out and prepare it with `assent psbt
    export`. Have the co-signer add its nonces, and run this command again with --psbt. The co-signer then signs
    last, and `assent psbt import` finishes the transaction.

    \b
    Examples:
      assent rescue --to ADDRESS --fee-rate 5sat/vB
      assent rescue --fee-rate 5sat/vB --listen tcp://192.168.1.10:7400
    """
    datadir = rescuer_of(call.locate("client"), wallet, needs_coordinator=not (listen or out or psbt_file))
    timeout_s, progress = duration_s(timeout, "--timeout"), call.output.report
    _check_options(read_config(datadir).role, scan_file is not None or bool(coins), listen, out, psbt_file)
    phones = phone_access(datadir.network, listen, door, certificate, key, page, app=app)
    asker = _node_of(datadir, listen) if as_node else datadir
    rescued = wallet_to_rescue(datadir, wallet, needs_address=not to)
    if not may_drive(datadir):
        call.output.talk(_OLD_LOG, Level.WARNING)
    report_channel_wallets(datadir, rescued.name, progress)
    listener = _Listener(call, asker, rescued, listen, phones, timeout_s)
    if psbt_file is not None:
        report = _Report(call.output, datadir, rescued.name, syncs=False)
        listener.sign(_read_cosigner_reply(psbt_file), Sweep(), report)
        return
    rate_kvb, listed = _parse_rate(fee_rate), list_coins(rescued.wallet, scan_file, coins)
    order = RescueOrder(rescued, to, rate_kvb, most, listed, replace_payments)
    sweep = plan_sweep(datadir, order, progress)
    report = _Report(call.output, datadir, rescued.name, syncs=not listed)
    is_single = bool(sweep.parts and (listen or out))
    sweep = sweep.only_first() if is_single else sweep
    sweep.report(progress)
    if not is_single:
        _run_with_coordinator(call, RescueRun(order, sweep), report, timeout_s)
    elif out is not None:
        write_public(out, sweep.parts[0].psbt, replace=False)
        call.output.give({"wallet": rescued.name, "psbt": str(out), **report.remains(sweep)}, str(out))
    else:
        listener.sign(PsbtFile(Path("rescue.psbt"), sweep.parts[0].psbt, "binary"), sweep, report)


@dataclass(frozen=True, slots=True)
class _Listener:
    """This device as the coordinator of one rescue, which accepts the nodes at the address `listen`."""

    call: Call
    asker: DataDir
    rescued: RescuedWallet
    listen: str
    phones: PhoneAccess | None
    timeout_s: int

    def sign(self, source: PsbtFile, sweep: Sweep, report: _Report) -> None:
        """Have the nodes sign, then finish the rescue or write it for a co-signer. With --psbt, `sweep` is empty."""
        call, datadir, progress = self.call, report.datadir, self.call.output.report
        result = sign_without_coordinator(
            self.asker,
            call.unlock,
            self.rescued,
            source.psbt,
            self.listen,
            self.timeout_s,
            self._report,
            self.phones,
        )
        if result.final is None:
            write_for_cosigner(call, result, source, None, Unusual.of(result.subject.spend, ()))
            return
        rate_kvb = sweep.parts[0].rate_kvb if sweep.parts else None
        signed = finish_without_coordinator(datadir, self.rescued.wallet, result, rate_kvb, progress)
        report.give([signed], report.remains(sweep, [signed]) | {"coins": len(result.subject.spend.inputs)})
        call.output.talk(
            "once it is confirmed and no coins are left, stop the nodes, and start them again without --rescue"
        )

    def _report(self, event: Event) -> None:
        self.call.output.report(event)
        if isinstance(event, PhonesInvited) and event.link:
            from cluster.protocol.wallets.backup_paper import qr_text

            self.call.output.talk(f"\n{qr_text(event.link)}")


def _run_with_coordinator(call: Call, run: RescueRun, report: _Report, timeout_s: int) -> None:
    shown = run.sweep.left_out

    def remains() -> dict[str, object]:
        if more := {coin: reason for coin, reason in run.sweep.left_out.items() if coin not in shown}:
            call.output.report(CoinsLeftOut(more))
        return report.remains(run.sweep, list(run.signed.values()))

    try:
        run.sweep.check_not_empty()
        with paying(call, report.wallet, wait_s=timeout_s, confirms=False, needs_passphrase=True) as command:
            run.run(command)
    except ClusterError as error:
        for signed in run.signed.values():
            if not signed.is_broadcast:
                call.output.talk(f"{_BROADCAST_IT}\n{signed.transaction.hex()}", Level.WARNING)
        hint_at_fee_option(error, "--fee-rate")
        error.facts = {**error.facts, **remains(), "transactions": list(map(_facts, run.signed.values()))}
        raise
    report.give(list(run.signed.values()), remains())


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


def _node_of(datadir: DataDir, listen: str) -> DataDir:
    if not listen:
        raise UsageError(
            "--node needs --listen, since a coordinator serves only clients", code="conflicting-options"
        )
    node = datadir if read_config(datadir).role == "node" else node_beside(datadir)
    if node is None:
        raise UsageError("this device has no node; run the command on one that has", code="wrong-role")
    return node


def _read_cosigner_reply(path: Path) -> PsbtFile:
    source = PsbtFile.read(path)
    if exists(partly_signed := source.beside("cosign")):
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


@dataclass(frozen=True, slots=True)
class _Report:
    """Prints the end of the rescue of `wallet`. With `syncs`, the chain backend is asked about the other wallets."""

    output: Output
    datadir: DataDir
    wallet: str
    syncs: bool

    def remains(self, sweep: Sweep, signed: Sequence[SignedRescue] = ()) -> dict[str, object]:
        """Warn of all that the rescue does not save, and return it as facts."""
        warnings = [payment.advice for payment in sweep.sent[:_MAX_NAMED]]
        if len(sweep.sent) > _MAX_NAMED:
            warnings.append(
                f"and {len(sweep.sent) - _MAX_NAMED:,} more payments can still be mined (--json lists all)"
            )
        if sweep.deferred:
            when = "" if self.syncs else "once this confirms, list the coins again and "
            warnings.append(f"{counted(sweep.deferred, 'coin')} left; {when}repeat the rescue")
        if sweep.staying:
            warnings.append(
                f"{counted(len(sweep.staying), 'coin')} LEFT BEHIND, as listed above; keep the wallet until it is empty"
            )
        if sweep.in_swaps_sats:
            warnings.append(
                f"{sats(sweep.in_swaps_sats)} is locked in swaps; repeat the rescue after a refund or a claim"
            )
        for warning in warnings:
            self.output.talk(warning, Level.WARNING)
        # A slow backend must not hold back a transaction that the user has to broadcast.
        syncs = self.syncs and all(each.is_broadcast for each in signed)
        others = other_wallets(
            self.datadir, self.wallet, self.output.report, syncs=syncs, may_be_moving=bool(sweep.sent)
        )
        for other in others:
            self.output.talk(other.describe(), Level.WARNING)
        return {
            "coins": sweep.swept,
            "left": sweep.deferred,
            "left_out": sweep.left_out,
            "stay": len(sweep.staying),
            "in_swaps_sats": sweep.in_swaps_sats,
            "unconfirmed_payments": sweep.sent,
            "other_wallets": others,
        }

    def give(self, signed: Sequence[SignedRescue], remains: dict[str, object]) -> None:
        """Print the signed transactions, one a line. The top-level facts are those of the first that is pending."""
        first = min(signed, key=lambda each: each.is_broadcast)
        if not first.is_broadcast:
            self.output.talk(_BROADCAST_IT, Level.WARNING)
        facts = {"wallet": first.wallet, "state": "final", **_facts(first), **remains}
        lines = "\n".join(each.transaction.hex() for each in signed)
        self.output.give({**facts, "transactions": list(map(_facts, signed))}, lines)
        # These lines come last, because a transaction can fill the screen.
        for rescued in signed:
            step = "is broadcast;" if rescued.is_broadcast else "is printed above; broadcast it, and"
            self.output.talk(f"transaction {rescued.txid} {step} check that it confirms")


def _facts(signed: SignedRescue) -> dict[str, object]:
    return {
        "txid": signed.txid,
        "transaction": signed.transaction.hex(),
        "verdicts": signed.verdicts,
        "payment": signed.payment,
        "outcome": signed.outcome,
    }
