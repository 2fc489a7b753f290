"""Wallet backups. A backup plus a node's seed phrase restores that node's share.

A backup holds the roster, charter and recovery data, which are the same for all members, and the descriptor in
plain text. It contains no secrets but reveals every address, so store it like a bank statement. It is written
as a JSON file or as QR codes; both carry a checksum that detects a damaged copy.

Once the members have changed, a backup also holds the roster links, and its file has version 2. Once the nodes
have, it also holds the wallet's share links, and has version 3. `cluster.protocol.members.copies` verifies both kinds.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Iterable, Mapping, Sequence

from cluster.protocol.messages.codec import encode
from cluster.protocol.wallets.backup_codes import BackupError, has_codes
from cluster.protocol.wallets.backup_contents import (
    MAX_FILE_BYTES,
    VERSION,
    Backup,
    Decoded,
    Links,
    OtherWallet,
    Sharing,
    validate_backup,
)
from cluster.protocol.wallets.backup_file import (
    FORMAT,
    LINKED_VERSION,
    RESHARED_VERSION,
    from_file,
    made_ms_in,
    refuse_newer,
    without_links,
    write_backup,
)
from cluster.protocol.wallets.charter import Charter
from cluster.protocol.wallets.wallet import Wallet

__all__ = [
    "FORMAT",
    "LINKED_VERSION",
    "MAX_FILE_BYTES",
    "RESHARED_VERSION",
    "VERSION",
    "Backup",
    "BackupError",
    "Decoded",
    "Links",
    "OtherWallet",
    "Sharing",
    "backup_of",
    "decode_backup",
    "every_wallet",
    "in_order",
    "made_ms_in",
    "others_of",
    "read_backup",
    "refuse_newer",
    "validate_backup",
    "without_links",
    "write_backup",
]


def decode_backup(data: bytes) -> Decoded:
    """Parse a JSON file, or any text that has a backup's QR codes in it. Raise BackupError if it is damaged."""
    if not has_codes(data):
        if not re.match(rb"\s*\{", data):
            raise BackupError(
                "this is not a backup: it is no JSON file, and has no ASSENT1/ code; for a printout, scan its QR "
                "codes into a text file, as with `zbarimg page.png > scan.txt`"
            )
        return from_file(data)
    from cluster.protocol.wallets.backup_paper import from_parts  # imported late: a node reads only files

    return from_parts(data)


def read_backup(data: bytes) -> tuple[Backup, Wallet]:
    """Parse a backup and validate its wallet, given as a JSON file or as the texts of all its QR codes in any order.

    The wallet is returned as it was made, and must have been made by nodes of the first roster.
    `cluster.protocol.members.copies.open_backup` also verifies the links, and returns any wallet in its newest epoch.

    Raises:
        BackupError: the backup is damaged, incomplete, altered, or of an unsupported version.
    """
    decoded = decode_backup(data)
    return decoded.backup, decoded.validated(decoded.backup)


# Builds the backup of a wallet, and orders the wallets whose keys appear in each other's recovery leaves.


def backup_of(
    roster: bytes, wallet: Wallet, charter: bytes, acks: tuple[bytes, ...], wallets: Iterable[Wallet] = ()
) -> Backup:
    """Build a wallet's backup from the encoded first roster and charter, without roster links.

    Args:
        wallets: must include the wallets that the recovery leaves refer to.
    """
    known = {other.wallet_id: other for other in wallets}
    return Backup(VERSION, roster, charter, wallet.recovery_data, acks, others_of(wallet.charter, known))


def others_of(charter: Charter, known: Mapping[bytes, Wallet]) -> tuple[OtherWallet, ...]:
    """Return backup entries for the other wallets whose keys appear in the recovery leaves of `charter`."""
    named = _named_by(charter, known)
    return tuple(OtherWallet(encode(other.first_charter), other.recovery_data) for other in named)


def _named_by(charter: Charter, known: Mapping[bytes, Wallet]) -> list[Wallet]:
    """Return the other wallets that `charter` depends on through recovery leaves, each after its own dependencies."""
    wallets: dict[bytes, Wallet] = {}
    for wallet_id in charter.named_wallets:
        if wallet_id in known:
            wallets |= {other.wallet_id: other for other in _named_by(known[wallet_id].charter, known)}
            wallets[wallet_id] = known[wallet_id]
    return list(wallets.values())


def every_wallet(read: Sequence[tuple[Backup, Wallet]]) -> list[tuple[Backup, Wallet]]:
    """Return all distinct wallets in these backups, including other wallets that their recovery leaves use.

    Each wallet comes after those that it depends on. Raise BackupError if two backups disagree about a wallet.
    """
    by_id: dict[bytes, tuple[Backup, Wallet]] = {}
    named = [pair for backup, _ in read for pair in backup.apart()]
    for backup, wallet in (*read, *named):
        known, _ = by_id.get(wallet.wallet_id, (backup, wallet))
        if (known.charter, known.recovery_data) != (backup.charter, backup.recovery_data):
            raise BackupError(
                f"these backups disagree about wallet {wallet.charter.name}: leave one of them out"
            )
        if wallet.wallet_id not in by_id or len(backup.acks) > len(known.acks):
            by_id[wallet.wallet_id] = (backup, wallet)
    return in_order(by_id.values(), lambda pair: pair[1].charter)


def in_order[T](wallets: Iterable[T], charter_of: Callable[[T], Charter]) -> list[T]:
    """Sort wallets so that, if a recovery leaf of wallet A uses the key of wallet B, then B comes before A.

    A wallet that depends on one missing from `wallets` comes last.
    """
    remaining, done, ordered = list(wallets), set[bytes](), list[T]()
    while remaining:
        ready = [
            wallet for wallet in remaining if done.issuperset(charter_of(wallet).named_wallets)
        ] or remaining[:]
        done |= {charter_of(wallet).wallet_id for wallet in ready}
        ordered += ready
        remaining = [wallet for wallet in remaining if wallet not in ready]
    return ordered
