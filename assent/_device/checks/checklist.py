"""The steps that show a new mainnet wallet to work, and which of them a device knows to be open."""

from __future__ import annotations

from collections.abc import Iterator
from enum import StrEnum

from msgspec import Struct

from assent._client.datadir.records import wallets_of_client
from assent._client.drill.results import drilled_nodes
from cluster.features.pairing.protocol.mainnet import MAINNET
from cluster.io.presence import exists
from cluster.io.storage.datadir import DataDir
from cluster.io.walletdb.database import WalletDb
from cluster.process.party import opened
from cluster.process.settings.config import read_config
from cluster.protocol.roster.roster import Roster
from cluster.protocol.wallets.channel_wallet import is_channel_wallet
from cluster.protocol.wallets.wallet import Wallet

__all__ = ["Check", "ChecklistItem", "checklist", "open_checks"]


class Check(StrEnum):
    """The steps, in order. The values appear in the JSON output and do not change."""

    BACKEND = "backend"
    BACKUP = "backup"
    DRILL = "drill"
    RECEIVE = "receive"
    SEND = "send"


class ChecklistItem(Struct, frozen=True):
    """One step: `text` says what to do, and `commands` do it."""

    step: Check
    text: str
    commands: tuple[str, ...]


def checklist(wallet: str) -> tuple[ChecklistItem, ...]:
    """Return the steps to take before the wallet called `wallet` holds more than a small amount."""
    copy = f"/media/stick/{wallet}"
    return (
        ChecklistItem(Check.BACKEND, "Test the chain backend", ("assent chain test",)),
        ChecklistItem(
            Check.BACKUP,
            "Copy the backup to a stick, and print its sheet for every seed phrase",
            (f"assent backup show --sheet {copy}.html --out {copy}.json", f"assent backup check {copy}.json"),
        ),
        ChecklistItem(Check.DRILL, "Have every device pass a drill", ("assent drill",)),
        ChecklistItem(Check.RECEIVE, "Receive a small amount", ("assent receive", "assent balance")),
        ChecklistItem(Check.SEND, "Send it back", ("assent pay ADDRESS --all",)),
    )


def open_checks(datadir: DataDir) -> Iterator[tuple[Check, str, str]]:
    """Yield each open step that only a mainnet client's records reveal, with what is missing and what to do.

    `datadir` is that of the client, or of the node beside it. The history is read as last synced.
    """
    client = datadir if read_config(datadir).role == "client" else datadir.beside("client")
    if datadir.network != MAINNET or not exists(client.config_file) or not read_config(client).allow_mainnet:
        return
    with opened(client, "client") as party:
        roster, entries = party.roster, wallets_of_client(party).wallets.values()
    for wallet in (entry.wallet for entry in entries):
        if roster is not None and wallet is not None and wallet.may_receive:
            yield from _open_drill(
                wallet, roster, drilled_nodes(client, wallet) | drilled_nodes(datadir, wallet)
            )
            yield from _open_transfers(wallet, client)


def _open_drill(wallet: Wallet, roster: Roster, passed: set[bytes]) -> Iterator[tuple[Check, str, str]]:
    missing = [
        roster.name_of(node.identity) for node in wallet.charter.members if node.identity not in passed
    ]
    if missing:
        yield (
            Check.DRILL,
            f"wallet {wallet.charter.name}: no drill has been passed by {', '.join(missing)}",
            f"run `assent drill{_option(wallet)}`, and `assent offline export --drill` for an air-gapped signer",
        )


def _open_transfers(wallet: Wallet, client: DataDir) -> Iterator[tuple[Check, str, str]]:
    with WalletDb.opened(client, wallet) as database:
        confirmed = [entry for entry in database.history() if entry.height and not entry.reverted]
    name, option = wallet.charter.name, _option(wallet)
    if not any(entry.change_sats > 0 for entry in confirmed):
        advice = f"send a small amount to the address from `assent receive{option}`, and watch `assent balance{option}`"
        yield Check.RECEIVE, f"wallet {name} has no confirmed deposit yet", advice
    if not any(-entry.change_sats > (entry.fee_sats or 0) for entry in confirmed):
        advice = f"send the small amount back with `assent pay ADDRESS --all{option}` before you deposit more"
        yield Check.SEND, f"wallet {name} has no confirmed payment yet", advice


def _option(wallet: Wallet) -> str:
    """Return the option that selects a channel wallet. Without it, `pay --all` would empty the savings instead."""
    return f" --wallet {wallet.charter.name}" if is_channel_wallet(wallet.charter) else ""
