"""Works out which coins a funding must leave for forced closes, and what the wallet lacks for that."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass
from itertools import combinations
from typing import NamedTuple

from assent._client.payment_state.channel_accounts import read_accounts
from assent._client.syncing.state import SyncedWallet
from cluster.features.channels.protocol.clients.requests import Status
from cluster.protocol.records.client.channel_accounts import AccountStage
from lightning.log.state import Stage
from lightning.values import MAX_HTLCS
from policy.judging.lightning.exit_coins import (
    FEE_COINS,
    exit_cost_sats,
    exit_rate,
    missing_coin_sats,
    receiving_cost_sats,
)
from taproot import MAX_INPUTS, Coin
from taproot.build import DUST_SATS

__all__ = ["Choice", "Reserve", "exit_rate_of", "reserve_for", "reserve_sats", "stored_reserve"]

_TRIED_COINS = 12


def exit_rate_of(status: Status) -> int:
    """Return the members' fee rate for exits by the host's unverified account, or the default if it names none."""
    return status.exit_rate or exit_rate(None)


def reserve_sats(status: Status, channels: int) -> int:
    """Return what the wallet must keep to close this many channels by force while they are being paid."""
    return channels * receiving_cost_sats(MAX_HTLCS, exit_rate_of(status))


class Choice(NamedTuple):
    """The inputs of a funding, which also needs a new coin of `missing_sats` unless that is 0."""

    missing_sats: int
    fee_sats: int
    inputs: tuple[Coin, ...]


@dataclass(frozen=True, slots=True)
class Reserve:
    """What a further funding must leave, at the exit rate `rate_kvb`.

    `mined` channels can exit now. `coming_sats` has the change of each of our fundings that is not mined yet.
    """

    rate_kvb: int
    mined: int = 0
    coming_sats: tuple[int, ...] = ()

    @property
    def channels(self) -> int:
        """The number of channels, with the new one."""
        return self.mined + len(self.coming_sats) + 1

    @property
    def meanwhile_sats(self) -> int:
        """What must stay in other coins until the funding is mined."""
        return self.mined * exit_cost_sats(MAX_HTLCS, self.rate_kvb)

    @property
    def closing_sats(self) -> int:
        """What the members demand for the forced closes of all channels."""
        return self.channels * exit_cost_sats(MAX_HTLCS, self.rate_kvb)

    @property
    def receiving_sats(self) -> int:
        """What all channels need to be paid as well."""
        return self.channels * receiving_cost_sats(MAX_HTLCS, self.rate_kvb)

    def allows(self, left_sats: Sequence[int], change_sats: int) -> bool:
        """Return True if a funding that leaves these coins and this change keeps every forced close affordable."""
        return not missing_coin_sats(self.meanwhile_sats, left_sats) and not missing_coin_sats(
            self.closing_sats, [*left_sats, *self.coming_sats, change_sats]
        )

    def lacks_sats(self, left_sats: Sequence[int], change_sats: int) -> int:
        """Return the coin that the wallet lacks for being paid after such a funding, or 0."""
        return missing_coin_sats(self.receiving_sats, [*left_sats, *self.coming_sats, change_sats])

    def choose(
        self, amount_sats: int, coins: Sequence[Coin], others_sats: Sequence[int], fee: Callable[[int], int]
    ) -> Choice | None:
        """Return the funding that lacks least for `receiving_sats`, or None if no coins cover `meanwhile_sats`.

        `others_sats` can pay for an exit but not for the funding. `fee` takes the number of inputs.
        """
        coins = sorted(coins, key=lambda coin: -coin.amount_sats)[: MAX_INPUTS - 1]
        choices = []
        for kept in _subsets(coins[:_TRIED_COINS]):
            left_sats = [*others_sats, *(coin.amount_sats for coin in kept)]
            if not missing_coin_sats(self.meanwhile_sats, left_sats):
                change_sats = missing_coin_sats(self.receiving_sats, [*left_sats, *self.coming_sats])
                spendable = [coin for coin in coins if coin not in kept]
                choices.append(_gather(amount_sats + max(change_sats, DUST_SATS), spendable, fee))
        return min(choices, key=lambda choice: (choice.missing_sats, choice.fee_sats), default=None)


def reserve_for(wallet: SyncedWallet, status: Status) -> Reserve:
    """Return what a funding must leave beside the certified channels."""
    seen = {hosted.channel for hosted in status.channels if hosted.view and hosted.view.funding_height}
    change_sats = _unmined_sats(wallet)
    mined, coming_sats = 0, []
    for channel in status.state.channels:
        if channel.terms is None or channel.stage not in {Stage.FUNDING, Stage.FUNDED}:
            continue
        if channel.stage is Stage.FUNDING and channel.terms.we_fund and channel.id not in seen:
            coming_sats.append(change_sats.get(channel.terms.txid, 0))
        else:
            mined += 1
    return Reserve(exit_rate_of(status), mined, tuple(coming_sats))


def stored_reserve(wallet: SyncedWallet) -> Reserve:
    """Estimate the reserve without the host, from the channels last seen and the default exit rate."""
    change_sats, mined, coming_sats = _unmined_sats(wallet), 0, []
    confirmed = {held.coin.outpoint.txid for held in wallet.book.coins() if held.height}
    for account in read_accounts(wallet.ledger).values():
        txid = account.funding[0]
        if account.stage is AccountStage.UNFUNDED and txid in change_sats:
            coming_sats.append(change_sats[txid])
        elif account.stage is AccountStage.UNFUNDED:
            mined += txid in confirmed
        else:
            mined += account.stage in {AccountStage.OPENING, AccountStage.OPEN}
    return Reserve(exit_rate(None), mined, tuple(coming_sats))


def _unmined_sats(wallet: SyncedWallet) -> dict[bytes, int]:
    return {held.coin.outpoint.txid: held.coin.amount_sats for held in wallet.book.coins() if not held.height}


def _subsets(coins: Sequence[Coin]) -> Iterator[tuple[Coin, ...]]:
    return (kept for count in range(FEE_COINS + 1) for kept in combinations(coins, count))


def _gather(wanted_sats: int, coins: Sequence[Coin], fee: Callable[[int], int]) -> Choice:
    for count, coin in enumerate(coins, 1):
        wanted_sats -= coin.amount_sats
        if wanted_sats + fee(count) <= 0:
            return Choice(0, fee(count), tuple(coins[:count]))
    fee_sats = fee(len(coins) + 1)
    return Choice(max(wanted_sats + fee_sats, DUST_SATS), fee_sats, tuple(coins))
