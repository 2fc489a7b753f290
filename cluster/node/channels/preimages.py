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
from policy.judging.channel_tags import EXIT_COIN


class PreimageOpener:
    """Opens the preimages of one wallet's invoices. It asks no owner, and no freeze stops it.

    `fresh_sight` returns the member's view of the chain, or None if that may be missing blocks. `channels_covered`
    returns in how many channels the wallet's coins can pay for claiming HTLCs, or None if it does not see them.
    """

    def __init__(
        self,
        membership: Membership,
        secrets: ChannelSecrets,
        fresh_sight: Callable[[Now], Sight | None],
        channels_covered: Callable[[], int | None],
    ) -> None:
        self._membership, self._secrets, self._fresh_sight = membership, secrets, fresh_sight
        self._channels_covered = channels_covered

    def open(self, order: AskPreimage, turn: Turn) -> Opening:
        """Store and return the opening for an invoice that the certified state has accepted."""
        membership = self._membership
        membership.check_ready()
        accepted = self._accepted(order.payment_hash)
        opened = PreimageOpened(order.payment_hash, accepted.invoice.lock[:33])
        # Whoever got an opening may have the preimage, so the other coordinators must be able to get it too.
        if opened not in membership.preimages_opened:
            self._check_in_time(accepted, turn.now)
            self._check_coins(accepted)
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

    def _check_coins(self, accepted: Accepted) -> None:
        if not receiving.channels_at_stake((accepted,)):
            return
        if (covered := self._channels_covered()) is None:
            raise Refusal(NOT_READY, "this node's chain backend has not reported the wallet's coins")
        # If later invoices counted, a host could get some openings and then make the other members refuse theirs.
        invoices = self._membership.state.accepted
        if len(receiving.channels_at_stake(invoices[: invoices.index(accepted) + 1])) > covered:
            reason = "the wallet's confirmed coins could not pay for claiming this payment on chain"
            raise Refusal(EXIT_COIN, f"{reason}; send the channel wallet another coin")

    def _is_unspent(self, sight: Sight, channel_id: bytes) -> bool:
        trace, channel = sight.traces[channel_id], self._membership.state.channel(channel_id)
        # A scan from before the funding was certified may be of a rival entry's coin.
        is_scanned = channel is not None and trace.watch.terms == channel.terms and not trace.has_gap
        return is_scanned and trace.funding is not None and trace.closing is None
