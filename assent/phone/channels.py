"""What the wallet service tells other devices, and the dashboard, about Lightning channels."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from contextlib import contextmanager

from msgspec import convert
from msgspec.structs import asdict, replace

from assent._client.books.channels import channel_funds
from assent._client.channels.overview import fetch_channel_wallet, stored_channel_wallets
from assent._client.channels.results import Channel, ChannelPhase, ChannelWallet
from assent._client.datadir.records import wallet_of, wallets_of_client
from assent._client.payment_state.ledger import Ledger
from assent._client.syncing.state import KnownWallet, open_wallet
from assent.events import ignore
from assent.phone.reports import short
from cluster.errors import ClusterError
from cluster.io.storage.datadir import DataDir
from cluster.process.party import opened
from cluster.protocol.keys.seed import ConnectionKeys
from cluster.protocol.requests.channel_payloads import (
    MAX_CHANNEL_WALLETS,
    MAX_CHANNELS_SHOWN,
    MAX_WARNINGS,
    AbilitiesShown,
    AbilityShown,
    ChannelMemberShown,
    ChannelShown,
    ChannelsShown,
    ChannelWalletShown,
    WalletAbilities,
)

__all__ = ["abilities_shown", "unanswered", "wallet_shown"]

_ENDED = (ChannelPhase.CLOSED, ChannelPhase.FAILED)


def abilities_shown(datadir: DataDir, keys: ConnectionKeys) -> AbilitiesShown:
    """Ask the host of each channel wallet. One that fails does not hide the others."""
    listed, abilities = [], []
    for name in list(stored_channel_wallets(datadir))[:MAX_CHANNEL_WALLETS]:
        try:
            wallet = fetch_channel_wallet(datadir, keys, name)
        except ClusterError as error:
            listed.append(ChannelWalletShown(name, error.code))
        else:
            listed.append(wallet_shown(wallet))
            abilities.append(_abilities(wallet, _sums(datadir, name)))
    return AbilitiesShown(ChannelsShown(tuple(listed)), tuple(abilities))


def unanswered(names: Iterable[str], code: str) -> AbilitiesShown:
    """Return the answer for channel wallets whose hosts cannot be asked, for the reason `code`."""
    wallets = tuple(ChannelWalletShown(name, code) for name in names)
    return AbilitiesShown(ChannelsShown(wallets[:MAX_CHANNEL_WALLETS]))


def wallet_shown(wallet: ChannelWallet) -> ChannelWalletShown:
    """Convert a wallet."""
    ordered = _ordered(wallet)
    return ChannelWalletShown(
        wallet.wallet,
        threshold=wallet.threshold,
        must_stay_on=wallet.must_stay_on,
        height=wallet.height,
        members=tuple(ChannelMemberShown(m.name, m.is_awake, short(m.trouble)) for m in wallet.members),
        channels=tuple(map(_channel_shown, ordered)),
        left_out=len(wallet.channels) - len(ordered),
    )


def _ordered(wallet: ChannelWallet) -> list[Channel]:
    """Keep certified channels first, so that no host can crowd them out with invented ones."""
    kept = sorted(wallet.channels, key=lambda channel: (not channel.is_certified, channel.phase in _ENDED))
    return sorted(kept[:MAX_CHANNELS_SHOWN], key=lambda channel: channel.phase in _ENDED)


def _abilities(wallet: ChannelWallet, sums: tuple[int, ...]) -> WalletAbilities:
    each = tuple(
        replace(
            _ability(channel),
            condition=channel.condition.value,
            min_receive_sats=min(-(-channel.min_receive_msat // 1000), channel.sats),
        )
        for channel in _ordered(wallet)
    )
    return WalletAbilities(wallet.wallet, _ability(wallet), each, *sums)


def _ability(subject: Channel | ChannelWallet) -> AbilityShown:
    warnings = tuple(short(warning.message) for warning in subject.warnings[:MAX_WARNINGS])
    return AbilityShown(subject.sendable_msat // 1000, subject.receivable_msat // 1000, warnings)


def _sums(datadir: DataDir, name: str) -> tuple[int, ...]:
    with _ledger(datadir, name) as ledger:
        funds = channel_funds(ledger)
    return () if funds is None else (funds.opening_sats, funds.in_flight_sats, funds.closing_sats)


@contextmanager
def _ledger(datadir: DataDir, name: str) -> Iterator[Ledger]:
    with opened(datadir, "client") as party:
        known = KnownWallet.of(wallet_of(wallets_of_client(party), name))
        with open_wallet(ignore, datadir, known, party) as wallet:
            yield wallet.ledger


def _channel_shown(channel: Channel) -> ChannelShown:
    ending = None if channel.ending is None else channel.ending.value
    texts = {"address": short(channel.address), "trouble": short(channel.trouble)}
    fields = asdict(channel) | texts | {"phase": channel.phase.value, "ending": ending}
    return convert([fields[name] for name in ChannelShown.__match_args__], ChannelShown)
