"""The channels of all of a client's channel wallets, as programs and screens get them.

A client without a channel wallet loads nothing of `lightning` or `cluster.features.channels.protocol` for this.
"""

from __future__ import annotations

from collections.abc import Iterable

from msgspec import ValidationError, convert, to_builtins

from assent._client.datadir.records import wallet_of, wallets_of_client
from assent.events import ignore
from cluster.devices.client_wallets import ClientWallets
from cluster.errors import UsageError, one_line
from cluster.io.storage.datadir import DataDir
from cluster.process.party import opened
from cluster.protocol.keys.seed import ConnectionKeys
from cluster.protocol.requests.service.channel_results import Channel, ChannelWallet
from cluster.protocol.wallets.channel_wallet import is_channel_wallet

__all__ = [
    "channel_wallet_ids",
    "channel_with_id",
    "fetch_channel_wallet",
    "stored_channel_wallets",
    "viewer_has_no_channels",
]

_ANSWER_S = 5.0
"""How long a host gets to answer. Other devices' requests wait meanwhile."""


def channel_wallet_ids(book: ClientWallets) -> dict[str, bytes]:
    """Return the ids of the channel wallets that can have channels, by name."""
    return {
        name: entry.charter.wallet_id
        for name, entry in sorted(book.wallets.items())
        if is_channel_wallet(entry.charter) and entry.wallet is not None and entry.wallet.may_receive
    }


def stored_channel_wallets(datadir: DataDir) -> dict[str, bytes]:
    """Return `channel_wallet_ids` for the client in `datadir`, without using the network."""
    with opened(datadir, "client") as party:
        return channel_wallet_ids(wallets_of_client(party))


def fetch_channel_wallet(datadir: DataDir, keys: ConnectionKeys, name: str) -> ChannelWallet:
    """Ask the host of the channel wallet `name`. Raise PeerError if it does not answer, and Misbehaviour if it lies."""
    from assent._client.channels.host_link import HostLink
    from assent._client.channels.listing import invalid_account
    from assent._client.channels.opening.book_copies import BookCopies
    from assent._client.channels.successors.plans import with_renewals
    from assent._client.datadir.wallets import require_complete
    from assent._client.session import ClientSession

    with opened(datadir, "client") as party:
        if party.is_viewer:
            raise viewer_has_no_channels()
        client = ClientSession(ignore, party, keys, wallets_of_client(party))
        wallet = require_complete(wallet_of(client.book, name).wallet)
        party.leave()
        with client.line() as connection:
            link = HostLink(connection, wallet, _ANSWER_S)
            status = link.demand()
            listed = with_renewals(
                link.listing(status), status, BookCopies(datadir, wallet.wallet_id).directory
            )
    try:
        return convert(to_builtins(listed), ChannelWallet)
    except ValidationError as fault:
        raise invalid_account(fault) from None


def viewer_has_no_channels() -> UsageError:
    """Return the error for a viewer, whose requests a host does not answer."""
    return UsageError("a viewer cannot see the channels; use an owner's device", code="wrong-role")


def channel_with_id(wallets: Iterable[ChannelWallet], channel_id: str) -> tuple[ChannelWallet, Channel]:
    """Return the channel with this whole id, and its wallet. Raise UsageError if there is none."""
    for wallet in wallets:
        for channel in wallet.channels:
            if channel.id == channel_id:
                return wallet, channel
    raise UsageError(
        f"no channel has the id {one_line(channel_id[:64])}; give a whole id from the list of channels",
        code="unknown-channel",
    )
