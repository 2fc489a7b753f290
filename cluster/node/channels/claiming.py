"""A member's part on the chain: it reports what it sees, signs claims, and keeps what must be broadcast.

Claims ask no owner, and no freeze or budget stops them, since they pay only the wallet. A member that may have lost
records still signs them.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass

from cluster.channels.orders import NOT_READY, AskClaimNonces, ClaimParts, Done, Nonces, Publish, SignClaim
from cluster.judge.chain_report import Spent
from cluster.machine.step import Now
from cluster.machine.turn import Turn
from cluster.node.channels.membership import Membership
from cluster.node.channels.outlook import OnChainReport, Outlook
from cluster.node.channels.secrets import ChannelSecrets
from cluster.records.channels import ChannelTxRecord
from cluster.records.log import Body
from lightning import claims, publishing
from lightning.bolt3.commitment import is_marked
from lightning.bolt3.tx import Outpoint, Tx
from lightning.claim_fees import Held, Pricing
from lightning.claims import ClaimTag, ClaimTx
from lightning.duties import has_delayed_output, is_anchor_child
from lightning.log.state import Channel
from lightning.sightings import Sight, Watch, watch_of
from lightning.values import Refusal, Value, decode, encode
from lightning.views import ChannelView, Claim

FRESH_MS = 120_000
"""How long a view of the chain counts as fresh after the chain backend last confirmed it."""

_NO_VIEW = "this node has no view of the channel on the chain yet"


class Kept(Value, frozen=True):
    """The payload of `channel-tx`: a transaction to broadcast, or the txid of an anchor child that confirmed."""

    held: Held | None = None
    confirmed_child: bytes | None = None


@dataclass(frozen=True, slots=True)
class ChainWork:
    """What the node's chain thread does for one wallet. It is immutable, so that the thread can keep it.

    `funding_inputs` and `held` are by channel id.
    """

    watches: tuple[Watch, ...]
    funding_inputs: Mapping[bytes, Sequence[Outpoint]]
    held: Mapping[bytes, Sequence[Held]]


class Claiming:
    """The claims of one member of one wallet.

    `is_reserved` says whether a payment that this node signed spends a coin. `is_chain_doubted` says whether the
    node distrusts its chain backend now.
    """

    def __init__(
        self,
        membership: Membership,
        secrets: ChannelSecrets,
        is_reserved: Callable[[Outpoint], bool],
        is_chain_doubted: Callable[[], bool],
    ) -> None:
        self._membership, self._secrets = membership, secrets
        self._is_reserved, self._is_chain_doubted = is_reserved, is_chain_doubted
        self._held: dict[bytes, tuple[Held, ...]] = {}
        self._children: set[bytes] = set()
        self._points: dict[bytes, bytes] = {}
        """By channel, the per-commitment point of our mined commitment, as a claim has shown it."""
        self._sight: Sight | None = None
        self._confirmed: Now | None = None
        self._channels: tuple[Channel, ...] = ()
        self._outlook: Outlook | None = None
        self._work: ChainWork | None = None

    # The chain.

    def chain_work(self) -> ChainWork:
        """Return what to scan for and to broadcast. It is the same object until that changes."""
        self._refresh()
        if self._work is None:
            watches = (watch_of(self._membership.group, channel) for channel in self._channels)
            inputs = {channel.id: channel.funding_inputs for channel in self._channels}
            self._work = ChainWork(tuple(watch for watch in watches if watch), inputs, dict(self._held))
        return self._work

    def see(self, sight: Sight, confirmed: Now) -> None:
        """Take the view that the chain backend confirmed at that time. The same object again only renews it."""
        if sight is not self._sight:
            self._sight, self._outlook = sight, None
        self._confirmed = confirmed

    def fresh_sight(self, now: Now) -> Sight | None:
        """Return the member's view of the chain, or None if it has none, or may be missing blocks."""
        if self._confirmed is None or self._is_chain_doubted():
            return None
        age_ms = now.monotonic_ms - self._confirmed.monotonic_ms + now.asleep_ms - self._confirmed.asleep_ms
        return self._sight if age_ms <= FRESH_MS else None

    def report(self, now: Now) -> OnChainReport:
        """Return the member's views and claims, and with a fresh view also its tip and facts."""
        outlook = self._look()
        if outlook is None:
            return OnChainReport()
        is_fresh = self.fresh_sight(now) is not None
        return outlook.report(is_fresh=is_fresh, states_facts=is_fresh and self._membership.is_ready)

    def view(self, channel_id: bytes) -> ChannelView | None:
        """Return the member's latest view of a channel, fresh or not, or None if it has none."""
        outlook = self._look()
        return None if outlook is None else outlook.view(channel_id)

    def has_commitment(self, channel_id: bytes) -> bool:
        """Return True if the member holds a signed commitment of ours, or sees the funding coin spent."""
        trace = self._sight.traces.get(channel_id) if self._sight else None
        return (trace is not None and trace.closing is not None) or any(
            held.kind is None and is_marked(held.tx) for held in self._held.get(channel_id, ())
        )

    def recognises(self, spent: Spent, turn: Turn) -> bool:
        """Return True if a confirmed spend of wallet coins only paid for one of our commitments."""
        if spent.txid in self._children:
            return True
        try:
            tx = Tx.parse(spent.unsigned_tx)
        except ValueError:
            return False
        group, channels = self._membership.group, self._membership.channels
        if not any(is_anchor_child(group, channel, tx, spent.leaving_sats) for channel in channels):
            return False
        # The chain backend may report the spend again when the channel has left the state.
        self._store(Kept(confirmed_child=spent.txid), turn)
        return True

    # Orders.

    def ask_nonces(self, order: AskClaimNonces, leader: bytes, turn: Turn) -> Nonces:
        """Make a nonce for each input of a claim that this member would sign."""
        claim, group = order.claim, self._membership.group
        count, name = len(self._approved(claim).sources), claim.kind.encode()
        nonces = self._secrets.claim_nonces(
            group, claim.channel, leader, name, order.signers, count, turn.random()
        )
        return Nonces(nonces)

    def sign(self, order: SignClaim, leader: bytes) -> ClaimParts:
        """Build a claim by this member's own view, and sign each input."""
        claim, group = order.claim, self._membership.group
        built, name = self._approved(claim), claim.kind.encode()
        psigs = self._secrets.sign_claim(group, claim.channel, leader, name, order.nonces, built.tasks())
        return ClaimParts(psigs, built.to_bytes())

    def publish(self, order: Publish, turn: Turn) -> Done:
        """Verify a signed transaction, and store it for broadcasting unless the member holds a better one."""
        channel = self._membership.channel(order.channel)
        if channel is None or channel.terms is None:
            raise Refusal(ClaimTag.PUBLISHED, "this member knows no funding coin of that channel")
        try:
            tx = Tx.parse(order.tx)
        except ValueError as fault:
            raise Refusal(ClaimTag.PUBLISHED, str(fault)) from None
        held = self._held.get(channel.id, ())
        if any(old.tx.to_bytes() == order.tx for old in held):
            return Done()
        new: Held | None
        if tx.inputs[0].outpoint == (channel.terms.txid, channel.terms.vout):
            tx = publishing.check_funding_spend(channel, channel.terms, tx)
            new = Held(channel.id, None, tx, self._sight.tip if self._sight else 0)
        else:
            new = self._signed_claim(channel.id, tx)
        if new is not None and publishing.keep(held, new) != held:
            self._store(Kept(new), turn)
        return Done()

    def _learn_point(self, claim: Claim) -> None:
        """Note a point that fits the mined commitment. A host can get one published that a single member knows."""
        trace = self._sight.traces.get(claim.channel) if self._sight else None
        if trace is None or trace.closing is None or claim.point == self._points.get(claim.channel):
            return
        if claim.point is not None and has_delayed_output(trace.watch.terms, trace.closing.tx, claim.point):
            self._points[claim.channel], self._outlook = claim.point, None

    def _approved(self, claim: Claim) -> ClaimTx:
        self._learn_point(claim)
        outlook = self._outlook_of(claim.channel)
        pricings = outlook.pricings(claim.channel)
        pricing = next(
            (p for p in pricings if (p.duty.kind, p.duty.source.spend.txid) == (claim.kind, claim.txid)), None
        )
        if pricing is None:
            raise Refusal(ClaimTag.DUTY, "this member does not see that output as ours to spend now")
        pricing.check(claim.fee_sats, len(claim.fee_coins))
        return self._built(outlook, pricing, claim.fee_coins, claim.fee_sats)

    def _signed_claim(self, channel_id: bytes, tx: Tx) -> Held | None:
        """Return the claim to hold, or None if it cannot replace the held one. Raise Refusal if it is no claim."""
        outlook, (first, *others) = self._outlook_of(channel_id), (spend.outpoint for spend in tx.inputs)
        pricing = next(
            (p for p in outlook.pricings(channel_id) if p.duty.source.spend.outpoint == first), None
        )
        if pricing is None:
            raise Refusal(ClaimTag.DUTY, "this member does not see that output as ours to spend now")
        fee_sats = self._built(outlook, pricing, others, 0).output.sats - tx.outputs[0].sats
        built = self._built(outlook, pricing, others, fee_sats)
        if not built.is_signed_as(self._membership.group, tx):
            raise Refusal(
                ClaimTag.PUBLISHED, "the transaction is not the claim that this member builds, signed"
            )
        if not pricing.replaces(fee_sats, len(others)):
            return None
        signed = built.signed([spend.witness[0] for spend in tx.inputs])
        return Held(channel_id, pricing.duty.kind, signed, outlook.sight.tip, pricing.steps)

    def _built(self, outlook: Outlook, pricing: Pricing, coins: Sequence[Outpoint], fee_sats: int) -> ClaimTx:
        confirmed = {coin.outpoint: coin for coin in outlook.sight.coins}
        if not confirmed.keys() >= set(coins):
            raise Refusal(ClaimTag.INPUTS, "a fee coin is not a confirmed, unspent coin of the wallet")
        script = outlook.sight.traces[pricing.duty.channel].watch.wallet_script
        spent = [confirmed[outpoint] for outpoint in coins]
        return claims.build(self._membership.group, pricing.duty, spent, fee_sats, script)

    def _outlook_of(self, channel_id: bytes) -> Outlook:
        if self._membership.channel(channel_id) is None:
            raise Refusal(ClaimTag.DUTY, "this member knows no such channel")
        outlook = self._look()
        if outlook is None or not outlook.covers(channel_id):
            raise Refusal(NOT_READY, _NO_VIEW)
        return outlook

    def _look(self) -> Outlook | None:
        self._refresh()
        if self._outlook is None and self._sight is not None:
            self._outlook = Outlook(
                self._membership, self._sight, self._held, self._points, self._is_reserved
            )
        return self._outlook

    def _refresh(self) -> None:
        if self._channels is not self._membership.channels:
            self._channels, self._outlook, self._work = self._membership.channels, None, None
            self._held = {key: held for key, held in self._held.items() if not self._is_gone(key)}

    def _is_gone(self, channel_id: bytes) -> bool:
        return self._membership.channel(channel_id) is None and channel_id in self._membership.state.used_ids

    # Records.

    def _store(self, kept: Kept, turn: Turn) -> None:
        turn.store(ChannelTxRecord(turn.now.wall_ms, encode(kept)), self._membership.wallet_id)

    def apply(self, entry: Body) -> None:
        """Update the held transactions from a new or replayed record of this wallet."""
        if not isinstance(entry, ChannelTxRecord):
            return
        kept = decode(entry.payload, Kept)
        if kept.confirmed_child is not None:
            self._children.add(kept.confirmed_child)
        if kept.held is not None:
            self._held[kept.held.channel] = publishing.keep(self._held.get(kept.held.channel, ()), kept.held)
            self._outlook = self._work = None

    def needs(self, entry: Body) -> bool:
        """Return False for a transaction that was replaced or whose channel is resolved."""
        held = decode(entry.payload, Kept).held if isinstance(entry, ChannelTxRecord) else None
        return held is None or (held in self._held.get(held.channel, ()) and not self._is_gone(held.channel))
