"""Moves from the savings what the channel wallet lacks for being paid in one more channel."""

from __future__ import annotations

from assent._client.channels.opening.reserve import reserve_for, reserve_sats
from assent._client.channels.opening.savings import Moves, check_exit_rate, worth_moving_sats
from assent._client.payments.commands.command import PaymentCommand
from assent._client.payments.fees import Fee, choose_rate
from assent.events import Event
from cluster.features.channels.protocol.clients.requests import Status
from lightning.log.state import Stage
from policy.judging.lightning.exit_coins import missing_coin_sats
from policy.profile.wording import sats

__all__ = ["top_up"]

_NOTE = "the reserve for a channel that a peer opens"


class TopUpPlanned(Event, frozen=True):
    """The wallet lacks `missing_sats` of its reserve."""

    reserve_sats: int
    missing_sats: int
    source: str

    def describe(self) -> str:
        """Return the sums, and what they are for."""
        return (
            f"to be paid, the channel wallet must keep {sats(self.reserve_sats)} for forced closes; the coins stay "
            f"yours\n  move {sats(self.missing_sats)} from wallet {self.source} first"
        )


def top_up(
    command: PaymentCommand, status: Status, source: str, fee: Fee, wait_s: float, *, again: bool
) -> int:
    """Pay the missing reserve, wait for its block, and return what confirmed coins still lack. Raise as `Moves` does.

    The amount comes from this client's own coins, since the members see a move late and the host may lie. Once
    a peer has opened a channel after the last move, only `again` moves coins for a further one.
    """
    wallet = command.wallet
    command.sync()
    wallet.online()
    moves = Moves(command, wait_s)
    if moves.last is not None:
        moves.finish_last()
    reserve = reserve_for(wallet, status)
    is_repeat = moves.last is not None and moves.last.payment.record.note == _NOTE and _has_accepted(status)
    needed_sats = reserve_sats(status, reserve.channels - (is_repeat and not again))
    coins_sats = (held.coin.amount_sats for held in wallet.book.coins())
    if missing_sats := missing_coin_sats(needed_sats, coins_sats):
        amount_sats = worth_moving_sats(missing_sats, choose_rate(wallet, fee))
        check_exit_rate(command, reserve.rate_kvb, amount_sats)
        wallet.progress(TopUpPlanned(needed_sats, amount_sats, source))
        moves.start(source, amount_sats, fee, _NOTE, lambda: None)
    confirmed_sats = (held.coin.amount_sats for held in wallet.book.coins() if held.height)
    return missing_coin_sats(reserve.receiving_sats, confirmed_sats)


def _has_accepted(status: Status) -> bool:
    live = (channel for channel in status.state.channels if channel.stage in {Stage.FUNDING, Stage.FUNDED})
    return any(channel.terms is not None and not channel.terms.we_fund for channel in live)
