"""`assent offline address`, `backup` and `status`: show or export what an air-gapped signer has stored."""

from __future__ import annotations

from pathlib import Path

import click

from assent._client.parsing.values import script_of
from assent._device.airgap.signer import open_signer
from assent.cli.common.call import Call, common, passphrase_options
from cluster.errors import UsageError
from cluster.protocol.wallets.backup_paper import qr_text
from taproot import RECEIVE

_wallet_option = click.option("--wallet", default="", help="Wallet name (needed only if there are several).")


@click.command(short_help="Verify or show an address (air-gapped signer).")
@common
@passphrase_options
@_wallet_option
@click.argument("shown", metavar="[ADDRESS]", default="")
@click.option(
    "--index", type=click.IntRange(0), help="Index of the address to show (default: the first unused)."
)
@click.option("--qr", is_flag=True, help="Also show the address as a QR code.")
def address(call: Call, *, wallet: str, shown: str, index: int | None, qr: bool) -> None:
    """Verify that ADDRESS belongs to the wallet, or show a receiving address.

    This device derives the address from its own copy of the wallet, so an online device cannot substitute another.
    """
    if shown and index is not None:
        raise UsageError("give either ADDRESS or --index, not both", code="conflicting-options")
    datadir = call.locate(may_be_pending=True)
    script = script_of(shown, datadir.network, "ADDRESS") if shown else None
    with open_signer(datadir, call.unlock, call.output.report) as signer:
        derived = (
            signer.receiving_address(wallet, index)
            if script is None
            else signer.verify_address(wallet, script)
        )
    path = derived.path
    branch = "receiving" if path.branch == RECEIVE else "change"
    call.output.talk(f"{branch} address {path.index} of wallet {derived.wallet}")
    if qr:
        call.output.talk(qr_text(f"bitcoin:{derived.address}".upper()))
    call.output.give(
        {"wallet": derived.wallet, "address": derived.address, "index": path.index, "branch": path.branch},
        derived.address,
    )


@click.command(short_help="Write a copy of a wallet's backup (air-gapped signer).")
@common
@passphrase_options
@_wallet_option
@click.argument("file", type=click.Path(path_type=Path))
@click.option(
    "--sheet", is_flag=True, help="Write FILE as a sheet to print, as `assent backup show --sheet` does."
)
def backup(call: Call, *, wallet: str, file: Path, sheet: bool) -> None:
    """Write the wallet's backup to FILE.

    With this backup and a device's seed phrase, `assent recover` restores that device. Keep a copy with every seed
    phrase, which restores nothing without it.
    """
    with open_signer(call.locate(may_be_pending=True), call.unlock, call.output.report) as signer:
        name = signer.export_sheet(wallet, file) if sheet else signer.export_backup(wallet, file)
    call.output.give({"wallet": name, "file": str(file)}, str(file))


@click.command(short_help="Show wallets and pending policies (air-gapped signer).")
@common
@passphrase_options
def status(call: Call) -> None:
    """Show this air-gapped signer's wallets and pending policy changes."""
    with open_signer(call.locate(may_be_pending=True), call.unlock, call.output.report) as signer:
        current = signer.status()
    changes = [change_id.hex() for change_id in current.pending_changes]
    rows = [f"wallet {wallet.name}: {wallet.stage}" for wallet in current.wallets]
    rows += [f"the looser policy {change[:16]} waits for a later bundle" for change in changes]
    wallets = [{"name": wallet.name, "stage": wallet.stage} for wallet in current.wallets]
    call.output.give(
        {"wallets": wallets, "policy_changes": changes},
        "\n".join(rows) or "no wallet here yet",
    )
