"""Import the cluster's wallets from the coordinators into a client that lacks them."""

from __future__ import annotations

import os
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from typing import ClassVar

from assent._client.addresses.lane_request import fetch_lanes
from assent._client.datadir.records import wallets_of_client
from assent._client.session import ClientSession
from assent.events import Event, Level
from cluster.devices.client_wallets import full_name
from cluster.devices.queries.wallet_search import WalletSearch
from cluster.devices.taking import Read, find_by_name, import_records, is_common, lacks, unambiguous
from cluster.errors import ConfigError, PeerError, Refused, UsageError
from cluster.process.device_connection import now
from cluster.process.party import Party
from cluster.protocol.messages.codec import encode
from cluster.protocol.roster.roster import Roster, digest
from cluster.protocol.wallets.backup import BackupError
from cluster.protocol.wallets.charter_summary import participant_names
from cluster.protocol.wallets.wallet import Wallet

__all__ = [
    "ImportedWallet",
    "WalletAmbiguous",
    "WalletImport",
    "WalletInvalid",
    "WalletUnproven",
    "complete_wallets",
    "import_wallets",
    "signers_title",
    "take_common_wallets",
]

FIRST_REPLY_S = 10.0
"""Seconds to wait for the first coordinator."""

FURTHER_REPLIES_S = 5.0
"""Seconds to wait for the other coordinators, and again for the nodes' reports of used addresses."""


class WalletInvalid(Event, frozen=True):
    """A coordinator sent a wallet that contradicts what this client knows."""

    level: ClassVar[Level] = Level.WARNING
    reason: str

    def describe(self) -> str:
        """Return a warning that an invalid wallet from a coordinator is ignored, with the reason."""
        return f"ignoring an invalid wallet from a coordinator: {self.reason}"


class WalletAmbiguous(Event, frozen=True):
    """Event: a wallet was not imported, because its name or id clashes with another wallet's.

    The user can import it by giving `full_name`, which is unique.
    """

    level: ClassVar[Level] = Level.WARNING
    title: str
    full_name: str

    def describe(self) -> str:
        """Return the command that imports the wallet."""
        return (
            f"{self.title} shares its name or id with another wallet; "
            f"to import it, run `assent wallet take {self.full_name}`"
        )


class WalletUnproven(Event, frozen=True):
    """A wallet was not imported, because so few nodes acknowledged it that a thief may have made it."""

    level: ClassVar[Level] = Level.WARNING
    title: str

    def describe(self) -> str:
        """Return the command that imports the wallet from a file."""
        return (
            f"{self.title} is left out, because most nodes have not acknowledged it; "
            "if it is yours, import its backup with `assent backup check FILE`"
        )


@dataclass(frozen=True, slots=True)
class ImportedWallet:
    """A wallet that a client has just imported, under the local name `name`.

    `next_receive` is the index of the first unused receiving address. It is None if too few nodes reported that
    index.
    """

    name: str
    wallet_id: bytes
    next_receive: int | None


@dataclass(frozen=True, slots=True)
class WalletImport:
    """The result of importing wallets into a client. `skipped` names the cluster's wallets that were not imported."""

    imported: tuple[ImportedWallet, ...]
    skipped: tuple[str, ...]


def import_wallets(
    client: ClientSession, name: str, confirm: Callable[[Sequence[Wallet]], bool]
) -> WalletImport:
    """Download wallets from the coordinators, and add them to this client.

    `name` selects one wallet. If it is empty, all missing wallets are imported, except any with a clashing name
    or id. A wallet that most nodes have not acknowledged is only reported.

    `confirm` is shown the wallets, and must return True only if the user has verified their fingerprints.
    Otherwise colluding nodes could pass off a fake wallet. The data directory is unlocked while `confirm` runs.
    """
    search, missing = _search(client, needs_used=not client.party.is_viewer)
    client.party.load_roster()  # the search may have brought links that name later holders
    unproven = _unproven(client, search)
    for wallet in unproven:
        client.progress(WalletUnproven(signers_title(wallet, client.party.need_roster())))
    chosen = _choose(client, missing, name)
    client.party.leave()
    if chosen and not client.party.receiver and not confirm([wallet for _, wallet in chosen]):
        raise Refused("no wallet was imported; nothing was changed", code="not-confirmed")
    used = {wallet.wallet_id: search.used(wallet.charter) for _, wallet in chosen}
    names = _store(client, chosen, used)
    fetch_lanes(client)
    left = [*(wallet for _, wallet in missing if wallet.wallet_id not in used), *unproven]
    return WalletImport(
        tuple(
            ImportedWallet(names[wallet_id], wallet_id, None if indexes is None else indexes[0])
            for wallet_id, indexes in used.items()
        ),
        tuple(full_name(wallet.first_charter) for wallet in left),
    )


def take_common_wallets(client: ClientSession) -> list[str]:
    """Import the wallets that every node of the roster has acknowledged, and return their names.

    Nobody is asked, since one honest node rules out a false wallet. Other wallets need `import_wallets`. A receiver
    takes the one whose charter its link names.
    """
    search, missing = _search(client, needs_used=not client.party.is_viewer)
    chosen = [
        (backup, wallet)
        for backup, wallet in unambiguous(client.book, missing)
        if client.party.receiver or is_common(wallet, search.roster_store)
    ]
    names = _store(client, chosen, {wallet.wallet_id: search.used(wallet.charter) for _, wallet in chosen})
    return [names[wallet.wallet_id] for _, wallet in chosen]


def complete_wallets(client: ClientSession) -> list[str]:
    """Fetch the acknowledgements that this client's wallets lack. Return the names of those that can now receive.

    Nobody is asked: this adds no wallet, and only its members' signatures of the stored wallet count.
    """
    _, missing = _search(client, needs_used=False)
    known = {
        (entry.exact, entry.wallet.recovery_data) for entry in client.book.proposed.values() if entry.wallet
    }
    complete = [
        (backup, wallet)
        for backup, wallet in missing
        if wallet.may_receive and (backup.charter, backup.recovery_data) in known
    ]
    names = _store(client, complete, {}) if complete else {}
    return [names[wallet.wallet_id] for _, wallet in complete]


def signers_title(wallet: Wallet, roster: Roster) -> str:
    """Return a wallet's name, threshold and signers, including external co-signers."""
    charter = wallet.charter
    names = participant_names(charter, roster)
    signers = [names[index] for index in charter.cosigners]
    return f"wallet {charter.name} ({charter.t} of {len(signers)}: {', '.join(signers)})"


def _search(client: ClientSession, *, needs_used: bool = True) -> tuple[WalletSearch, list[Read]]:
    """Ask the coordinators for their wallets. Return the search state and the wallets missing here.

    Raise PeerError if no coordinator lists wallets.
    """
    with client.line() as connection:
        search, step = connection.client.look_for_wallets(now(), os.urandom(32))
        connection.send(step)
        if not connection.wait(lambda: search.answered, FIRST_REPLY_S):
            raise PeerError(connection.silence, code="coordinator-unreachable")
        # The links say who holds a wallet now, and admit those who made a later one.
        sync, coordinator = connection.client.members, connection.client.coordinator
        connection.wait(
            lambda: search.is_whole and (sync.is_level(coordinator) or not sync.has_greeted(coordinator)),
            FURTHER_REPLIES_S,
        )
        missing = []
        for backup, wallet in search.found(client.book.by_id, _chosen_charters(client)):
            try:
                if _may_take(client.party, wallet) and lacks(client.book, backup, wallet):
                    missing.append((backup, wallet))
            except BackupError as error:
                client.progress(WalletInvalid(str(error)))
        if needs_used:
            connection.wait(
                lambda: all(search.used(wallet.charter) is not None for _, wallet in missing),
                FURTHER_REPLIES_S,
            )
    return search, missing


def _chosen_charters(client: ClientSession) -> set[bytes]:
    """Return the digests of the charters that this client proposed, or that a receiver's link names."""
    if client.party.receiver:
        return {client.party.receiver.charter_digest}
    return {digest(entry.exact) for entry in client.book.proposed.values() if not entry.failed}


def _unproven(client: ClientSession, search: WalletSearch) -> list[Wallet]:
    known = client.book.by_id
    found = search.found(known, _chosen_charters(client))
    return [
        wallet
        for backup, wallet in search.valid(known)
        if (backup, wallet) not in found and _may_take(client.party, wallet)
    ]


def _may_take(party: Party, wallet: Wallet) -> bool:
    if party.receiver and party.receiver.charter_digest != digest(encode(wallet.first_charter)):
        return False
    return wallet.may_receive or not party.is_viewer


def _choose(client: ClientSession, missing: list[Read], name: str) -> list[Read]:
    if name:
        chosen = find_by_name(name, client.book, missing)
        if not chosen:
            available = ", ".join(full_name(wallet.first_charter) for _, wallet in missing) or "none"
            own = client.book.wallets
            why = f"the coordinators list no wallet {name} that this client lacks; available: {available}"
            if name in own or any(full_name(entry.charter) == name for entry in own.values()):
                why = f"this client already has wallet {name}; wallets that it lacks: {available}"
            raise UsageError(why, code="unknown-wallet")
        return chosen
    chosen = unambiguous(client.book, missing)
    for backup, wallet in missing:
        if (backup, wallet) not in chosen:
            title = signers_title(wallet, client.party.need_roster())
            client.progress(WalletAmbiguous(title, full_name(wallet.first_charter)))
    return chosen


def _store(
    client: ClientSession, chosen: list[Read], used: Mapping[bytes, tuple[int, int] | None]
) -> dict[bytes, str]:
    """Save the `chosen` wallets in the client's database, and return a map from wallet id to name for all
    wallets.

    The database is locked and reread first, because another command may have changed it during the user's
    confirmation.
    """
    client.party.enter()
    try:
        records = import_records(
            chosen,
            wallets_of_client(client.party),
            now().wall_ms,
            lambda wallet: used.get(wallet.wallet_id) or (0, 0),
        )
    except BackupError as error:
        raise ConfigError(str(error), code="invalid-backup") from None
    client.party.append(records)
    return {entry.charter.wallet_id: name for name, entry in wallets_of_client(client.party).wallets.items()}
