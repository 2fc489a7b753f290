"""Opens a channel that this wallet funds. Every step can be repeated after an interruption."""

from __future__ import annotations

import os
import time
from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass

from assent._client.channels.accounting.accounts import store_accounts
from assent._client.channels.events import ChannelProgressed, ChannelVerified, OpeningResumed
from assent._client.channels.following import Follower, is_starting, step_s
from assent._client.channels.host_link import HOST_AWAY, HostLink, host_link
from assent._client.channels.kept import keep_ledger
from assent._client.channels.opening.cancelling import cancel_stopped, close_stopped_requests, tidy_up
from assent._client.channels.opening.funding import Funding, load, release, withdraw
from assent._client.channels.opening.opening_errors import opening_error
from assent._client.channels.opening.preparing import Opening, Preparation
from assent._client.channels.opening.verifying import check_fundable
from assent._client.payment_state.rules.model import Payment
from assent._client.payments.authority import Authority
from assent._client.payments.commands.command import PaymentCommand
from assent._client.payments.planning.plan import following
from assent._client.payments.repeats.repeats import was_broadcast
from cluster.errors import ClusterError, Misbehaviour, PeerError, Refused, Waiting
from cluster.features.channels.protocol.clients.requests import (
    CancelChannel,
    FundChannel,
    OpenChannel,
    Request,
    Status,
)
from cluster.features.channels.protocol.group import group_of
from cluster.features.channels.protocol.members.orders import Refused as HostRefusal
from cluster.protocol.records.client.payments import AttemptRecord
from cluster.protocol.requests.service.channel_results import Channel, ChannelPhase, short_id
from lightning.bolt3.scripts import funding_script
from lightning.bolt3.tx import Tx
from lightning.keys import basepoints
from lightning.log.state import Stage
from taproot.framing import read_frame

__all__ = ["Opening", "open_channel"]

NEGOTIATION_S = 90.0
"""How long the members and the peer get for each step before the funding, unless `step_s` gives them less."""

_REQUEST_LIFE_MS = 3_600_000
_NOT_OPENED = "no channel was opened and no coins left the wallet"


def open_channel(command: PaymentCommand, opening: Opening) -> Channel:
    """Open a channel or resume its opening. Return it once it works, or at least funded when the wait ends.

    Raises:
        Waiting: the coins have not arrived, or the funding is not signed yet. Call again to resume.
        Misbehaviour: the host presented another channel, or one without an exit.
    """
    wallet = command.wallet
    funding = Funding(
        wallet, opening.peer.node_id, opening.amount_sats, opening.again, opening.payment_id, opening.renews
    )
    command.sync()
    wallet.online()
    lock = funding.order.fingerprint[:16]
    if not wallet.locks.take(lock):
        raise Waiting(
            "another command is opening this channel; `assent channel list` shows it", code="channel-waiting"
        )
    try:
        payment = _Opener(command, opening, funding, Preparation(command, opening, funding)).instruct()
    finally:
        wallet.locks.release(lock)
    _pay(command, payment)
    with host_link(command.unlock(), wallet.known.wallet) as link:
        follower = Follower(link, funding.channel_id(payment.id), link.ask(), wallet.progress)
        info = follower.until(lambda info: not is_starting(info), command.deadline)
        store_accounts(wallet.ledger, follower.status)
    if info.phase in {
        ChannelPhase.CLOSING,
        ChannelPhase.FORCE_CLOSING,
        ChannelPhase.CLOSED,
        ChannelPhase.FAILED,
    }:
        raise Refused(
            f"channel {short_id(info)} was funded, and the host now reports it as {info.phase}; see `assent channel "
            f"show {short_id(info)}`, or open another with --again",
            code="channel-ended",
        )
    return info


def _pay(command: PaymentCommand, payment: Payment) -> None:
    """Have the funding signed and broadcast. If it fails for good, cancel the channel."""
    wallet = command.wallet
    try:
        command.settle(following(wallet, payment.id, payment.paying[-1].txid), until_confirmed=False)
    except ClusterError:
        if load(wallet, payment.id)[1].stop is not None:
            tidy_up(command.unlock(), wallet)
        raise


@dataclass(slots=True)
class _Opener:
    """Takes a channel to the point where its funding has an instruction."""

    command: PaymentCommand
    opening: Opening
    funding: Funding
    preparation: Preparation
    _asking: ChannelProgressed | None = None  # both rounds with the peer have this phase; it is reported once

    def instruct(self) -> Payment:
        """Return the funding, which may be an earlier command's."""
        command, wallet = self.command, self.command.wallet
        if next(self.funding.earlier(), None) is None:
            self.preparation.confirm_early()
        while move := self._advance():
            move()  # this may take hours, so it holds no connection to the host
        close_stopped_requests(command.unlock(), wallet)
        assert command.payment_id is not None
        return load(wallet, command.payment_id)[1]

    def _advance(self) -> Callable[[], None] | None:
        """Give the command its instructed funding, or return the move of coins that must come first."""
        command, wallet = self.command, self.command.wallet
        with host_link(command.unlocked(), wallet.known.wallet) as link:
            status = link.ask()
            store_accounts(wallet.ledger, status)
            payment_id = self._resumed(link, status)
            status = cancel_stopped(link, wallet, status)
            if payment_id is None:
                if move := self.preparation.advance(
                    link, status, is_asked=self._unfunded(status) is not None
                ):
                    return move
                payment_id = self._negotiate(link, status)
            command.payment_id = payment_id
            if load(wallet, payment_id)[1].is_held:
                self._certify(link, payment_id)
        return None

    def _resumed(self, link: HostLink, status: Status) -> bytes | None:
        """Return the id of the funding that the command repeats, or None. Withdraw those of failed channels."""
        for state, payment in self.funding.earlier():
            channel_id = self.funding.channel_id(payment.id)
            info = link.channel(status, channel_id)
            has_failed = payment.is_held if info is None else info.phase is ChannelPhase.FAILED
            if has_failed and withdraw(self.command.wallet, payment.id):
                continue
            if not (state.confirmations(payment) and _has_ended(status, channel_id)):
                is_sent = was_broadcast(state, payment)
                if not (is_sent and self.opening.renews):
                    self.command.wallet.progress(OpeningResumed(payment.short_id, is_sent))
                return payment.id
        return None

    def _negotiate(self, link: HostLink, status: Status) -> bytes:
        """Have the host agree on the channel with the peer, and hold its funding. Return the payment's id."""
        wallet, channel_id = self.command.wallet, self._unfunded(status)
        if channel_id is None:
            channel_id, (node_id, address) = self._new_channel_id(status), self.opening.peer
            asked = OpenChannel(
                node_id, address, self.opening.amount_sats, wallet.next_change(wallet.ledger.state())
            )
            keep_ledger(wallet.ledger, fresh=True)  # a deposed writer must not use up a book
            status = link.demand(Request(asked), _NOT_OPENED, channel_id, _REQUEST_LIFE_MS)
        status = self._await(link, channel_id, status, {ChannelPhase.NEGOTIATING})
        channel = status.state.channel(channel_id)
        keys = next((hosted.their_keys for hosted in status.channels if hosted.channel == channel_id), None)
        try:
            if channel is None or keys is None:
                raise ValueError
            script = funding_script(
                basepoints(group_of(link.wallet), channel.proposal.index).funding, keys.funding
            )
        except ValueError:
            raise Misbehaviour(
                f"{_NOT_OPENED}: the host asks for a funding without valid keys; check its machine",
                code="channel-unverified",
            ) from None
        shown, rate_kvb = self.preparation.shown, self.preparation.rate_kvb
        assert shown is not None  # the user has confirmed it
        try:
            self.funding.hold(channel_id[:16], script, rate_kvb, channel.proposal, shown)
        except ClusterError:
            _cancel(link, channel_id)
            raise
        return channel_id[:16]

    def _new_channel_id(self, status: Status) -> bytes:
        payment_id = self.funding.only_id or os.urandom(16)
        is_stored = payment_id in self.command.wallet.ledger.state(payment_id).payments
        if is_stored or any(key.startswith(payment_id) for key in status.state.used_ids):
            raise Waiting(
                f"channel {payment_id.hex()[:12]} has changed meanwhile; run this command again",
                code="channel-waiting",
            )
        return self.funding.channel_id(payment_id)

    def _unfunded(self, status: Status) -> bytes | None:
        """Return the id of the channel that an interrupted command asked for, or None."""
        for hosted in status.channels:
            payment_id = hosted.channel[:16]
            is_waiting = hosted.phase in {ChannelPhase.NEGOTIATING, ChannelPhase.NEEDS_FUNDING}
            is_own = self.funding.includes(payment_id) and hosted.channel == self.funding.channel_id(
                payment_id
            )
            if (
                is_waiting
                and is_own
                and payment_id not in self.command.wallet.ledger.state(payment_id).payments
            ):
                return hosted.channel
        return None

    def _certify(self, link: HostLink, payment_id: bytes) -> None:
        """Show the host the held transaction, verify the certified exit, and only then add the instruction."""
        wallet, channel_id = self.command.wallet, self.funding.channel_id(payment_id)
        unsigned = _unsigned(load(wallet, payment_id)[1].attempts[-1].record)
        keep_ledger(wallet.ledger)  # the commitments are signed for this transaction alone
        try:
            status = link.ask()
            if (info := link.channel(status, channel_id)) is None or not info.has_exit:
                status = link.demand(Request(FundChannel(channel_id, unsigned.to_bytes())), _NOT_OPENED)
            status = self._await(
                link, channel_id, status, {ChannelPhase.NEGOTIATING, ChannelPhase.NEEDS_FUNDING}
            )
            channel = status.state.channel(channel_id)
            if channel is None:
                raise Misbehaviour(
                    f"{_NOT_OPENED}: the members have not certified it", code="channel-unverified"
                )
            check_fundable(
                group_of(link.wallet), channel, self.funding.peer, self.funding.amount_sats, unsigned
            )
        except ClusterError as error:
            if not isinstance(error, Waiting) and error.code not in HOST_AWAY:
                withdraw(wallet, payment_id)
                _cancel(link, channel_id)
            raise
        assert channel.terms is not None  # verified above
        store_accounts(wallet.ledger, status)
        wallet.progress(ChannelVerified(payment_id.hex()[:12], channel.terms.theirs.limits.delay))
        release(wallet, Authority.of(self.command.unlock(), wallet.ledger.wallet_id), payment_id)

    def _await(self, link: HostLink, channel_id: bytes, status: Status, phases: set[ChannelPhase]) -> Status:
        """Return the first status in which the channel has left `phases`. Raise if it has failed, or has not."""
        quiet = frozenset(ChannelPhase) - phases
        follower = Follower(link, channel_id, status, self.command.wallet.progress, quiet, self._asking)
        answer_s = step_s(NEGOTIATION_S, self.command.wait_s, self.command.deadline)
        info = follower.until(lambda info: info.phase not in phases, time.monotonic() + answer_s)
        self._asking = ChannelProgressed(short_id(info), ChannelPhase.NEGOTIATING, "")
        if info.phase is ChannelPhase.FAILED:
            if not info.trouble:
                raise Refused(f"{_NOT_OPENED}: it was cancelled", code="channel-refused")
            is_book_used = channel_id in follower.status.state.used_ids
            lead = f"{_NOT_OPENED}, but a book is used up" if is_book_used else _NOT_OPENED
            troubles = {hosted.channel: hosted.trouble for hosted in follower.status.channels}
            raise opening_error(
                troubles.get(channel_id) or HostRefusal(info.trouble_code, info.trouble), lead
            )
        if info.phase in phases:
            raise Waiting(
                f"channel {short_id(info)} is not agreed yet ({info.trouble or 'no answer'}), and no coins moved; run "
                f"this command again to continue, or cancel it with `assent channel close {short_id(info)}`",
                code="channel-waiting",
            )
        return follower.status


def _has_ended(status: Status, channel_id: bytes) -> bool:
    """Return True if the members certified a channel's end. An old state must not make a repeat open a second."""
    channel = status.state.channel(channel_id)
    return channel_id in status.state.used_ids and (channel is None or channel.stage is Stage.CLOSED)


def _cancel(link: HostLink, channel_id: bytes) -> None:
    with suppress(PeerError, Misbehaviour):
        link.ask(Request(CancelChannel(channel_id)))


def _unsigned(attempt: AttemptRecord) -> Tx:
    return Tx.parse(read_frame(attempt.psbt).unsigned_tx or b"")
