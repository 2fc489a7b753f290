"""`assent unlock` and `assent lock`: pay at this terminal without a passphrase, for a while."""

from __future__ import annotations

import os

import click

from assent._client.values import duration_s
from assent.cli.call import Call, common, passphrase_options
from assent.cli.owner import owner_signer
from assent.node import Node
from cluster.admin.sessions import LONGEST_MS
from cluster.errors import UsageError
from cluster.process.lending import TOKEN_BYTES, keep_token, token_file

__all__ = ["lock", "unlock"]


@click.command()
@common
@passphrase_options
@click.option("--for", "life", default="15m", show_default=True, help="How long, an hour at most.")
def unlock(call: Call, *, life: str) -> None:
    """Let this terminal ask for payments without the passphrase, until the time is over, `assent lock` or a restart.

    The policies judge each payment as ever. The owner's yes may come from here too, where a tier of this node's policy
    says `unlocked: true`; every other yes, a new wallet and a looser policy want the passphrase each time.
    """
    datadir, life_ms = call.locate(), duration_s(life, "--for") * 1000
    path = token_file(datadir)
    if path is None:
        raise UsageError("this unlocks a terminal, and there is none: scripts use --passphrase-file")
    if life_ms > LONGEST_MS:
        raise UsageError("--for: an hour at most")
    node, token = Node(datadir), os.urandom(TOKEN_BYTES)
    node.unlock(token, life_ms, owner_signer(call, node))
    keep_token(path, token)
    pays = datadir.beside("client").config_file.exists()
    may = "ask for payments" if pays else "say yes to payments, where the policy takes that,"
    call.output.give({"unlocked_s": life_ms // 1000}, f"this terminal may {may} for {life}")


@click.command()
@common
def lock(call: Call) -> None:
    """Lock every unlocked terminal of this device."""
    datadir = call.locate()
    Node(datadir).lock()
    path = token_file(datadir)
    if path is not None:
        path.unlink(missing_ok=True)
    call.output.give({"locked": True}, "locked")
