"""Judges claims by one view of the chain: the member's own, or one that a fellow member shows it."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping, Sequence

from msgspec.structs import replace

from cluster.features.channels.protocol.members.orders import NOT_READY
from cluster.features.channels.signer.chain.outlook import Outlook
from cluster.features.channels.signer.chain.quiet_channels import QuietChannels
from cluster.features.channels.signer.membership import Membership
from lightning import claims, publishing
from lightning.bolt3.tx import Outpoint, Tx
from lightning.claim_fees import CoinDoubts, Held
from lightning.claims import ClaimTag, ClaimTx, Duty
from lightning.duties import is_our_point
from lightning.htlc_duties import Knowledge
from lightning.preimages import hash_of
from lightning.sightings import Sight
from lightning.values import Refusal
from lightning.views import Claim, HtlcClue

_NO_VIEW = "this node has no view of the channel on the chain yet"


class ClaimView:
    """A view with what claims have shown about it. `held` returns the member's stored transactions, by channel."""

    def __init__(
        self,
        membership: Membership,
        held: Callable[[], Mapping[bytes, Sequence[Held]]],
        doubts: Callable[[], CoinDoubts],
        knowledge: Callable[[bytes, Mapping[bytes, Mapping[int, HtlcClue]]], Knowledge | None],
    ) -> None:
        self._membership, self._held, self._doubts = membership, held, doubts
        self._knowledge = knowledge
        self.sight: Sight | None = None
        self._points: dict[bytes, bytes] = {}
        """By channel, the per-commitment point of our mined commitment, as a claim has shown it."""
        self._clues: dict[bytes, dict[int, HtlcClue]] = {}
        """By the txid of a mined commitment, the HTLC outputs and preimages that claims have shown."""
        self._unstored: tuple[Held, ...] = ()
        self._outlook: Outlook | None = None
        self._quiet: QuietChannels | None = None

    def see(self, sight: Sight | None) -> None:
        """Take a newer state of this view. The same object again changes nothing."""
        if sight is not self.sight:
            self.sight, self._outlook = sight, None

    def outdate(self) -> None:
        """Note that the member's channels, preimages or stored transactions have changed."""
        self._outlook = None

    def note_signed(self, claim: Held | None) -> None:
        """Remember a signed claim for this view alone, so that the fee limit grows while blocks pass it over."""
        if claim is not None:
            output = claim.channel, claim.kind, claim.vout
            others = (old for old in self._unstored if (old.channel, old.kind, old.vout) != output)
            self._unstored, self._outlook = (*others, claim), None

    def look(self) -> Outlook | None:
        """Return what follows from this view, or None if it is empty."""
        if self._outlook is None and self.sight is not None:
            held = dict(self._held())
            for claim in self._unstored:
                held[claim.channel] = publishing.keep(held.get(claim.channel, ()), claim)
            group, channels = self._membership.group, self._membership.channels
            if self._quiet is None or not self._quiet.follows(channels, self.sight, held):
                self._quiet = QuietChannels(group, channels, self.sight, held, self._quiet)
            self._outlook = Outlook(
                self._membership,
                self.sight,
                held,
                self._points,
                self._doubts(),
                self._knowledge_of,
                self._quiet,
            )
        return self._outlook

    def _knowledge_of(self, channel_id: bytes) -> Knowledge | None:
        known = self._knowledge(channel_id, self._clues)
        clues = (clue for each in self._clues.values() for clue in each.values())
        shown = {clue.payment_hash: clue.preimage for clue in clues if clue.preimage}
        return replace(known, preimages={**shown, **known.preimages}) if known and shown else known

    def _learn_point(self, claim: Claim) -> None:
        """Note a point that fits the mined commitment. A host can get one published that a single member knows."""
        trace = self.sight.traces.get(claim.channel) if self.sight else None
        if trace is None or trace.closing is None or claim.point == self._points.get(claim.channel):
            return
        if claim.point is not None and is_our_point(trace.watch.terms, trace.closing.tx, claim.point):
            self._points[claim.channel], self._outlook = claim.point, None

    def _learn_htlcs(self, claim: Claim) -> None:
        """Note the clues and preimages that fit the mined commitment. A member may have slept through them."""
        outputs = self._outlook_of(claim.channel).htlcs(claim.channel)
        if outputs is None:
            return
        for clue in claim.htlcs:
            known = outputs.clues.get(clue.vout)
            if known is None and outputs.fits(clue):
                known = replace(clue, preimage=None)
                self._keep_clue(outputs.txid, known)
            if known and clue.preimage and hash_of(clue.preimage) == known.payment_hash:
                self._keep_clue(outputs.txid, replace(known, preimage=clue.preimage))

    def _keep_clue(self, txid: bytes, clue: HtlcClue) -> None:
        if txid not in self._clues:  # a false chain can have another commitment in every answer
            traces = self.sight.traces.values() if self.sight else ()
            mined = {trace.closing.tx.txid() for trace in traces if trace.closing}
            self._clues = {key: each for key, each in self._clues.items() if key in mined} | {txid: {}}
        if self._clues[txid].get(clue.vout) != clue:
            self._clues[txid][clue.vout], self._outlook = clue, None

    def approved(self, claim: Claim) -> ClaimTx:
        """Build a claim, or raise Refusal unless this view shows its duty and allows its fee and coins."""
        self._learn_point(claim)
        self._learn_htlcs(claim)
        outlook = self._outlook_of(claim.channel)
        pricing = next((p for p in outlook.pricings(claim.channel) if p.duty.is_meant_by(claim)), None)
        if pricing is None:
            raise Refusal(ClaimTag.DUTY, "this member does not see that output as ours to spend now")
        pricing.check(claim.fee_sats, len(claim.fee_coins))
        if not outlook.coins_kept_from(pricing.duty).isdisjoint(claim.fee_coins):
            raise Refusal(ClaimTag.INPUTS, "a fee coin is needed for a claim with a deadline")
        duty = _signed_with(outlook, pricing.duty, (clue.signature for clue in claim.htlcs))
        return self._built(outlook, duty, claim.fee_coins, claim.fee_sats)

    def signed_claim(self, channel_id: bytes, tx: Tx) -> Held | None:
        """Return the claim to hold, or None if it cannot replace the held one. Raise Refusal if it is no claim."""
        outlook, outpoints = self._outlook_of(channel_id), [spend.outpoint for spend in tx.inputs]
        pricings = outlook.pricings(channel_id)
        pricing = next((p for p in pricings if p.duty.source.spend.outpoint == outpoints[0]), None)
        if pricing is None:
            raise Refusal(ClaimTag.DUTY, "this member does not see that output as ours to spend now")
        others = outpoints[len(pricing.duty.sources) :]
        duty = _signed_with(outlook, pricing.duty, (b"".join(spend.witness[:1])[:64] for spend in tx.inputs))
        fee_sats = self._built(outlook, duty, others, 0).output.sats - tx.outputs[-1].sats
        built = self._built(outlook, duty, others, fee_sats)
        if not built.is_signed_as(self._membership.group, tx):
            raise Refusal(
                ClaimTag.PUBLISHED, "the transaction is not the claim that this member builds, signed"
            )
        if not pricing.replaces(fee_sats, others, outlook.proposal(pricing)):
            return None
        signed = built.signed(built.signatures_in(tx))
        return Held(
            channel_id, pricing.duty.kind, signed, outlook.sight.tip, pricing.steps, pricing.duty.vout
        )

    def _built(self, outlook: Outlook, duty: Duty, coins: Sequence[Outpoint], fee_sats: int) -> ClaimTx:
        confirmed = {coin.outpoint: coin for coin in outlook.sight.coins}
        if not confirmed.keys() >= set(coins):
            raise Refusal(ClaimTag.INPUTS, "a fee coin is not a confirmed, unspent coin of the wallet")
        script = outlook.sight.traces[duty.channel].watch.wallet_script
        spent = [confirmed[outpoint] for outpoint in coins]
        return claims.build(self._membership.group, duty, spent, fee_sats, script)

    def _outlook_of(self, channel_id: bytes) -> Outlook:
        if self._membership.channel(channel_id) is None:
            raise Refusal(ClaimTag.DUTY, "this member knows no such channel")
        outlook = self.look()
        if outlook is None or not outlook.covers(channel_id):
            raise Refusal(NOT_READY, _NO_VIEW)
        return outlook


def _signed_with(outlook: Outlook, duty: Duty, signatures: Iterable[bytes | None]) -> Duty:
    outputs = outlook.htlcs(duty.channel)
    return outputs.signed_with(duty, signatures) if outputs and duty.kind.is_second_level else duty
