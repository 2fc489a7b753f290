"""Joins the channels' accounts with the wallet's own view of the chain, so that each satoshi counts once."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator
from dataclasses import dataclass, field

from assent._client.payment_state.channel_accounts import ClosingTx, closing_txs, read_accounts
from assent._client.payment_state.ledger import Ledger
from assent._client.payment_state.loop_outs import all_loops, unbooked_loops
from cluster.io.walletdb.database import WalletDb
from cluster.protocol.records.client.channel_accounts import AccountStage, ChannelAccountRecord
from cluster.protocol.records.client.loop_outs import LoopClaim, LoopOutRecord
from cluster.protocol.requests.service.wallet_results import ChannelFunds

__all__ = ["Position", "Positions", "channel_funds"]

_ANCHOR_MSAT = 330_000
_ENDED = frozenset({AccountStage.CLOSED, AccountStage.RESOLVED})


@dataclass(slots=True)
class Position:
    """One channel, with the wallet's transactions that belong to its close."""

    account: ChannelAccountRecord
    book: WalletDb
    txs: list[ClosingTx] = field(default_factory=list)

    @property
    def stage(self) -> AccountStage:
        """The stage by the wallet's chain, which may be ahead of the account or behind it. An ended one is CLOSED."""
        stage = self.account.stage
        if self._has_ended():
            return AccountStage.CLOSED
        if self.txs or stage in _ENDED or stage is AccountStage.LOST:
            return AccountStage.CLOSING if self._is_funded() else AccountStage.UNFUNDED
        if not self._is_funded():
            return AccountStage.UNFUNDED
        return AccountStage.OPENING if stage is AccountStage.UNFUNDED else stage

    @property
    def rest_msat(self) -> int:
        """What was ours in the channel and has not arrived in the wallet."""
        return (self.account.owned_msat or 0) - 1000 * sum(max(0, tx.change_sats) for tx in self.txs)

    @property
    def cost_msat(self) -> int | None:
        """What the close has cost the channel's balance, or None until that is known. A penalty makes it negative."""
        account = self.account
        is_known = account.owned_msat is not None and self._has_all_returned()
        is_possible = self.rest_msat >= -_ANCHOR_MSAT or account.is_punished
        return self.rest_msat if is_known and is_possible else None

    def has(self, tx: ClosingTx) -> bool:
        """Return True if a transaction spends the funding coin, the commitment or our second level."""
        parents = {self.account.closing_txid, *(earlier.txid for earlier in self.txs if earlier.spent_sats)}
        return any(source == self.account.funding or source[0] in parents for source in tx.sources)

    def may_have(self, tx: ClosingTx) -> bool:
        """Return True if a transaction pays the channel's address, and the account cannot name its parent."""
        account = self.account
        is_newer = account.stage is not AccountStage.RESOLVED and (
            tx.height is None or tx.height > account.tip
        )
        is_open = account.stage is AccountStage.LOST or account.is_punished or is_newer
        return is_open and tx.address_index == account.closing_index and not self._has_all_returned()

    def may_await(self, tx: ClosingTx) -> bool:
        """Return True if the channel has ended, and something may yet return to the transaction's address."""
        account = self.account
        is_complete = bool(self.txs or account.closing_txid) and self._has_all_returned()
        is_ending = account.stage in {AccountStage.CLOSING, AccountStage.LOST, *_ENDED}
        return is_ending and not is_complete and account.closing_index in {None, tx.address_index}

    def _is_funded(self) -> bool:
        account = self.account
        if not account.we_fund:
            return bool(self.txs) or account.stage is not AccountStage.UNFUNDED
        if self.book.rows("SELECT 1 FROM tx WHERE txid = ? AND txid NOT IN uncounted", account.funding[0]):
            return True
        # A pruned backend may never show the funding. Until the scan is there, its inputs count as coins.
        return account.stage is not AccountStage.UNFUNDED and self.book.height >= account.tip

    def _has_all_returned(self) -> bool:
        account = self.account
        if account.in_flight_msat or account.stage not in {AccountStage.CLOSING, *_ENDED}:
            return False
        if any(account.funding in tx.sources for tx in self.txs):
            return True
        swept_sats = sum(tx.received_sats for tx in self.txs if not tx.spent_sats)
        return account.stage in _ENDED and swept_sats >= account.returned_sats and self._is_funded()

    def _has_ended(self) -> bool:
        account = self.account
        if account.stage is AccountStage.LOST:
            return any(not tx.spent_sats for tx in self.txs)
        # Nothing certifies the figures of a channel that has left the log, so it adds nothing to the balance.
        return account.stage is AccountStage.RESOLVED or self._has_all_returned()


class Positions:
    """All channels of a channel wallet. `closing` has each transaction of a close with its channel, if known."""

    def __init__(self, ledger: Ledger) -> None:
        self.channels = [Position(account, ledger.book) for account in read_accounts(ledger).values()]
        self._transit_msat = in_transit_msat(ledger)
        placed = [(tx, self._place(tx)) for tx in closing_txs(ledger.book)]
        self.closing = {
            tx.txid: (tx, position) for tx, position in placed if position or not self._is_deposit(tx)
        }

    def funds(self) -> ChannelFunds | None:
        """Return the sums, or None if no channel is known."""
        if not self.channels:
            return None
        msat, in_flight_msat = Counter[AccountStage](), 0
        for position in self.channels:
            if (stage := position.stage) not in {AccountStage.UNFUNDED, AccountStage.CLOSED}:
                rest_msat = max(0, position.rest_msat)
                locked_msat = min(rest_msat, position.account.in_flight_msat)
                msat[stage] += rest_msat - locked_msat
                in_flight_msat += locked_msat
        in_flight_msat += self._transit_msat
        if in_flight_msat < 0:  # the accounts are older than a loop out's payment
            msat[AccountStage.OPEN], in_flight_msat = max(0, msat[AccountStage.OPEN] + in_flight_msat), 0
        parts = (
            msat[AccountStage.OPENING],
            msat[AccountStage.OPEN],
            in_flight_msat,
            msat[AccountStage.CLOSING],
        )
        sats = [part // 1000 for part in parts]
        sats[parts.index(max(parts))] += sum(parts) // 1000 - sum(sats)  # the largest takes the remainders
        as_of_ms = max(position.account.at_ms for position in self.channels)
        return ChannelFunds(sats[0], sats[1], sats[2], sats[3], sum(sats), sum(parts), as_of_ms)

    def _is_deposit(self, tx: ClosingTx) -> bool:
        """Return True if the accounts cover the time of a transaction that fits no channel, so that it is no close."""
        accounts = [position.account for position in self.channels]
        return (
            any(0 < account.funded_ms // 1000 <= tx.time_s for account in accounts)
            and not any(position.may_await(tx) for position in self.channels)
            and tx.height is not None
            and tx.height <= max(account.tip for account in accounts)
        )

    def _place(self, tx: ClosingTx) -> Position | None:
        def misfit(position: Position) -> tuple[bool, int]:
            left_msat = position.rest_msat - 1000 * tx.change_sats
            return left_msat < 0, abs(left_msat)

        # Channels can share an address. The amount then decides, until the host has named the commitment.
        fitting = [position for position in self.channels if position.has(tx)]
        fitting = fitting or [position for position in self.channels if position.may_have(tx)]
        if (best := min(fitting, key=misfit, default=None)) is not None:
            best.txs.append(tx)
        return best


def channel_funds(ledger: Ledger) -> ChannelFunds | None:
    """Return what is ours in a wallet's channels, or None if none is known. This needs no keys and no network."""
    return Positions(ledger).funds() if ledger.book.rows("SELECT 1 FROM channel_account LIMIT 1") else None


# Books a loop out as a transfer with a cost.
#
# Its payment costs the channels only the fees. The locked coins count as in flight until the wallet has the claim.


def claim_transfers(ledger: Ledger) -> Iterator[tuple[LoopOutRecord, LoopClaim, int]]:
    """Yield each claim that the balance counts, with its loop out and the sats that it takes from the channels."""
    for loop in all_loops(ledger.book):
        # If the provider has locked several coins, all but the largest are a gift.
        for rank, claim in enumerate(sorted(_counted(ledger, loop), key=lambda claim: -claim.sats)):
            yield loop, claim, 0 if rank else _moved_sats(ledger, loop)


def in_transit_msat(ledger: Ledger) -> int:
    """Return what is neither in the channels' accounts nor among the coins, less what is in both."""
    return 1000 * sum(
        _moved_sats(ledger, loop) * ((has_left and not loop.failure) - bool(_counted(ledger, loop)))
        for has_left in (False, True)
        for loop in unbooked_loops(ledger.book, has_left=has_left)
    )


def _counted(ledger: Ledger, loop: LoopOutRecord) -> list[LoopClaim]:
    query = "SELECT 1 FROM tx WHERE txid = ? AND txid NOT IN uncounted"
    return list({claim.txid: claim for claim in loop.claims if ledger.book.rows(query, claim.txid)}.values())


def _moved_sats(ledger: Ledger, loop: LoopOutRecord) -> int:
    """Return the agreed amount on the chain, or 0 if the provider has let its payment fail."""
    channel = ledger.index.channels.load(loop.payment)
    return 0 if channel is None or channel.sent_msat == 0 else loop.offer.lockup_sats
