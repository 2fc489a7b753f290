"""Wallet backups. A backup plus a node's seed phrase restores that node's share.

A backup holds the roster, charter and recovery data, which are the same for all members, and the descriptor in
plain text. It contains no secrets but reveals every address, so store it like a bank statement. It is written
as a JSON file or as QR codes; both carry a checksum that detects a damaged copy.

Once the members have changed, a backup also holds the roster links, and its file has version 2. Once the nodes
have, it also holds the wallet's share links, and has version 3. `cluster.protocol.members.copies` verifies both kinds.
"""

from __future__ import annotations

import re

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
from cluster.protocol.wallets.backup_wallets import backup_of, every_wallet, in_order, others_of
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
