"""A member's part in being paid: it opens the lock of an invoice's preimage once the money is certain."""

from __future__ import annotations

from collections.abc import Callable
from functools import partial

from cluster.channels.orders import NOT_READY, AskPreimage, Opening
from cluster.machine.step import Now
from cluster.machine.turn import Turn
from cluster.node.channels.membership import Membership
from cluster.node.channels.secrets import ChannelSecrets
from cluster.records.channel_payloads import PreimageOpened
from lightning.log import receiving
from lightning.log.state import Accepted
from lightning.log.tags import Tag
from lightning.sightings import Sight
from lightning.values import Refusal


class PreimageOpener:
    """Opens the preimages of one wallet's invoices. It asks no owner, and no freeze stops it.

    `fresh_sight` returns the member's view of the chain, or None if that may be missing blocks.
    """

    def __init__(
        self, membership: Membership, secrets: ChannelSecrets, fresh_sight: Callable[[Now], Sight | None]
    ) -> None:
        self._membership, self._secrets, self._fresh_sight = membership, secrets, fresh_sight

    def open(self, order: AskPreimage, turn: Turn) -> Opening:
        """Store and return the opening for an invoice that the certified state has accepted."""
        membership = self._membership
        membership.check_ready()
        accepted = self._accepted(order.payment_hash)
        opened = PreimageOpened(order.payment_hash, accepted.invoice.lock[:33])
        # Whoever got an opening may have the preimage, so the other coordinators must be able to get it too.
        if opened not in membership.preimages_opened:
            self._check_in_time(accepted, turn.now)
            membership.store(opened, turn)
        return Opening(self._secrets.preimage_opening(membership.group, accepted.invoice))

    def _accepted(self, payment_hash: bytes) -> Accepted:
        # A rival of an entry that is only acknowledged could still fail the HTLCs.
        accepted = self._membership.state.accepted_for(payment_hash)
        if accepted is None:
            raise Refusal(Tag.PREIMAGE_PAID, "the certified log has accepted no HTLCs for this invoice")
        return accepted

    def _check_in_time(self, accepted: Accepted, now: Now) -> None:
        group, state, sight = self._membership.group, self._membership.state, self._fresh_sight(now)
        channel_ids = {part.channel for part in accepted.parts if state.channel(part.channel)}
        if sight is None or not channel_ids <= sight.traces.keys():
            raise Refusal(NOT_READY, "this node has no fresh view of the channel on the chain")
        receiving.check_in_time(group, state, accepted, sight.tip, partial(self._is_unspent, sight))

    def _is_unspent(self, sight: Sight, channel_id: bytes) -> bool:
        trace, channel = sight.traces[channel_id], self._membership.state.channel(channel_id)
        # A scan from before the funding was certified may be of a rival entry's coin.
        is_scanned = channel is not None and trace.watch.terms == channel.terms and not trace.has_gap
        return is_scanned and trace.funding is not None and trace.closing is None
