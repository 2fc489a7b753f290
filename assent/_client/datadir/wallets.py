"""Read a wallet's public data from a client's records, or from a running node or coordinator."""

from __future__ import annotations

from datetime import UTC, datetime
from pathlib import Path

from assent._client.datadir.records import wallet_of, wallets_of_client
from assent.node import process_of
from cluster.admin.control.status_replies import WalletShown
from cluster.errors import ClusterError, ConfigError, Refused, StateError, UsageError
from cluster.io.presence import exists
from cluster.io.settings.user_files import read_user_file
from cluster.io.storage.datadir import DataDir
from cluster.io.walletdb.database import WalletDb
from cluster.process.party import opened
from cluster.process.settings.config import read_config
from cluster.protocol.members.copies import newest_roster, open_backup, wallet_in
from cluster.protocol.messages.states import Stage
from cluster.protocol.roster.roster import Holders, Roster
from cluster.protocol.wallets.backup import MAX_FILE_BYTES, Backup, made_ms_in
from cluster.protocol.wallets.channel_wallet import is_channel_scheme, meant
from cluster.protocol.wallets.wallet import Wallet
from taproot import CHANGE, RECEIVE, same_wallet

__all__ = [
    "known_thresholds",
    "present_holders",
    "require_complete",
    "running_channel_wallets",
    "running_wallet",
    "scan_advice",
    "shown_wallet",
    "used_indexes",
    "verify_descriptor",
]


def require_complete(wallet: Wallet | None) -> Wallet:
    """Return the wallet if it may receive funds. Raise StateError until every owner has confirmed a backup."""
    if wallet is None or not wallet.may_receive:
        raise _incomplete("this wallet")
    return wallet


def running_wallet(datadir: DataDir, name: str) -> tuple[WalletShown, Backup, Wallet]:
    """Fetch a complete wallet from the running node or coordinator. An empty name selects the only wallet."""
    process = process_of(datadir)
    listed = process.wallets()
    matches = meant(name, listed, lambda summary: (summary.name, summary.scheme))
    if len(matches) != 1:
        names = ", ".join(summary.name for summary in listed) or "none"
        if matches:
            raise ConfigError(f"there are several wallets ({names})", code="ambiguous-wallet")
        if name:
            raise ConfigError(f"no wallet {name} here; wallets: {names}", code="unknown-wallet")
        raise ConfigError("no wallet here yet; create one with `assent keygen` on a client", code="no-wallet")
    [summary] = matches
    if summary.stage != Stage.COMPLETE:
        raise _incomplete(f"wallet {summary.name}")
    return summary, *open_backup(process.backup(summary.name).file.encode())


def running_channel_wallets(datadir: DataDir) -> list[str]:
    """Return the names of the complete channel wallets at the running node or coordinator."""
    listed = process_of(datadir).wallets()
    return [each.name for each in listed if is_channel_scheme(each.scheme) and each.stage == Stage.COMPLETE]


def shown_wallet(datadir: DataDir, name: str) -> tuple[Wallet, Roster]:
    """Return the wallet `name` and its roster, from the data directory of a client, node or coordinator.

    Raise StateError if the wallet cannot receive funds yet, because its creation is unfinished.
    """
    if read_config(datadir).is_client_or_viewer:
        with opened(datadir, "client") as party:
            return require_complete(wallet_of(wallets_of_client(party), name).wallet), party.need_roster()
    _, backup, wallet = running_wallet(datadir, name)
    return wallet, newest_roster(backup)


def known_thresholds(datadir: DataDir) -> dict[bytes, int]:
    """Return the signing threshold of each wallet in this data directory, by wallet id."""
    if read_config(datadir).is_client_or_viewer:
        with opened(datadir, "client") as party:
            return wallets_of_client(party).thresholds
    return {bytes.fromhex(summary.wallet_id): summary.t for summary in process_of(datadir).wallets()}


def scan_advice(datadir: DataDir, wallet: Wallet) -> str:
    """Return the line that says how other software must scan for this wallet's coins, which no descriptor says.

    All addresses that were handed out may be unpaid, so the gap limit covers them, and Assent's own beyond them.
    """
    name = wallet.charter.name
    caveat = ""
    if read_config(datadir).is_client_or_viewer:
        with opened(datadir, "client") as party:
            made_ms = 0 if party.is_viewer else wallet_of(wallets_of_client(party), name).made_ms
        used = used_indexes(datadir, wallet)
    else:
        made_ms = made_ms_in(process_of(datadir).backup(name).file.encode())
        summary = running_wallet(datadir, name)[0]
        used = max(summary.next_receive, summary.next_change, used_indexes(datadir, wallet))
        if exists((client := datadir.beside("client")).config_file):
            try:
                used = max(used, used_indexes(client, wallet))
            except ClusterError:
                caveat = " This device's client cannot be read now, and may have handed out later addresses."
    day = f" ({datetime.fromtimestamp(made_ms / 1000, UTC).date()} UTC)" if made_ms else ""
    return (
        f"In other software, scan from the wallet's first day{day} with a gap limit of at least "
        f"{used + wallet.public.gap_limit:,}, or it can miss coins.{caveat}"
    )


def used_indexes(datadir: DataDir, wallet: Wallet) -> int:
    """Return the index after the highest, on either branch, that a client's records or the last sync show as used."""
    indexes = [0]
    if read_config(datadir).is_client_or_viewer:
        with opened(datadir, "client") as party:
            for entry in wallets_of_client(party).wallets.values():
                if entry.wallet is not None and entry.wallet.wallet_id == wallet.wallet_id:
                    indexes += [entry.next_address, *entry.wallet.next_indexes]
    if exists(datadir.coins_file(wallet.wallet_id)):
        with WalletDb.opened(datadir, wallet) as book:
            indexes += [book.next_index(RECEIVE), book.next_index(CHANGE)]
    return max(indexes)


def present_holders(datadir: DataDir, wallet: Wallet) -> Holders | None:
    """Return who holds the newest shares that this data directory knows, or None if those are the first."""
    if not read_config(datadir).is_client_or_viewer:
        return wallet.holders
    with opened(datadir, "client") as party:
        return (
            None
            if party.roster_store is None
            else wallet_in(party.roster_store.history, wallet.origin).holders
        )


def verify_descriptor(wallet: Wallet, file: Path) -> None:
    """Raise Refused unless the descriptor in `file` derives the wallet's addresses, or UsageError if it is invalid."""
    try:
        difference = same_wallet(wallet.public, read_user_file(file, max_bytes=MAX_FILE_BYTES).decode())
    except UnicodeDecodeError:
        raise UsageError(f"{file}: this is not a descriptor", code="invalid-descriptor") from None
    except StateError as error:
        raise UsageError(str(error)) from None
    except ValueError as error:
        raise UsageError(f"{file}: {error}", code="invalid-descriptor") from None
    if difference is not None:
        raise Refused(
            f"{file} does not describe wallet {wallet.charter.name}: {difference}", code="descriptor-mismatch"
        )


def _incomplete(wallet: str) -> StateError:
    return StateError(
        f"{wallet} is not finished and has no address yet; each node's owner must first confirm a copy of its backup "
        "with `assent backup check FILE`; after a recovery, start every device, and on a client that "
        "`assent run` does not run, use `assent wallet take`",
        code="wallet-incomplete",
    )
