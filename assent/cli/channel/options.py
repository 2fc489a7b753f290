"""What the channel commands share: their limits in words, and the choice of the channel wallet."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager

import click

from assent._client.channels.host_link import HostLink, channel_wallet, host_link
from assent._client.coordinator import require_coordinator
from assent._client.records import wallets_of_client
from assent._client.session import ClientSession
from assent._client.state import KnownWallet
from assent.cli.call import Call
from assent.cli.client import as_client, client_datadir
from cluster.process.party import opened
from cluster.protocol.wallets.channel_wallet import TRUSTED

__all__ = ["LIMITS", "backup_advice", "id_argument", "known_channel_wallet", "linked", "wallet_option"]

LIMITS = f"Channels pay invoices and receive, but do not forward. {TRUSTED.capitalize()}."

wallet_option = click.option(
    "--wallet", default="", metavar="NAME", help="Channel wallet to use, if there are several."
)

id_argument = click.argument("prefix", metavar="ID")


def backup_advice(wallet: str) -> str:
    """Return the reminder that every new channel needs."""
    return (
        f"once the channel is open, run `assent backup show --wallet {wallet} --out FILE` on a member, because an "
        "older backup cannot recover it"
    )


def known_channel_wallet(call: Call, name: str) -> KnownWallet:
    """Return this client's channel wallet. This needs no passphrase, so that a command can fail before its prompt."""
    with opened(client_datadir(call), "client") as party:
        party.need_roster()
        return KnownWallet.of(channel_wallet(wallets_of_client(party), name))


@contextmanager
def linked(call: Call, known: KnownWallet) -> Iterator[tuple[ClientSession, HostLink]]:
    """Unlock the client, and connect to the wallet's host."""
    with as_client(call, before_unlock=require_coordinator) as client:
        client.party.leave()
        with host_link(client, known.wallet) as link:
            yield client, link
