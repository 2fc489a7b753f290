"""Unlock this terminal for a limited time, so that payments need no passphrase, and lock it again."""

from __future__ import annotations

import os
from collections.abc import Callable

from msgspec import Struct

from assent._client.relayed.connection import shares_a_client
from assent._client.takeover.relaying import relaying_node
from assent.node import Node, Signer
from cluster.admin.sessions import LONGEST_MS
from cluster.errors import UsageError
from cluster.io.presence import exists
from cluster.io.storage.datadir import DataDir
from cluster.process.lending import TOKEN_BYTES, lent_keys, store_token, token_file
from cluster.process.party import own_identity_beside
from cluster.process.shells import current_shell

__all__ = ["UnlockedTerminal", "lock_terminals", "unlock_terminal"]


class UnlockedTerminal(Struct, frozen=True):
    """The result of `assent unlock`, which lets a terminal act without the passphrase for `duration_s` seconds.

    `can_pay` is False if the node has no key with which this device pays. The terminal can then only approve payments.
    """

    duration_s: int
    can_pay: bool


def unlock_terminal(node: Node, duration_s: int, owner_signer: Callable[[], Signer]) -> UnlockedTerminal:
    """Let commands in the current terminal skip the passphrase for `duration_s` seconds.

    They use a random token instead, which is registered with the node and saved in a file for this terminal's
    shell.
    `owner_signer` may prompt for the passphrase, so it is called only if the arguments are valid.

    Raises UsageError if stdin is not a terminal, or if the duration is over one hour.
    """
    path = token_file(node.datadir)
    if path is None:
        raise UsageError(
            "`assent unlock` works only in a terminal; in a script, use --passphrase-file", code="no-terminal"
        )
    if duration_s * 1000 > LONGEST_MS:
        raise UsageError("--for must be at most one hour", code="duration-too-long")
    token = os.urandom(TOKEN_BYTES)
    node.unlock(token, duration_s * 1000, owner_signer(), shell=current_shell())
    store_token(path, token)
    return UnlockedTerminal(duration_s, can_pay=_can_pay(node.datadir))


def _can_pay(node: DataDir) -> bool:
    client = node.beside("client")
    if not exists(client.config_file) or relaying_node(client):
        return shares_a_client(node)
    return lent_keys(client, own_identity_beside(client.database)) is not None


def lock_terminals(node: Node) -> None:
    """Invalidate the tokens of all unlocked terminals, and delete this terminal's token file."""
    node.lock()
    path = token_file(node.datadir)
    if path is not None:
        path.unlink(missing_ok=True)
