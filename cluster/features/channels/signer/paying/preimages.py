"""A member's part in being paid: it opens the lock of an invoice's preimage once the money is certain.

A host could take the openings at the last moment, and keep the preimage to itself and the payer. So a member that
has opened passes its opening on, signed, and one that is shown openings judges by an older chain.
"""

from __future__ import annotations

from collections.abc import Container, Iterable, Sequence
from contextlib import suppress
from functools import partial

from cluster.features.channels.protocol.members.orders import NOT_READY, Opening
from cluster.features.channels.protocol.members.payment_orders import AskPreimage
from cluster.features.channels.signer.chain.claiming import Claiming
from cluster.features.channels.signer.funding_gate import FundingGate
from cluster.features.channels.signer.membership import Membership
from cluster.features.channels.signer.revocations import check_current
from cluster.features.channels.signer.secrets import ChannelSecrets
from cluster.protocol.machine.step import Now
from cluster.protocol.machine.turn import Turn
from cluster.protocol.records.channel.channel_payloads import PreimageOpened
from lightning.log import receiving
from lightning.log.openings import SignedOpening, check_opening, sign_opening
from lightning.log.state import Accepted, Stage
from lightning.log.tags import Tag
from lightning.preimages import InvoiceLock, unlock_preimage
from lightning.sightings import Sight
from lightning.values import Refusal
from policy.judging.lightning.channel_tags import EXIT_COIN

ByHash = tuple[tuple[bytes, tuple[SignedOpening, ...]], ...]


class PreimageOpener:
    """Opens the preimages of one wallet's invoices. It asks no owner, and no freeze stops it."""

    def __init__(
        self, membership: Membership, secrets: ChannelSecrets, claiming: Claiming, gate: FundingGate
    ) -> None:
        self._membership, self._secrets, self._claiming = membership, secrets, claiming
        self._gate = gate
        self._openings: dict[InvoiceLock, dict[int, SignedOpening]] = {}
        """By invoice and member, the verified openings. This member signs its own only if the preimage is late."""
        self._tried: dict[InvoiceLock, int] = {}
        """How many openings have failed to give an invoice's preimage."""

    def open(self, order: AskPreimage, turn: Turn) -> Opening:
        """Store and return the opening for an invoice that the certified state has accepted."""
        membership = self._membership
        membership.check_ready()
        accepted = self._accepted(order.payment_hash)
        invoice = accepted.invoice
        # Whoever got an opening may have the preimage, so the other coordinators must be able to get it too.
        if self._stored(invoice) is None:
            for part in accepted.parts:
                check_current(membership, part.channel)
            shown = tuple(
                each for i, each in self._openings.get(invoice, {}).items() if i != membership.index
            )
            self._check_in_time(accepted, receiving.blocks_back(membership.group, len(shown)), turn.now)
            # Coins come and go, so a host could else get enough openings and then make the other members refuse.
            if not receiving.may_be_out(membership.group, len(shown)):
                self._check_room()
                self._check_coins(accepted)
            membership.store(PreimageOpened(invoice.payment_hash, invoice.lock[:33], shown), turn)
        point = self._secrets.preimage_opening(membership.group, invoice)
        if not order.with_proof:
            return Opening(point)
        return Opening(point, self._secrets.preimage_proof(membership.group, invoice, turn.random()))

    # Between members.

    def lacking(self) -> list[InvoiceLock]:
        """Return the certified state's accepted invoices whose preimage this member does not know."""
        invoices = (each.invoice for each in self._membership.state.accepted if each.preimage is None)
        return [invoice for invoice in invoices if not self._claiming.has_preimage(invoice.payment_hash)]

    def take(self, shown: ByHash) -> None:
        """Note the openings that a fellow shows, each member's first. Raise Refusal at one that is not signed."""
        lacking = {invoice.payment_hash: invoice for invoice in self.lacking()} if shown else {}
        for payment_hash, openings in shown:
            if payment_hash in lacking:
                self._note(lacking[payment_hash], openings)

    def pass_on(self, lacking: Sequence[InvoiceLock], late: Container[object], turn: Turn) -> ByHash:
        """Open the invoices that are late or shown, store the preimages that gives, and return the others' openings."""
        self._openings = {key: self._openings[key] for key in lacking if key in self._openings}
        self._tried = {key: self._tried[key] for key in lacking if key in self._tried}
        for invoice in lacking:
            if invoice in late or invoice in self._openings:
                with suppress(Refusal):
                    self._add_own(invoice, turn)
                self._unlock(invoice, turn)
        return tuple((key.payment_hash, tuple(each.values())) for key, each in self._openings.items())

    def _add_own(self, invoice: InvoiceLock, turn: Turn) -> None:
        membership = self._membership
        if (stored := self._stored(invoice)) is not None:
            with suppress(Refusal):  # they are of the epoch before
                self._note(invoice, stored.shown)
        if membership.index not in self._openings.get(invoice, ()):
            point = self.open(AskPreimage(invoice.payment_hash), turn).point
            own = sign_opening(membership.group, invoice, point, membership.index, membership.sign)
            self._openings.setdefault(invoice, {})[membership.index] = own

    def _note(self, invoice: InvoiceLock, openings: Iterable[SignedOpening]) -> None:
        for opening in openings:
            if opening.verdict.member not in self._openings.get(invoice, ()):
                check_opening(self._membership.group, invoice, opening)
                self._openings.setdefault(invoice, {})[opening.verdict.member] = opening

    def _unlock(self, invoice: InvoiceLock, turn: Turn) -> None:
        group, openings = self._membership.group, self._openings.get(invoice, {})
        if len(openings) > self._tried.get(invoice, 0):
            self._tried[invoice] = len(openings)
            points = {member: opening.point for member, opening in openings.items()}
            if (preimage := unlock_preimage(group.t, group.key, invoice, points)) is not None:
                self._claiming.keep_preimages((preimage,), turn)
                del self._openings[invoice]

    # The rules.

    def _stored(self, invoice: InvoiceLock) -> PreimageOpened | None:
        stored = (
            each for each in self._membership.preimages_opened if each.payment_hash == invoice.payment_hash
        )
        return next((each for each in stored if each.point == invoice.lock[:33]), None)

    def _accepted(self, payment_hash: bytes) -> Accepted:
        # A rival of an entry that is only acknowledged could still fail the HTLCs.
        accepted = self._membership.state.accepted_for(payment_hash)
        if accepted is None:
            raise Refusal(Tag.PREIMAGE_PAID, "the certified log has accepted no HTLCs for this invoice")
        return accepted

    def _check_in_time(self, accepted: Accepted, blocks_back: int, now: Now) -> None:
        group, state, sight = self._membership.group, self._membership.state, self._claiming.fresh_sight(now)
        channel_ids = {part.channel for part in accepted.parts if state.channel(part.channel)}
        if sight is None or not channel_ids <= sight.traces.keys():
            raise Refusal(NOT_READY, "this node has no fresh view of the channel on the chain")
        was_unspent = partial(self._was_unspent, sight, sight.tip - blocks_back)
        receiving.check_in_time(group, state, accepted, sight.tip, was_unspent, blocks_back)

    def _check_room(self) -> None:
        # The members that have acknowledged the invoice can open it without using up this one's reserve.
        if self._membership.is_unstored:
            self._membership.disk.check_room()

    def _check_coins(self, accepted: Accepted) -> None:
        if not receiving.channels_at_stake((accepted,)):
            return
        if (covered := self._gate.channels_covered()) is None:
            raise Refusal(NOT_READY, "this node's chain backend has not reported the wallet's coins")
        # If later invoices counted, a host could get some openings and then make the other members refuse theirs.
        invoices, past_coins = self._membership.state.accepted, self._claiming.past_coins()
        deadlines = receiving.deadlines_of(invoices[: invoices.index(accepted) + 1], past_coins)
        if len({channel for channel, _ in deadlines}) > covered or self._are_too_many(deadlines, accepted):
            reason = "the wallet's confirmed coins could not pay for claiming this payment on chain"
            raise Refusal(EXIT_COIN, f"{reason}", "send the channel wallet another coin")

    def _are_too_many(self, deadlines: set[tuple[bytes, int]], accepted: Accepted) -> bool:
        count = receiving.exits_at_once(deadlines, receiving.deadlines_of((accepted,)))
        return count > self._gate.exits_in_time()

    def _was_unspent(self, sight: Sight, tip: int, channel_id: bytes) -> bool:
        trace, channel = sight.traces[channel_id], self._membership.state.channel(channel_id)
        # A scan from before the funding was certified may be of a rival entry's coin.
        if channel is None or trace.watch.terms != channel.terms or trace.has_gap or trace.funding is None:
            return False
        return channel.stage is Stage.FUNDED if trace.closing is None else trace.closing.height > tip
