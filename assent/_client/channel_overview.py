"""The channels of all of a client's channel wallets, as programs and screens get them.

The types repeat those of `channels.listing`, so that a client without a channel wallet loads no channel code.
"""

from __future__ import annotations

from collections.abc import Iterable
from enum import StrEnum

from msgspec import Struct, convert, to_builtins

from assent._client.channel_warnings import ChannelWarning
from assent._client.records import wallet_of, wallets_of_client
from assent._client.session import ClientSession
from assent._client.wallets import require_complete
from assent.events import ignore
from cluster.devices.client_wallets import ClientWallets
from cluster.errors import UsageError, one_line
from cluster.keys.seed import ConnectionKeys
from cluster.process.party import opened
from cluster.storage.datadir import DataDir
from cluster.wallets.channel_wallet import TRUSTED, is_channel_wallet

__all__ = [
    "Channel",
    "ChannelEnding",
    "ChannelMember",
    "ChannelPhase",
    "ChannelWallet",
    "channel_wallet_ids",
    "channel_with_id",
    "fetch_channel_wallet",
    "stored_channel_wallets",
    "viewer_has_no_channels",
]

_ANSWER_S = 5.0
"""How long a host gets to answer. Other devices' requests wait meanwhile."""


class ChannelPhase(StrEnum):
    """Where a channel stands. It is `open` only if the members have certified that its funding is confirmed."""

    NEGOTIATING = "negotiating"
    NEEDS_FUNDING = "needs-funding"
    PENDING = "pending"
    OPEN = "open"
    CLOSING = "closing"
    FORCE_CLOSING = "force-closing"
    CLOSED = "closed"
    FAILED = "failed"


class ChannelEnding(StrEnum):
    """The kind of transaction that spent a channel's funding coin."""

    MUTUAL = "mutual"
    OURS = "our-commitment"
    THEIRS = "their-commitment"
    REVOKED = "revoked-commitment"


class Channel(Struct, frozen=True, kw_only=True):
    """A Lightning channel, with the fields of `assent channel show --json`.

    With `is_certified`, the members vouch for the peer, the capacity `sats`, the balances, the funding coin and the
    exit. All else is the host's unverified account.

    Attributes:
        ours_sats: our balance, before a commitment's fee and anchors; None until the first commitment.
        has_exit: the members hold a pre-signed commitment, so that they can close without the peer.
        exit_delay_blocks: how long our coins wait after our forced close.
        waiting_sats: what is ours in a closed channel, and can be swept from block `sweep_height`.
        trouble: why the channel failed, or why its close does not proceed; or "".
    """

    id: str
    peer: str
    address: str
    sats: int
    we_fund: bool
    phase: ChannelPhase
    is_connected: bool
    is_certified: bool
    ours_sats: int | None
    theirs_sats: int | None
    has_exit: bool
    exit_delay_blocks: int | None
    funding_txid: str | None
    funding_vout: int | None
    confirmations: int
    ending: ChannelEnding | None
    closing_txid: str | None
    closing_confirmations: int
    waiting_sats: int
    sweep_height: int | None
    returned_sats: int
    trouble: str
    trouble_code: str


class ChannelMember(Struct, frozen=True):
    """A member of a channel wallet, as the host sees it."""

    name: str
    is_awake: bool
    trouble: str


class ChannelWallet(Struct, frozen=True, kw_only=True):
    """A channel wallet with its channels. Peers reach it as `node_id` at `listens`, unless that is "".

    Attributes:
        threshold: how many members can close a channel.
        must_stay_on: how many members must be awake to open or update one.
        height: the host's view of the chain's tip.
        trusted: what the coins in channels still depend on.
        sendable_msat, receivable_msat: the most that the open channels can send, before fees, and receive.
        warnings: what keeps them from that now, or from receiving more.
    """

    wallet: str
    node_id: str
    listens: str
    threshold: int
    must_stay_on: int
    height: int
    members: tuple[ChannelMember, ...]
    channels: tuple[Channel, ...]
    trusted: str
    sendable_msat: int = 0
    receivable_msat: int = 0
    warnings: tuple[ChannelWarning, ...] = ()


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

    with opened(datadir, "client") as party:
        if party.is_viewer:
            raise viewer_has_no_channels()
        client = ClientSession(ignore, party, keys, wallets_of_client(party))
        wallet = require_complete(wallet_of(client.book, name).wallet)
        party.leave()
        with client.line() as connection:
            link = HostLink(connection, wallet, _ANSWER_S)
            listed = link.listing(link.demand())
    return convert({**to_builtins(listed), "trusted": TRUSTED}, ChannelWallet)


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
