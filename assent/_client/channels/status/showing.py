"""Lists a wallet's channels, with the client's keys or through the running wallet service, which has them."""

from __future__ import annotations

from contextlib import suppress

from msgspec import msgpack
from msgspec.structs import replace

from assent._client.channels.accounting.accounts import store_accounts
from assent._client.channels.accounting.forwards import ForwardWatch
from assent._client.channels.accounting.movements import MovementWatch
from assent._client.channels.capacity import refresh_capacity
from assent._client.channels.host_link import ANSWER_S, HostLink, channel_wallet
from assent._client.channels.invoices.receiving import ask_about_unpaid, fetch_receipts
from assent._client.channels.listing import ChannelList
from assent._client.channels.news_line import NewsLine
from assent._client.channels.opening.book_copies import BookCopies
from assent._client.channels.opening.funding import funding_of
from assent._client.channels.payments.results import catch_up
from assent._client.channels.status.unexplained import date_unexplained
from assent._client.channels.stored_capacity import store_capacity
from assent._client.channels.successors.plans import with_renewals
from assent._client.channels.totals import totals_of
from assent._client.client_device import reject_viewer
from assent._client.datadir.records import wallets_of_client
from assent._client.payments.driving.waiting import has_service
from assent._client.payments.repeats.repeats import was_broadcast
from assent._client.session import ClientSession
from assent._client.syncing.state import KnownWallet, SyncedWallet, open_wallet
from assent.events import ignore
from cluster.errors import ClusterError, StateError
from cluster.features.channels.protocol.clients.requests import Status
from cluster.io.storage.datadir import DataDir
from cluster.process.control_socket import control_call
from cluster.process.party import opened
from cluster.protocol.keys.seed import ConnectionKeys
from cluster.protocol.requests.service.channel_results import Channel, ChannelPhase, short_id

__all__ = ["answer_listing", "list_channels", "list_through_service"]

_SERVICE_ANSWER_S = 5.0
"""How long a host gets to answer the wallet service. Other devices' requests wait meanwhile."""


def list_channels(client: ClientSession, known: KnownWallet, answer_s: float = ANSWER_S) -> ChannelList:
    """Ask the host of a channel wallet for its channels, and store what they can send and receive."""
    reject_viewer(client.party, "see the channels")
    with open_wallet(client.progress, client.party.datadir, known, client.party) as wallet:
        with client.line() as connection:
            link = HostLink(connection, known.wallet, answer_s)
            asked_ms, status = wallet.ledger.now_ms(), link.demand()
            listed = link.listing(status)
            store_accounts(wallet.ledger, status, asked_ms)
            store_capacity(wallet.ledger, totals_of(status, listed.must_stay_on))
            with suppress(ClusterError):
                line = NewsLine(connection, known.wallet)
                if has_service(wallet):
                    _book_others(wallet, line, status)
                else:
                    _catch_up(client, wallet, line, status, answer_s)
        listed = replace(listed, channels=tuple(_with_funding(wallet, info) for info in listed.channels))
    return with_renewals(listed, status, BookCopies(client.party.datadir, known.wallet.wallet_id).directory)


def _book_others(wallet: SyncedWallet, line: NewsLine, status: Status) -> None:
    """Book what other members have moved until a status. The service would learn of it only with its own next one."""
    movements = MovementWatch(wallet.ledger, line)
    if not movements.has_read(status) and movements.catch_up(status, _SERVICE_ANSWER_S, extends=False):
        refresh_capacity(wallet, line)


def _catch_up(
    client: ClientSession, wallet: SyncedWallet, line: NewsLine, status: Status, answer_s: float
) -> None:
    """Book all that has moved until a status, and date what is then still unexplained."""
    page_s = min(answer_s, _SERVICE_ANSWER_S)
    catch_up(wallet.ledger, line, answer_s)
    ForwardWatch(wallet.ledger, line).catch_up(status, page_s)
    fetch_receipts(client, wallet, line, status)
    if MovementWatch(wallet.ledger, line).catch_up(status, page_s):
        refresh_capacity(wallet, line)
    ask_about_unpaid(wallet, line)
    date_unexplained(wallet, line, status)


def _with_funding(wallet: SyncedWallet, info: Channel) -> Channel:
    """Say so if a pending channel waits for this client's payment, and not for blocks."""
    if info.phase is not ChannelPhase.PENDING or info.confirmations or info.trouble:
        return info
    if (found := funding_of(wallet, bytes.fromhex(info.id))) is None or was_broadcast(*found):
        return info
    command = f"assent payments {short_id(info)} --wallet {wallet.known.wallet.charter.name}"
    trouble = f"its funding is not sent yet; `{command}` shows what that waits for"
    return replace(info, trouble=trouble, trouble_code="channel-waiting")


def list_through_service(datadir: DataDir, name: str, timeout_s: float = 30.0) -> ChannelList | None:
    """Have the wallet service list a wallet's channels. Return None if it is stopped or a standby."""
    try:
        answer = control_call(datadir.control_socket, {"do": "channel-list", "wallet": name}, timeout_s)[
            "answer"
        ]
    except StateError as error:
        if error.code not in ("not-running", "not-writer"):
            raise
        return None
    return msgpack.decode(bytes.fromhex(str(answer)), type=ChannelList)


def answer_listing(datadir: DataDir, keys: ConnectionKeys, name: str) -> bytes:
    """Return the wallet service's answer to `list_through_service`."""
    with opened(datadir, "client") as party:
        client = ClientSession(ignore, party, keys, wallets_of_client(party))
        known = KnownWallet.of(channel_wallet(client.book, name))
        return msgpack.encode(list_channels(client, known, _SERVICE_ANSWER_S))
