"""Prepares an opening: the user's confirmation, a trial with members and peer, the coins and the book."""

from __future__ import annotations

import os
import time
from collections.abc import Callable, Sequence
from contextlib import suppress
from dataclasses import dataclass
from functools import partial
from typing import ClassVar

from msgspec.structs import replace

from assent._client.channels.dealing.sizes import BookSize
from assent._client.channels.events import OpeningPlanned
from assent._client.channels.following import LEAST_STEP_S, poll_pause_s, step_s
from assent._client.channels.host_link import HostLink, host_link
from assent._client.channels.host_reliance import warn_if_host_needed
from assent._client.channels.opening.books import (
    ANY_BOOK,
    allowed_bits,
    check_can_deal,
    ensure_book,
    is_book_large,
    needs_book,
    reserve_book,
)
from assent._client.channels.opening.funding import Funding
from assent._client.channels.opening.mainnet import check_opening
from assent._client.channels.opening.opening_errors import opening_error
from assent._client.channels.opening.reserve import Choice, Reserve, reserve_for, stored_reserve
from assent._client.channels.opening.savings import Moves, Savings, check_exit_rate, worth_moving_sats
from assent._client.channels.peers import Peer
from assent._client.payments.commands.command import PaymentCommand
from assent._client.payments.fees import Fee, choose_rate
from assent.events import Event, Level
from cluster.errors import ChainError, ClusterError, Refused, Waiting
from cluster.features.channels.protocol.clients.books import Taker
from cluster.features.channels.protocol.clients.requests import TRIAL_RUNS, Request, Status, TryChannel
from cluster.features.channels.protocol.members.orders import NOT_READY
from cluster.protocol.requests.service.channel_results import ChannelPhase
from policy.judging.lightning.channel_tags import EXIT_COIN
from policy.profile.wording import sats
from taproot.choose import Draft

__all__ = ["Opening", "Preparation"]

_TRIAL_S, _REMIND_EVERY_S, _TRIAL_LIFE_MS = 180.0, 30.0, 600_000

_SHORT = frozenset({"insufficient-funds", "no-exit-coin"})


@dataclass(frozen=True, slots=True)
class Opening:
    """A channel as the user asks for it.

    Attributes:
        again: open a second one with the same peer and amount.
        savings: where missing coins may come from.
        move_wait_s: how long a move may take, or None if it counts against the command's waiting time.
        tries_peer: the peer may get a trial offer.
        confirms_last: the user confirms after the trial. A script at a terminal expects only the passphrase's prompt.
        payment_id: the id that its funding must have, if any.
        renews: the short id of the channel that it replaces, if any.
        on_start: is called after the checks and the confirmation, before coins move or a book is dealt.
    """

    peer: Peer
    amount_sats: int
    fee: Fee
    again: bool = False
    savings: Savings | None = None
    move_wait_s: float | None = None
    book: BookSize = ANY_BOOK
    tries_peer: bool = True
    confirms_last: bool = False
    payment_id: bytes = b""
    renews: str = ""
    on_start: Callable[[], None] | None = None


class TrialStarted(Event, frozen=True):
    """The host asks the members and the peer without using anything up."""

    def describe(self) -> str:
        """Return what the command waits for."""
        return "checking that the channel can be opened"


class TrialSlow(Event, frozen=True):
    """The trial has no result yet, and gets another `left_s`."""

    left_s: int

    def describe(self) -> str:
        """Return who is awaited, and for how long."""
        return f"  still waiting for the members or the peer, for up to {self.left_s} s"


class MovePlanned(Event, frozen=True):
    """The summary of a channel for which the wallet lacks `missing_sats`."""

    peer: str
    amount_sats: int
    fee_sats: int
    reserve_sats: int
    missing_sats: int
    source: str

    def describe(self) -> str:
        """Return the sum and its parts."""
        return (
            f"open a channel of {sats(self.amount_sats)} with {self.peer}\n  it also needs a fee of up to "
            f"{sats(self.fee_sats)}, and {sats(self.reserve_sats)} must stay in the wallet for forced closes and for "
            f"being paid\n  move {sats(self.missing_sats)} from wallet {self.source} first"
        )


class ReserveShort(Event, frozen=True):
    """The funding leaves enough for forced closes, but not for being paid in every channel."""

    level: ClassVar[Level] = Level.WARNING
    missing_sats: int
    wallet: str

    def describe(self) -> str:
        """Return the exact shortfall."""
        return (
            f"warning: to be paid 3_000sat or more in every channel, the wallet needs another coin of "
            f"{sats(self.missing_sats)}; send it to `assent receive --wallet {self.wallet}`"
        )


class Preparation:
    """Afterwards, `shown` is the funding that the user has confirmed, at the fee rate `rate_kvb`."""

    def __init__(self, command: PaymentCommand, opening: Opening, funding: Funding) -> None:
        self._command, self._opening, self._funding = command, opening, funding
        self._wallet, self._name = command.wallet, command.wallet.known.wallet.charter.name
        self._taker = Taker(opening.peer.node_id, we_fund=True)
        self.rate_kvb = 0
        self.shown: Draft | None = None
        self._left_sats = 0
        self._moves: Moves | None = None
        self._moved_for: Choice | None = None
        self._has_warned = False

    def confirm_early(self) -> None:
        """Let the passphrase confirm a funding that seems affordable. Raise if coins are short and none may come."""
        opening, reserve = self._opening, stored_reserve(self._wallet)
        preview, shortage = self._preview(reserve)
        if preview is not None:
            may_move = opening.savings and reserve.lacks_sats(*self._funding.leaves(preview[0]))
            if not (may_move or opening.confirms_last):
                self._show(*preview)
        elif isinstance(shortage, ChainError) and opening.savings is None and not opening.renews:
            last = Moves(self._command, None).last
            if last is None or last.is_final or last.payment.stop:
                if (status := self._status_if_any()) and status.book_bits:
                    allowed_bits(status, opening.book)
                raise self._too_few(shortage, status)

    def advance(self, link: HostLink, status: Status, *, is_asked: bool) -> Callable[[], None] | None:
        """Return None once all is ready, or else a move to wait for first. `is_asked` if the host has the channel."""
        deals = not is_asked and self._check_wallet(link, status)
        if not self._has_warned and warn_if_host_needed(link, status, self._wallet.progress):
            self._has_warned = True
            # The first confirmation may have been the passphrase, without which the host cannot be asked.
            if self.shown is not None:
                self._command.ask_to_confirm()
        reserve = reserve_for(self._wallet, status)
        preview, shortage = self._preview(reserve)
        lacks_sats = 0 if preview is None else reserve.lacks_sats(*self._funding.leaves(preview[0]))
        move = None
        if not is_asked and (shortage or (lacks_sats and self._opening.savings)):
            if self._moves is None:
                self._moves = Moves(self._command, self._opening.move_wait_s)
                if self._moves.last is not None:
                    return partial(self._after, self._moves.finish_last)
            move = self._plan_move(reserve)
        start = None if move is None else self._offer(move, reserve)
        if not is_asked and (start or not shortage or self._opening.renews):
            self._try(link, status, None if start or preview is None else preview[0], deals=deals)
        if start is not None:
            return partial(self._after, start)
        if preview is None:
            assert shortage is not None
            raise self._too_few(shortage, status)
        if lacks_sats:
            self._wallet.progress(ReserveShort(lacks_sats, self._name))
        if preview[0] is not self.shown:
            self._show(*preview)
        if not is_asked:
            self._note_start()
            self._provide_book(link, status, deals=deals)
        return None

    def _note_start(self) -> None:
        if self._opening.on_start is not None:
            self._opening.on_start()

    # The members, the peer and the book.

    def _provide_book(self, link: HostLink, status: Status, *, deals: bool) -> None:
        size, started = self._opening.book, time.monotonic()
        if not deals:
            reserve_book(link, status, size, self._taker)
            return
        status = ensure_book(self._command.unlock(), link, status, size, self._taker)
        self._command.extend_wait(time.monotonic() - started)
        if is_book_large(link, status, size, self._taker):
            self._try(link, status, self.shown, deals=False)  # the first trial may be hours old

    def _risks_book(self, link: HostLink, status: Status, *, deals: bool) -> bool:
        """Return True for a renewal, for a large book, and before dealing anew for a peer that failed an opening."""
        opening = self._opening
        phases = [it.phase for it in status.channels if it.peer == opening.peer.node_id and it.we_fund]
        has_failed = deals and phases[-1:] == [ChannelPhase.FAILED]
        return bool(opening.renews) or has_failed or is_book_large(link, status, opening.book, self._taker)

    def _check_wallet(self, link: HostLink, status: Status) -> bool:
        """Raise Refused if the status rules a channel out. Return True if this device must deal the book."""
        check_opening(link, status)
        if status.dealers is None and not status.books:
            return False  # the host refuses before any coins move, and knows better why
        client, size = self._command.unlock(), self._opening.book
        if deals := needs_book(link, status, client.keys.identity().public, size, self._taker):
            check_can_deal(client, link, status, size)
        return deals

    def _try(self, link: HostLink, status: Status, draft: Draft | None, *, deals: bool) -> None:
        """Raise what the opening would fail with, and wait until the members see the inputs of `draft`.

        Without one, coins are missing. The peer is asked only then or if `_risks_book`: it may accept only one offer.
        """
        opening, request_id, slow_at = self._opening, os.urandom(32), time.monotonic() + LEAST_STEP_S
        deadline = time.monotonic() + step_s(_TRIAL_S, self._command.wait_s, self._command.deadline)
        inputs = () if draft is None else draft.coins
        height = max((held.height for held in self._wallet.book.coins() if held.coin in inputs), default=0)
        offers = opening.tries_peer and (draft is None or self._risks_book(link, status, deals=deals))
        trial = TryChannel(*opening.peer, opening.amount_sats, deals, offers, height)
        moved = (
            "no coins moved"
            if self._moves is None or draft is None
            else f"the coins stay in wallet {self._name}"
        )
        lead = f"no channel was opened, no book was used, and {moved}"
        self._wallet.progress(TrialStarted())
        started = time.monotonic()
        while (refused := link.ask(Request(trial), request_id, _TRIAL_LIFE_MS).refused) is not None:
            is_late = time.monotonic() >= deadline
            if refused.tag == NOT_READY and inputs:
                if self._moves is None or is_late:
                    if not offers:
                        return  # members that lag may approve all the same, and their refusal uses no book
                    trial, inputs = replace(trial, height=0), ()
                request_id = os.urandom(32)
            elif refused.tag != TRIAL_RUNS:
                raise opening_error(refused, lead)
            elif is_late:
                raise Waiting(
                    f"{lead}: the members or the peer have not answered in time; check that they run, and run this "
                    "command again with a longer --wait",
                    code="channel-waiting",
                )
            if time.monotonic() >= slow_at:
                slow_at += _REMIND_EVERY_S
                self._wallet.progress(TrialSlow(round(deadline - time.monotonic())))
            link.connection.wait(lambda: False, poll_pause_s(started))

    # The funding.

    def _rate(self) -> int:
        self.rate_kvb = self.rate_kvb or choose_rate(self._wallet, self._opening.fee)
        return self.rate_kvb

    def _preview(self, reserve: Reserve) -> tuple[tuple[Draft, int] | None, ClusterError | None]:
        """Return the funding that leaves most of the reserve, or why there is none."""
        funding = self._funding
        try:
            preview = funding.preview(self._rate()) if self.shown is None else (self.shown, self._left_sats)
        except ChainError as error:
            if error.code not in _SHORT:
                raise
            return None, error
        preview = funding.keeping(reserve, preview[0], self.rate_kvb) or preview
        if not reserve.allows(*funding.leaves(preview[0])):
            text = f"the funding would leave too few confirmed coins for forced closes ({EXIT_COIN})"
            return None, Refused(text, code="channel-refused")
        return preview, None

    def _show(self, draft: Draft, left_sats: int) -> None:
        (node_id, address), self.shown, self._left_sats = self._opening.peer, draft, left_sats
        self._wallet.progress(
            OpeningPlanned(node_id.hex(), address, self._opening.amount_sats, draft.fee_sats, left_sats)
        )
        if self._moved_for is None or draft.fee_sats > self._moved_for.fee_sats:
            self._command.ask_to_confirm()

    # Too few coins.

    def _choose(self, reserve: Reserve, kept_sats: Sequence[int] = ()) -> Choice | None:
        """Return the funding after a deposit. An estimate may rise until that confirms, so allow for twice as much."""
        return self._funding.choose(reserve, self._opening.fee.rate_kvb or 2 * self._rate(), kept_sats)

    def _status_if_any(self) -> Status | None:
        client = self._command.unlock()
        with suppress(ClusterError), host_link(client, self._wallet.known.wallet) as link:
            return link.demand()
        return None

    def _too_few(self, shortage: ClusterError, status: Status | None) -> ClusterError:
        reserve = stored_reserve(self._wallet) if status is None else reserve_for(self._wallet, status)
        choice, receive = self._choose(reserve), f"`assent receive --wallet {self._name}`"
        if choice is None:
            advice = f"the open channels first need a coin of {sats(reserve.meanwhile_sats)}"
            if (then := self._choose(reserve, [reserve.meanwhile_sats])) and then.missing_sats:
                advice += f", and the new one needs {sats(then.missing_sats)} more in a separate payment"
            advice += f"; send that to {receive} and let it confirm"
        elif not choice.missing_sats:
            return shortage
        else:
            basis = "" if status else " at the default exit_rate"
            other = "" if self._opening.savings else ", or add `--from WALLET` to move it from your savings"
            advice = (
                f"with its fee and a reserve of {sats(reserve.receiving_sats)}{basis}, "
                f"the channel needs {sats(choice.missing_sats)} more; send that to "
                f"{receive} and let it confirm{other}"
            )
            split = self._choose(reserve, [reserve.meanwhile_sats])
            if 0 < reserve.meanwhile_sats < choice.missing_sats and split and not split.missing_sats:
                advice += (
                    f"; a separate coin of {sats(reserve.meanwhile_sats)} for the open channels also suffices"
                )
        if status is None:
            advice += "; this is an estimate, since the host did not answer"
        return type(shortage)(f"{shortage}; {advice}", code=shortage.code)

    @property
    def _note(self) -> str:
        return f"for a channel of {self._opening.amount_sats:,} sat with {self._opening.peer.node_id.hex()}"

    def _plan_move(self, reserve: Reserve) -> Choice | None:
        """Return the funding for which coins may be moved. An opening gets one move, whatever changes afterwards."""
        assert self._moves is not None
        if self._opening.savings is None or self._moved_for is not None:
            return None
        if (last := self._moves.last) is not None and last.payment.record.note == self._note:
            is_unspent = last.mined_txid in {held.coin.outpoint.txid for held in self._wallet.book.coins()}
            if is_unspent and not self._funding.was_sent_since(last.payment.record.at_ms):
                return None
        choice = self._choose(reserve)
        if choice is None or not choice.missing_sats:
            return None
        return choice._replace(missing_sats=worth_moving_sats(choice.missing_sats, self._rate()))

    def _offer(self, choice: Choice, reserve: Reserve) -> Callable[[], None] | None:
        opening, savings = self._opening, self._opening.savings
        assert savings is not None
        assert self._moves is not None
        check_exit_rate(self._command, reserve.rate_kvb, choice.missing_sats)
        sums = opening.amount_sats, choice.fee_sats, reserve.receiving_sats, choice.missing_sats
        self._wallet.progress(
            MovePlanned(f"{opening.peer.node_id.hex()} at {opening.peer.address}", *sums, savings.name)
        )
        if savings.agrees is not None and not savings.agrees():
            return None
        self._moved_for = choice
        return partial(
            self._moves.start, savings.name, choice.missing_sats, opening.fee, self._note, self._note_start
        )

    def _after(self, move: Callable[[], None]) -> None:
        height = self._wallet.book.height
        move()
        if self._wallet.book.height != height:
            self.rate_kvb, self.shown = 0, None
