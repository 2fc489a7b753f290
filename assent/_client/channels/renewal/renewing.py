"""Opens a channel's successor, and closes the channel once that works. Every step can be repeated."""

from __future__ import annotations

import time
from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, contextmanager
from dataclasses import replace
from functools import partial

from msgspec import Struct

from assent._client.channels.closing.closing import Closing, close_channel
from assent._client.channels.dealing.sizes import BookSize
from assent._client.channels.host_link import HostLink, host_link
from assent._client.channels.invoices.invoices import refresh_invoices
from assent._client.channels.listing import find_channel
from assent._client.channels.offers import offers_of
from assent._client.channels.opening.accepting import peer_command
from assent._client.channels.opening.book_copies import BookCopies
from assent._client.channels.opening.books import ensure_book, needs_book
from assent._client.channels.opening.funding import Funding
from assent._client.channels.opening.opening import open_channel
from assent._client.channels.peers import Peer
from assent._client.channels.renewal.events import (
    ForwardingMoved,
    InvoicesRerouted,
    OverlapUncovered,
    RenewalPlanned,
    RenewalWaits,
)
from assent._client.channels.renewal.open_invoices import in_words, naming, others_until_s
from assent._client.channels.renewal.readiness import why_not_forwarding, why_not_ready
from assent._client.channels.renewal.request import Renewal, check_fits
from assent._client.channels.successors.finding import (
    ENDING,
    Invitations,
    Successor,
    funded_successor,
    is_over,
)
from assent._client.channels.successors.plans import Plan, PlanFile
from assent._client.payments.commands.command import PaymentCommand
from cluster.errors import ClusterError, Refused, UsageError, Waiting
from cluster.features.channels.protocol.clients.abilities import abilities_of, total_receivable_msat
from cluster.features.channels.protocol.clients.books import Taker
from cluster.features.channels.protocol.clients.lost_books import lost_book
from cluster.io.presence import exists
from cluster.protocol.requests.service.channel_results import (
    Channel,
    ChannelCondition,
    ChannelPhase,
    short_id,
)
from curve import tagged_hash
from policy.judging.lightning import channel_tags
from policy.profile.wording import sats

__all__ = ["Renewal", "Renewed", "cancel_renewal", "renew_channel"]

_PEER_FEE_SATS = 7_220
"""What a peer that funds at 10 sat/vB keeps for the commitment, besides its reserve of 1 %."""

_LOOK_EVERY_S = 3.0
_BOTH_COUNT = (channel_tags.TOTAL, channel_tags.EXIT_COIN, channel_tags.DEALER)


class Renewed(Struct, frozen=True):
    """The old channel, whose close is published, its successor, and the most that the wallet can now receive."""

    old: Channel
    new: Channel | None
    receivable_msat: int


def renew_channel(command: PaymentCommand, renewal: Renewal) -> Renewed:
    """Start or resume a renewal. Raise Waiting if time is up before the old channel's close is published."""
    with _locked(command, renewal) as renewer:
        return renewer.run()


def cancel_renewal(command: PaymentCommand, renewal: Renewal) -> tuple[Channel, Channel | None]:
    """Forget an unfinished renewal. Return its old channel, and any open successor of ours. No channel closes."""
    with _locked(command, renewal) as renewer:
        return renewer.cancel()


@contextmanager
def _locked(command: PaymentCommand, renewal: Renewal) -> Iterator[_Renewer]:
    command.sync()
    renewer, locks = _Renewer(command, renewal), command.wallet.locks
    # One lock for the peer, since two commands could otherwise take the same channel of it as their successor.
    lock = tagged_hash("assent/channel/renewal", bytes.fromhex(renewer.old.peer))[:16]
    if not locks.take(lock):
        raise Waiting(
            "another command is renewing a channel with this peer; let it end", code="channel-waiting"
        )
    try:
        yield renewer
    except ClusterError as error:
        error.facts = {**error.facts, **renewer.facts()}
        raise
    finally:
        locks.release(lock)


class _Renewer:
    """`old` and the status are as of the last `_look`. A step may take hours, so each has its own connection."""

    def __init__(self, command: PaymentCommand, renewal: Renewal) -> None:
        self._command, self._renewal, self._wallet = command, renewal, command.wallet
        self._client, self._prefix = command.unlocked(), renewal.prefix
        self._look()
        copies = BookCopies(self._client.party.datadir, self._wallet.ledger.wallet_id)
        self._prefix, self._invitations = self.old.id, Invitations(copies.made_directory(), self.old)
        self._plans = PlanFile(copies.directory, self.old)
        self._successor: Successor | None = None
        self._peer_command: str | None = None

    def run(self) -> Renewed:
        """Take the renewal as far as it goes."""
        ours, payment_id = funded_successor(self._wallet, self._status, self._listing.channels, self.old)
        theirs = self._invitations.successor(self._status, self._listing.channels)
        self._successor = ours if ours and not ours.has_ended else theirs or ours
        try:
            self._open_successor(payment_id)
        except ClusterError as error:
            if self.old.phase is ChannelPhase.OPEN:
                is_shared = any(text in str(error) for text in _BOTH_COUNT)
                both = ", and counts beside its successor" if is_shared else ""
                error.args = (f"channel {short_id(self.old)} stays open{both}: {error}",)
            raise
        if self.old.is_forward_listed and self._new is not None:
            self._wallet.progress(ForwardingMoved(short_id(self._new)))
        # From here on the channel takes no new payment, and the host signs its close once those in flight have ended.
        wait_s = max(0.0, self._command.deadline - time.monotonic())
        old = close_channel(
            self._client, self._wallet, Closing(self.old.id, False, self._renewal.fee, wait_s)
        )
        self._look()
        return Renewed(old, self._new, self._listing.receivable_msat)

    def cancel(self) -> tuple[Channel, Channel | None]:
        """Delete what is stored, unless the close or our funding goes on by itself."""
        old, name = self.old, short_id(self.old)
        if old.phase is not ChannelPhase.OPEN:
            raise Refused(
                f"channel {name} is {old.phase}, so no renewal can be cancelled", code="channel-refused"
            )
        self._successor, _ = funded_successor(self._wallet, self._status, self._listing.channels, old)
        if self._successor and not self._successor.has_ended:
            new = self._successor.id.hex()[:12]
            if self._new is None or self._new.phase is not ChannelPhase.OPEN:
                raise UsageError(
                    f"the successor {new} is being funded; let it open, or first run `assent channel close {new}`",
                    code="channel-pending",
                )
        self._invitations.withdraw()
        self._plans.store(None)
        return old, self._new if self._successor and not self._successor.has_ended else None

    def facts(self) -> dict[str, object]:
        """Return what a script needs to go on after an error."""
        return {
            "successor": self._successor and self._successor.id.hex(),
            "successor_phase": self._new and self._new.phase.value,
            "peer_command": self._peer_command,
        }

    @property
    def _new(self) -> Channel | None:
        wanted = self._successor and self._successor.id.hex()
        return next((info for info in self._listing.channels if info.id == wanted), None)

    def _link(self) -> AbstractContextManager[HostLink]:
        return host_link(self._client, self._wallet.known.wallet)

    def _look(self) -> None:
        with self._link() as link:
            self._status = link.demand()
            self._listing = link.listing(self._status)
        self.old = find_channel(self._listing.channels, self._prefix)

    # The successor.

    def _open_successor(self, payment_id: bytes) -> None:
        """Return once the old channel may close."""
        successor = self._successor
        if successor is None or (successor.has_ended and self._renewal.again):
            if successor and not is_over(self._status, successor.id):
                raise Waiting(
                    f"the members have not yet confirmed that its successor {successor.id.hex()[:12]} is closed; run "
                    "this command again once that close has confirmed",
                    code="channel-waiting",
                )
            self._successor = None
            self._begin(payment_id)
        elif successor.has_ended and is_over(self._status, bytes.fromhex(self.old.id)):
            return
        else:
            self._resume(successor)
        self._wait()

    def _begin(self, payment_id: bytes) -> None:
        old, asked, last = self.old, self._renewal, self._plans.read()
        if old.phase is not ChannelPhase.OPEN and old.phase not in ENDING:
            raise UsageError(
                f"channel {short_id(old)} is {old.phase}; renew an open one", code="channel-pending"
            )
        if not old.is_certified:  # only the host would vouch for its peer
            raise Refused(
                f"channel {short_id(old)} has ended; use `assent channel open`", code="channel-ended"
            )
        if old.phase is ChannelPhase.CLOSED and not asked.again:
            raise Refused(
                f"channel {short_id(old)} is closed; to open another with its peer, add --again",
                code="channel-ended",
            )
        amount_sats, book = asked.amount_sats or (last or old).sats, self._book()
        we_fund = (last or old).we_fund if asked.we_fund is None else asked.we_fund
        plan = Plan(amount_sats, we_fund, book.bits, book.payments_a_day)
        if not we_fund:
            self._invite(plan)
            return
        self._show(amount_sats, None, we_fund=True)
        self._fund(payment_id, amount_sats, partial(self._plans.store, plan))

    def _resume(self, successor: Successor) -> None:
        if successor.has_ended:
            raise _ended(successor)
        check_fits(self._renewal, self.old, successor, self._new)
        if self.old.phase is ChannelPhase.OPEN:
            self._show(successor.sats, self._new, we_fund=successor.we_fund)
            self._command.ask_to_confirm()
            if (new := self._new) and new.is_certified and not exists(self._plans.path):
                self._plans.store(Plan(new.sats, new.we_fund, new.book_bits, 0))
        if successor.is_own and (self._new is None or self._new.phase is not ChannelPhase.OPEN):
            self._fund(successor.id[:16], successor.sats)

    def _show(self, amount_sats: int, new: Channel | None, *, we_fund: bool) -> None:
        old = self.old
        abilities = abilities_of(self._status, self._listing.must_stay_on)
        others = [each for key, each in abilities.items() if key.hex() not in {old.id, new and new.id}]
        expected_sats = 0 if we_fund else max(0, amount_sats - amount_sats // 100 - _PEER_FEE_SATS)
        is_ready = new is not None and new.condition is ChannelCondition.READY
        plan = RenewalPlanned(
            channel=short_id(old),
            peer=old.peer,
            amount_sats=amount_sats,
            we_fund=we_fund,
            ours_sats=old.ours_sats or 0,
            old_sats=old.receivable_msat // 1000,
            new_sats=abilities[bytes.fromhex(new.id)].inbound_msat // 1000
            if new and is_ready
            else expected_sats,
            others_sats=total_receivable_msat(others) // 1000,
            now_sats=self._listing.receivable_msat // 1000,
            is_open=old.phase is ChannelPhase.OPEN,
            opened=short_id(new) if new and new.phase is ChannelPhase.OPEN else "",
            is_forward_listed=old.is_forward_listed,
            has_balance=we_fund if new is None or new.ours_sats is None else new.ours_sats > 0,
        )
        self._wallet.progress(plan)

    def _book(self) -> BookSize:
        size, old_bits = self._renewal.book, self.old.book_bits
        if not size.bits and (last := self._plans.read()):
            size = BookSize(last.bits, last.payments_a_day)
        if not size.bits and old_bits:
            size = BookSize(min(old_bits, self._status.book_bits or old_bits))
        return replace(size, takes_reserved=False)

    def _fund(self, payment_id: bytes, amount_sats: int, on_start: Callable[[], None] | None = None) -> None:
        old, peer = self.old, bytes.fromhex(self.old.peer)
        if not old.address:
            raise UsageError(
                f"the peer's address is not known; give it with `assent channel address {short_id(old)} HOST:PORT`",
                code="invalid-endpoint",
            )
        opening = self._renewal.opening(Peer(peer, old.address), amount_sats)
        opening = replace(opening, renews=short_id(old), on_start=on_start)
        channel_id = Funding(self._wallet, peer, amount_sats).channel_id(payment_id)
        try:
            open_channel(
                self._command, replace(opening, book=self._book(), payment_id=payment_id, confirms_last=True)
            )
        finally:
            if self._command.payment_id == payment_id:
                self._successor = Successor(channel_id, amount_sats, True, False, is_own=True)
                self._invitations.withdraw()

    def _invite(self, plan: Plan) -> None:
        if answer := self._invitations.answer(self._status, self._listing.channels, plan.sats):
            self._show(answer.sats, answer, we_fund=False)
            self._command.ask_to_confirm()
            self._plans.store(plan)
        else:
            self._prepare_for_peer(plan)
        self._invitations.invite(plan.sats, self._listing.channels)

    def _prepare_for_peer(self, plan: Plan) -> None:
        status, taker = self._status, Taker(bytes.fromhex(self.old.peer), we_fund=False)
        with self._link() as link:
            line = peer_command(link, status, bytes.fromhex(self.old.peer), plan.sats)
            needs_book(link, status, self._client.keys.identity().public, self._book(), taker)
            self._show(plan.sats, None, we_fund=False)
            if status.acceptance.missing_sats:
                self._wallet.progress(OverlapUncovered(status.acceptance.missing_sats, self._listing.wallet))
            self._command.ask_to_confirm()
            self._plans.store(plan)
            started = time.monotonic()
            ensure_book(self._client, link, status, self._book(), taker)
            self._command.extend_wait(time.monotonic() - started)
        self._peer_command = line

    # Waiting. Each `_why` method returns "" once there is no reason to.

    def _wait(self) -> None:
        told = ""
        while True:
            self._look()
            if not (reason := self._why_not_working() or self._why_needed()):
                return
            if (left_s := self._command.deadline - time.monotonic()) <= 0:
                raise Waiting(f"{reason}; run this command again to continue", code="channel-waiting")
            if reason != told:
                self._wallet.progress(RenewalWaits(told := reason))
            time.sleep(min(left_s, _LOOK_EVERY_S))

    def _why_not_working(self) -> str:
        if self._successor is None or not self._successor.we_fund:
            self._successor = self._invitations.successor(self._status, self._listing.channels)
        if self._successor is None:
            return self._why_not_offered()
        if (new := self._new) is None or new.phase is ChannelPhase.FAILED:
            raise Refused("its successor has failed; run this command again", code="channel-ended")
        if new.phase in ENDING:
            raise _ended(self._successor)
        # The owner learns of both at once, so that the policies' cooldown can run while the funding confirms.
        reasons = why_not_ready(new), why_not_forwarding(self._status, self._listing, self.old, new)
        return "; ".join(filter(None, reasons))

    def _why_not_offered(self) -> str:
        if self._peer_command is None:
            raise Refused("its successor has failed; run this command again", code="channel-ended")
        if (lost := lost_book(self._status, bytes.fromhex(self.old.peer))) is not None:
            raise Waiting(f"{lost.why}; run this command again to deal another", code="channel-waiting")
        reason = f"the peer's owner must run `{self._peer_command}`"
        if smaller := self._invitations.offered(self._status, self._listing.channels):
            return f"{reason}, or give {sats(smaller[0].sats)} as AMOUNT to take its channel {short_id(smaller[0])}"
        declined = [offer for offer in offers_of(self._status).declined if offer.peer == self.old.peer]
        last = max(declined, key=lambda offer: offer.at_s, default=None)
        return reason if last is None else f"{reason} (an earlier offer was declined: {last.reason})"

    def _why_needed(self) -> str:
        if self.old.phase is not ChannelPhase.OPEN:
            return ""
        refresh_invoices(self._client, self._wallet)
        own, covered = naming(self._wallet, self._status, self._listing.channels, self.old)
        others_s = others_until_s(self._status, self.old, self._client.keys.identity().public)
        advice = f"run `assent channel close {short_id(self.old)}`"
        if own:
            reason, until_s = f"it is needed for {in_words(own)}", max(it.expires_ms for it in own) // 1000
            advice = "run `assent invoice cancel ID` for each"
        elif others_s > time.time():
            reason, until_s = "another client's invoices, if unpaid, need it", others_s
        else:
            if covered:
                self._wallet.progress(InvoicesRerouted(in_words(covered)))
            return ""
        until = time.strftime("%Y-%m-%d %H:%M UTC", time.gmtime(until_s))
        return f"{reason} until {until}; to give them up, {advice}"


def _ended(successor: Successor) -> Refused:
    name = successor.id.hex()[:12]
    return Refused(
        f"the successor {name} is closing or closed; see `assent channel show {name}`, or open another with --again",
        code="channel-ended",
    )
