"""Finds the channel wallet for a command that names no wallet, since a channel wallet is never the default."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from contextlib import closing, suppress

from assent._client.books.holdings import balance
from assent._client.channels.overview import channel_wallet_ids
from assent._client.channels.stored_capacity import Capacity, read_capacity
from assent._client.datadir.records import wallet_of, wallets_of_client
from assent._client.payment_state.ledger import Ledger
from assent._client.payments.all_wallets import AllWallets
from assent._client.syncing.state import KnownWallet, SyncedWallet, open_wallet
from assent.cli.common.call import Call
from assent.events import Level, ignore
from cluster.admin.dates import local_date
from cluster.devices.client_wallets import ClientWallets
from cluster.errors import ChainError, ClusterError, ConfigError, UsageError, one_line
from cluster.process.control_socket import process_at
from cluster.process.party import Party, opened
from cluster.process.settings.config import read_config
from cluster.protocol.requests.service.wallet_results import Balance
from cluster.protocol.wallets.channel_wallet import is_channel_wallet

__all__ = [
    "capacities",
    "channel_wallets",
    "fetch_public_receipts",
    "only_payer",
    "other_balances",
    "point_to_channel_books",
    "update_through_service",
    "wallet_with_payment",
    "wallets_with_payments",
    "warn_of_stale_channels",
]

_SERVICE_S = 6.0
"""How long the wallet service may take before the stored figures are used."""

_CURRENT_MS = 120_000


def only_payer(call: Call) -> str:
    """Return the name of the only channel wallet if the client has no default wallet, and otherwise ""."""
    datadir = call.locate("client")
    if read_config(datadir).role != "client":
        return ""
    with opened(datadir, "client") as party:
        book = wallets_of_client(party)
    names = list(channel_wallet_ids(book))
    return names[0] if book.default is None and len(names) == 1 else ""


def channel_wallets(party: Party, book: ClientWallets) -> dict[str, KnownWallet]:
    """Return a client's channel wallets by name. A viewer stores nothing about channels, and so has none."""
    names = () if party.is_viewer else channel_wallet_ids(book)
    return {name: KnownWallet.of(wallet_of(book, name)) for name in names}


def capacities(synced: SyncedWallet, only: str) -> dict[str, Capacity | None]:
    """Return the figures of the channel wallet `only`, or of all if that is empty."""
    wanted = {name: known for name, known in synced.channel_wallets.items() if only in ("", name)}
    return {name: current_capacity(ledger, name) for name, ledger in _ledgers(synced.ledger.party, wanted)}


def other_balances(call: Call, synced: SyncedWallet) -> dict[str, Balance]:
    """Sync the other channel wallets, and return their balances. Warn of each that is unknown, old or incomplete."""
    if (party := synced.ledger.party) is None:
        return {}
    wallets, balances = synced.channel_wallets, {}
    if party.is_viewer:
        with synced.ledger.locked():
            book = wallets_of_client(party)
        wallets = {name: KnownWallet.of(wallet_of(book, name)) for name in channel_wallet_ids(book)}
    for name in sorted(wallets.keys() - {synced.known.wallet.charter.name}):
        with open_wallet(synced.progress, party.datadir, wallets[name], party) as wallet:
            if not synced.trouble:  # a backend that is away costs only one wait
                wallet.sync()
            if wallet.source is None:
                trouble = one_line(wallet.trouble or synced.trouble)
                call.output.talk(f"wallet {name} is not synced: {trouble}", Level.WARNING)
            if party.is_viewer:
                call.output.talk(f"this device knows only the coins of wallet {name}, not its channels")
            with suppress(ChainError):
                balances[name] = balance(wallet)
    return balances


def fetch_public_receipts(call: Call, synced: SyncedWallet) -> None:
    """Unlock the client and book the receipts of its public routes, unless the service does. A failure only warns."""
    if (party := synced.ledger.party) is None or not is_channel_wallet(synced.known.wallet.charter):
        return
    from assent._client.channels.invoices.invoices import may_be_unfetched, refresh_invoices
    from assent._client.session import ClientSession

    if may_be_unfetched(synced):
        try:
            keys = party.keys(call.unlock(party.datadir))
            with synced.ledger.locked():
                client = ClientSession(call.output.report, party, keys, wallets_of_client(party))
            refresh_invoices(client, synced)
        except ClusterError as error:
            call.output.talk(f"receipts of public routes may be missing: {error}", Level.WARNING)


def update_through_service(synced: SyncedWallet) -> None:
    """Have a running wallet service book other members' receipts now, since an idle one seldom asks the host."""
    charter, party = synced.known.wallet.charter, synced.ledger.party
    if party is not None and not (party.is_viewer or party.receiver) and is_channel_wallet(charter):
        current_capacity(synced.ledger, charter.name)


def point_to_channel_books(call: Call, synced: SyncedWallet) -> None:
    """Say that the default wallet's history and books leave out the channel wallets."""
    if others := sorted(synced.channel_wallets.keys() - {synced.known.wallet.charter.name}):
        call.output.talk(f"for payments through channels, add --wallet {' or --wallet '.join(others)}")


def warn_of_stale_channels(call: Call, synced: SyncedWallet) -> None:
    """Warn if the channels' part of this wallet's books is old. Give its time unless a service keeps it current."""
    charter, party = synced.known.wallet.charter, synced.ledger.party
    if not is_channel_wallet(charter):
        return
    if party is None or party.is_viewer:
        text = (
            "this device knows only the wallet's coins; for what is in its channels, "
            "run this on a client that can pay, such as the first device"
        )
    else:
        capacity = read_capacity(synced.ledger, charter.name)
        if capacity is not None and synced.ledger.now_ms() - capacity.as_of_ms < _CURRENT_MS:
            if not process_at(party.datadir.control_socket):
                call.output.talk(
                    f"the channels' balances were last fetched at {local_date(capacity.as_of_ms)}"
                )
            return
        fetched = "never fetched" if capacity is None else f"last fetched at {local_date(capacity.as_of_ms)}"
        text = (
            f"the channels' balances were {fetched}, so Lightning payments and closes may be missing or "
            f"unexplained; `assent channel list --wallet {charter.name}` updates them"
        )
    call.output.talk(text, Level.WARNING)


def wallets_with_payments(synced: SyncedWallet) -> list[str]:
    """Return the names of the client's other wallets that have payments through channels."""
    own = synced.known.wallet.charter.name
    others = {name: known for name, known in synced.channel_wallets.items() if name != own}
    ledgers = _ledgers(synced.ledger.party, others)
    return [name for name, ledger in ledgers if ledger.book.rows("SELECT 1 FROM channel_payment LIMIT 1")]


def wallet_with_payment(party: Party, book: ClientWallets, wallet: str, name: str | None) -> KnownWallet:
    """Return `wallet`. If that is empty, return the wallet that has the payment `name`, or the default.

    An empty `name` means the newest payment: raise ConfigError if the user has one open in a channel wallet, which may
    be the one meant. None means that the command is about no payment.
    """
    if not wallet and name is not None:
        wallet = _holder(party, book, name)
    return KnownWallet.of(wallet_of(book, wallet))


def _holder(party: Party, book: ClientWallets, name: str) -> str:
    if name:
        return _wallet_with(party, book, name) if len(book.wallets) > 1 else ""
    if having := [
        each for each, ledger in _ledgers(party, channel_wallets(party, book)) if _has_open(ledger)
    ]:
        raise ConfigError(
            f"wallet {having[0]} has an open payment through a channel; give a payment's id",
            code="ambiguous-wallet",
        )
    return ""


def _wallet_with(party: Party, book: ClientWallets, name: str) -> str:
    # The default wallet reports an unknown name, unless its sync finds the payment.
    with suppress(UsageError), closing(AllWallets(party, book)) as wallets:
        return wallets.named(name)[0]
    return ""


def _has_open(ledger: Ledger) -> bool:
    channels = ledger.index.channels
    return bool(channels.waiting(b"", 1)) or any(
        not (row.token or row.is_paid) for row in channels.requested()
    )


def _ledgers(party: Party | None, wallets: Mapping[str, KnownWallet]) -> Iterator[tuple[str, Ledger]]:
    for name, known in wallets.items():
        assert party is not None  # only a client has channel wallets
        with open_wallet(ignore, party.datadir, known, party) as wallet:
            yield name, wallet.ledger


def current_capacity(ledger: Ledger, name: str) -> Capacity | None:
    """Return the figures that the running wallet service gets from the host, or else the stored ones, if any."""
    if ledger.party is not None and process_at(ledger.party.datadir.control_socket):
        from assent._client.channels.status.showing import list_through_service

        with suppress(ClusterError):  # the stored figures show their age
            if (listed := list_through_service(ledger.party.datadir, name, _SERVICE_S)) is not None:
                return Capacity(
                    name, listed.sendable_msat, listed.receivable_msat, ledger.now_ms(), listed.warnings
                )
    return read_capacity(ledger, name)
