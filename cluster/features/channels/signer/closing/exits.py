"""A member's part in a forced close: its stored approval, and its opening of the exit lock."""

from __future__ import annotations

from collections.abc import Callable

from cluster.features.channels.protocol.members.orders import AskExit, ExitOpening
from cluster.features.channels.signer.closing.own_closes import OwnCloses
from cluster.features.channels.signer.membership import Membership
from cluster.features.channels.signer.revocations import OUTDATED
from cluster.features.channels.signer.secrets import ChannelSecrets
from cluster.protocol.machine.step import Notice
from cluster.protocol.machine.turn import Turn
from cluster.protocol.records.channel.channel_payloads import ExitApproved
from lightning.book import Purpose
from lightning.log import promises
from lightning.log.validator import known_channel
from lightning.revocation import STATE_OLD, is_outdated
from lightning.values import Refusal

EXIT = "channel-exit"
"""The code of the owner's notice."""

NOT_APPROVED = "channel-exit-not-approved"


class Exits:
    """Opens the exit locks of one wallet's channels, if a client or this node's owner asks, or that is a duty.

    A duty is no stored approval. A member that slept may see an overdue HTLC that was settled long ago.
    """

    def __init__(
        self,
        membership: Membership,
        secrets: ChannelSecrets,
        is_overdue: Callable[[bytes], bool],
        closes: OwnCloses,
    ) -> None:
        self._is_overdue, self._closes = is_overdue, closes
        self._membership = membership
        self._secrets = secrets

    def is_wanted(self, channel_id: bytes) -> bool:
        """Return True if this member opens the channel's exit lock for any coordinator, without a request."""
        return channel_id in self._membership.exits_approved or self._duty(channel_id) is not None

    def _duty(self, channel_id: bytes) -> str | None:
        return "an HTLC is overdue" if self._is_overdue(channel_id) else self._closes.why_forced(channel_id)

    def check_possible(self, channel_id: bytes) -> None:
        """Raise Refusal unless this member could open an exit lock of the channel now."""
        self._membership.check_ready()
        promises.check_first_certified(known_channel(self._membership.state, channel_id))

    def approve(self, channel_id: bytes, turn: Turn) -> None:
        """Store the approval of a forced close, unless it is stored. Raise Refusal if there can be none."""
        membership = self._membership
        self.check_possible(channel_id)
        if channel_id not in membership.exits_approved:
            membership.store(ExitApproved(channel_id), turn)
            text = f"this node has approved the forced close of channel {channel_id.hex()[:16]}"
            turn.notify(Notice(channel_id, membership.wallet.charter.name, text, EXIT))

    def open(self, order: AskExit, turn: Turn) -> ExitOpening:
        """Store and return the opening of the current exit lock, or of the later one that the order shows."""
        membership, group = self._membership, self._membership.group
        self.check_possible(order.channel)
        if not self.is_wanted(order.channel):
            raise Refusal(NOT_APPROVED, "neither a client nor this node's owner has asked to close by force")
        opened = promises.exit_to_open(group, membership.promises, order.channel, order.entry)
        if is_outdated(opened.channel, membership.revocations.get(order.channel)):
            raise Refusal(STATE_OLD, *OUTDATED)
        book_id, lock = opened.channel.proposal.book.id, opened.commitment.signers.exit_lock
        point = self._secrets.opening(group, Purpose.EXIT, book_id, lock)
        if opened not in membership.promises.opened:
            membership.store(opened, turn)
            if order.channel not in membership.exits_approved:
                text = f"this node agrees to close channel {order.channel.hex()[:16]} by force"
                text += f": {self._duty(order.channel)}"
                turn.notify(Notice(order.channel, membership.wallet.charter.name, text, EXIT))
        return ExitOpening(opened.commitment, point)
