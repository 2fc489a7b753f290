"""What the channel commands share: their limits in words, and the choice of the channel wallet."""

from __future__ import annotations

import re
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any

import click

from assent._client.channels.dealing.sizes import LEAST_DAYS, BookSize, size_for
from assent._client.channels.host_link import HostLink, channel_wallet, host_link
from assent._client.coordinator import require_coordinator
from assent._client.datadir.records import wallets_of_client
from assent._client.session import ClientSession
from assent._client.syncing.state import KnownWallet
from assent.cli.common.call import Call
from assent.cli.common.client import as_client, client_datadir
from cluster.errors import UsageError
from cluster.process.party import opened
from cluster.protocol.wallets.channel_wallet import TRUSTED
from lightning.book import MAX_BITS, MIN_BITS

__all__ = [
    "LIMITS",
    "backup_advice",
    "bits_option",
    "book_size",
    "id_argument",
    "known_channel_wallet",
    "linked",
    "payments_option",
    "wallet_option",
]

LIMITS = (
    f"Channels pay invoices and receive, and forward only if the policies say so. {TRUSTED.capitalize()}."
)

wallet_option = click.option(
    "--wallet", default="", metavar="NAME", help="Channel wallet to use, if there are several."
)

id_argument = click.argument("prefix", metavar="ID")


class _GroupedRange(click.IntRange):
    """Also reads a number with commas between its thousands."""

    def convert(self, value: Any, param: click.Parameter | None, ctx: click.Context | None) -> Any:
        """Return the number."""
        is_grouped = isinstance(value, str) and re.fullmatch(r"[1-9]\d{0,2}(,\d{3})+", value)
        return super().convert(value.replace(",", "") if is_grouped else value, param, ctx)


payments_option = click.option(
    "--payments-a-day",
    type=_GroupedRange(1, 10**9),
    metavar="N",
    help=f"Payments that the channel will carry, in and out. Its book then lasts for {LEAST_DAYS} days or more, if one "
    "can. It is never smaller than the usual book, which is enough for 360 a day.",
)

bits_option = click.option(
    "--bits",
    type=click.IntRange(MIN_BITS, MAX_BITS),
    help="Instead, the exact size of a new book: 2^BITS commitments. The usual 16 take 17 MB; each bit doubles that.",
)


def book_size(payments_a_day: int | None, bits: int | None) -> BookSize:
    """Return the size that `payments_option` or `bits_option` asks for."""
    if payments_a_day and bits:
        raise UsageError("give only one of --payments-a-day and --bits", code="conflicting-options")
    return size_for(payments_a_day) if payments_a_day else BookSize(bits)


def backup_advice(wallet: str, *, is_open: bool = False) -> str:
    """Return the reminder that every new channel needs."""
    when = "if you have not since the new channel opened" if is_open else "once the channel is open"
    return (
        f"{when}, run `assent backup show --wallet {wallet} --out FILE` on a member, because an "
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
