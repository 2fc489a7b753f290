"""What an offline device shows without a bundle: how it stands, its addresses, its backup."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import click

from assent._client.values import script_of
from assent.cli.call import Call, common, passphrase_options
from assent.cli.offline.prompts import OwnerPrompts
from cluster.admin.facts import called
from cluster.errors import Refused, StateError, UsageError
from cluster.offline.pool import Pools
from cluster.process.offline_node import premises
from cluster.process.party import opened
from cluster.wallets.backup import qr_text
from taproot import RECEIVE, WalletPath

_wallet = click.option("--wallet", default="", help="The wallet (only needed if there are several).")


@contextmanager
def _here(call: Call) -> Iterator[OwnerPrompts]:
    with opened(call.locate(), "node") as party:
        party.need_roster()
        with premises(party, party.keys(call.unlock(party.datadir))) as found:
            yield OwnerPrompts(call, party, found)


@click.command(short_help="Verify an address, or show one (offline).")
@common
@passphrase_options
@_wallet
@click.argument("shown", metavar="[ADDRESS]", default="")
@click.option("--index", type=click.IntRange(0), help="Show the receiving address of this number.")
@click.option("--qr", is_flag=True, help="Show it as a QR code too.")
def address(call: Call, *, wallet: str, shown: str, index: int | None, qr: bool) -> None:
    """Verify that ADDRESS is the wallet's, by this device's own copy of it; without ADDRESS, show one."""
    if shown and index is not None:
        raise UsageError("give either ADDRESS or --index")
    script = script_of(shown, call.locate().network, "ADDRESS") if shown else None
    with _here(call) as here:
        found = called(wallet, here.premises.node.keygen.wallets.values())
    name, public = found.charter.name, found.public
    if not found.may_receive:
        raise StateError(
            f"wallet {name} is not finished here: bring one more bundle (`assent offline export`)"
        )
    end = public.gap_end(RECEIVE, next_receive=found.next_receive)
    path: WalletPath | None = WalletPath(RECEIVE, min(end, found.next_receive if index is None else index))
    if script is not None:
        path = public.find(script, next_receive=found.next_receive, next_change=found.next_change)
    if path is None:
        raise Refused(
            f"this is NOT an address of wallet {name}, as far as number {end - 1}: send nothing there"
        )
    if path == WalletPath(RECEIVE, end):
        raise UsageError(f"--index: this device looks for coins up to address {end - 1}")
    text = public.address(path)
    call.output.talk(
        f"{'receiving' if path.branch == RECEIVE else 'change'} address {path.index} of wallet {name}"
    )
    if qr:
        call.output.talk(qr_text(f"bitcoin:{text}".upper()))
    call.output.give({"wallet": name, "address": text, "index": path.index, "branch": path.branch}, text)


@click.command(short_help="Write a copy of the wallet's backup (offline).")
@common
@passphrase_options
@_wallet
@click.argument("file", type=click.Path(path_type=Path))
def backup(call: Call, *, wallet: str, file: Path) -> None:
    """Write the wallet's backup to FILE: with its 24 words it brings any device back (`assent recover`)."""
    with _here(call) as here:
        plan = called(wallet, [one for one in here.premises.node.keygen.plans.values() if one.sealed])
        here.write_backup(plan, file, replace=False)
    call.output.give({"wallet": plan.charter.name, "file": str(file)}, str(file))


@click.command(short_help="Its wallets, pools and waiting policies (offline).")
@common
@passphrase_options
def status(call: Call) -> None:
    """Show this offline device's wallets, what is left of their pools, and which looser policies wait."""
    wallets, lines = [], []
    with _here(call) as here:
        node, pools = (
            here.premises.node,
            Pools(here.premises.vault, here.premises.drawer, here.premises.chain),
        )
        for plan in node.keygen.plans.values():
            pool = pools.find(plan.charter.wallet_id, node.heads.lineage)
            left = None if pool is None else {"left": pool.size - pool.used, "size": pool.size}
            wallets.append({"name": plan.charter.name, "stage": plan.stage, "pool": left})
            lines.append(
                f"wallet {plan.charter.name}: {plan.stage}; pool: {'none' if pool is None else pool.left}"
            )
    changes = [one.terms.id.hex() for one in node.policies.own.pending.values()]
    lines += [f"the looser policy {one[:16]} waits for a later bundle" for one in changes]
    call.output.give(
        {"wallets": wallets, "policy_changes": changes}, "\n".join(lines) or "no wallet here yet"
    )
