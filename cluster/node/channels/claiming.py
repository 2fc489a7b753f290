"""A member's part on the chain: it reports what it sees, signs claims, and keeps what must be broadcast.

Claims ask no owner, and no freeze or budget stops them, since they pay only the wallet. A member that may have lost
records still signs them.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from functools import partial

from cluster.channels.orders import (
    MAX_ORDERS,
    NOT_READY,
    AskClaimNonces,
    ClaimParts,
    Done,
    Nonces,
    Publish,
    ShowPreimage,
    SignClaim,
)
from cluster.judge.chain_report import Spent
from cluster.machine.step import Now
from cluster.machine.turn import Turn
from cluster.node.channels.known_preimages import KnownPreimages
from cluster.node.channels.membership import Membership
from cluster.node.channels.outlook import OnChainReport, Outlook
from cluster.node.channels.past_htlcs import Find, PastHtlcs
from cluster.node.channels.secrets import ChannelSecrets
from cluster.records.channels import ChannelHtlcsRecord, ChannelTxRecord
from cluster.records.log import Body
from lightning import claims, publishing
from lightning.bolt3.commitment import is_marked
from lightning.bolt3.tx import Outpoint, Tx
from lightning.claim_fees import Held, Pricing
from lightning.claims import ClaimTag, ClaimTx
from lightning.duties import is_anchor_child, is_our_point, is_second_level
from lightning.htlc_duties import Knowledge
from lightning.log.state import PAYMENT_RULES, Channel
from lightning.preimages import hash_of
from lightning.sightings import Sight, Watch, watch_of
from lightning.values import Refusal, Value, decode, encode
from lightning.views import ChannelView, Claim, HtlcClue

FRESH_MS = 120_000
"""How long a view of the chain counts as fresh after the chain backend last confirmed it."""

_NO_VIEW = "this node has no view of the channel on the chain yet"


class Kept(Value, frozen=True):
    """The payload of `channel-tx`: a transaction to broadcast, the txid of a claim with wallet coins, or a preimage."""

    held: Held | None = None
    confirmed_child: bytes | None = None
    preimage: bytes | None = None


@dataclass(frozen=True, slots=True)
class ChainWork:
    """What the node's chain thread does for one wallet. It is immutable, so that the thread can keep it.

    `funding_inputs` and `held` are by channel id, and `second_scripts` by the txid of a mined commitment.
    """

    watches: tuple[Watch, ...]
    funding_inputs: Mapping[bytes, Sequence[Outpoint]]
    held: Mapping[bytes, Sequence[Held]]
    second_scripts: Mapping[bytes, bytes] = field(default_factory=dict)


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
        find: Find,
    ) -> None:
        self._membership, self._secrets = membership, secrets
        self._is_reserved, self._is_chain_doubted = is_reserved, is_chain_doubted
        self._held: dict[bytes, tuple[Held, ...]] = {}
        self._children: set[bytes] = set()
        self._points: dict[bytes, bytes] = {}
        """By channel, the per-commitment point of our mined commitment, as a claim has shown it."""
        self._clues: dict[bytes, dict[int, HtlcClue]] = {}
        """By the txid of a mined commitment, the HTLC outputs that only claims have shown."""
        self._preimages = KnownPreimages(membership)
        self.past = PastHtlcs(membership.wallet_id, find)
        self._sight: Sight | None = None
        self._searched: Sight | None = None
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
        outlook = self.look()
        if outlook is not None and outlook.second_scripts != self._work.second_scripts:
            self._work = replace(self._work, second_scripts=outlook.second_scripts)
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

    def remember(self, turn: Turn) -> None:
        """Store the HTLC outputs of the peers' new commitments, and the chain's preimages. Call it in each turn."""
        self.past.store(turn)
        self._refresh()
        if self._sight is not None and self._sight is not self._searched:
            self._keep_preimages(self._preimages.in_opened(), turn)
            # A reorganisation may remove the witness, and the preimage stays good.
            self._searched, traces = self._sight, self._sight.traces.values()
            self._keep_preimages(
                (item for trace in traces for taken in trace.taken for item in taken.items), turn
            )

    def preimages_for_log(self) -> tuple[bytes, ...]:
        """Return the preimages and mined commitments' secrets that this member has, and the certified state lacks."""
        secrets = outlook.uncertified_secrets if (outlook := self.look()) else []
        return (*secrets, *self._preimages.lacking_in_log())[:MAX_ORDERS]

    def has_preimage(self, payment_hash: bytes) -> bool:
        """Return True if the chain or a coordinator has shown this member a preimage that the log lacked."""
        return self._preimages.is_stored(payment_hash)

    def is_overdue(self, channel_id: bytes) -> bool:
        """Return True if an HTLC forces the channel to exit, by this member's own view."""
        outlook = self.look()
        return outlook is not None and channel_id in outlook.overdue

    def report(self, now: Now) -> OnChainReport:
        """Return the member's views and claims, and with a fresh view also its tip and facts."""
        outlook = self.look()
        if outlook is None:
            return OnChainReport()
        is_fresh = self.fresh_sight(now) is not None
        return outlook.report(is_fresh=is_fresh, states_facts=is_fresh and self._membership.is_ready)

    def view(self, channel_id: bytes) -> ChannelView | None:
        """Return the member's latest view of a channel, fresh or not, or None if it has none."""
        outlook = self.look()
        return None if outlook is None else outlook.view(channel_id)

    def has_commitment(self, channel_id: bytes) -> bool:
        """Return True if the member holds a signed commitment of ours, or sees the funding coin spent."""
        trace = self._sight.traces.get(channel_id) if self._sight else None
        return (trace is not None and trace.closing is not None) or any(
            held.kind is None and is_marked(held.tx) for held in self._held.get(channel_id, ())
        )

    def recognises(self, spent: Spent, turn: Turn) -> bool:
        """Return True if a confirmed spend of wallet coins only paid for our commitment or its second level."""
        if spent.txid in self._children:
            return True
        try:
            tx = Tx.parse(spent.unsigned_tx)
        except ValueError:
            return False
        group, channels = self._membership.group, self._membership.channels
        is_held = any(item.tx.txid() == spent.txid for held in self._held.values() for item in held)
        kinds = is_anchor_child, is_second_level
        if not is_held and not any(
            is_it(group, each, tx, spent.leaving_sats) for each in channels for is_it in kinds
        ):
            return False
        # The chain backend may report the spend again when the channel has left the state.
        self._store(Kept(confirmed_child=spent.txid), turn)
        return True

    # Orders.

    def ask_nonces(self, order: AskClaimNonces, leader: bytes, turn: Turn) -> Nonces:
        """Make a nonce for each input of a claim that this member would sign."""
        claim, group = order.claim, self._membership.group
        count, name = len(self._approved(claim).sources), _name(claim)
        nonces = self._secrets.claim_nonces(
            group, claim.channel, leader, name, order.signers, count, turn.random()
        )
        return Nonces(nonces)

    def sign(self, order: SignClaim, leader: bytes) -> ClaimParts:
        """Build a claim by this member's own view, and sign each input."""
        claim, group = order.claim, self._membership.group
        built, name = self._approved(claim), _name(claim)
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
            self._keep_preimages(
                (item for spend in tx.inputs for item in spend.witness if len(item) == 32), turn
            )
            new = self._signed_claim(channel.id, tx)
        if new is not None and publishing.keep(held, new) != held:
            self._store(Kept(new), turn)
        return Done()

    def show_preimage(self, order: ShowPreimage, turn: Turn) -> Done:
        """Store a preimage if an HTLC has its hash, or note the secret of a commitment that the peer has revoked."""
        self._membership.learn_secret(order.preimage)
        self._keep_preimages((order.preimage,), turn)
        return Done()

    def _keep_preimages(self, items: Iterable[bytes], turn: Turn) -> None:
        for preimage in self._preimages.new_among(items):
            self._store(Kept(preimage=preimage), turn)

    def _learn_point(self, claim: Claim) -> None:
        """Note a point that fits the mined commitment. A host can get one published that a single member knows."""
        trace = self._sight.traces.get(claim.channel) if self._sight else None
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
                known, self._outlook = (
                    self._clues.setdefault(outputs.txid, {}).setdefault(clue.vout, clue),
                    None,
                )
            is_right = known and clue.preimage and hash_of(clue.preimage) == known.payment_hash
            if is_right and clue.preimage and self._preimages.add(clue.preimage, is_stored=False):
                self._outlook = None

    def _approved(self, claim: Claim) -> ClaimTx:
        self._learn_point(claim)
        self._learn_htlcs(claim)
        outlook = self._outlook_of(claim.channel)
        pricing = next((p for p in outlook.pricings(claim.channel) if p.duty.is_meant_by(claim)), None)
        if pricing is None:
            raise Refusal(ClaimTag.DUTY, "this member does not see that output as ours to spend now")
        pricing.check(claim.fee_sats, len(claim.fee_coins))
        if not outlook.coins_kept_from(pricing.duty).isdisjoint(claim.fee_coins):
            raise Refusal(ClaimTag.INPUTS, "a fee coin is needed for a claim with a deadline")
        return self._built(outlook, pricing, claim.fee_coins, claim.fee_sats)

    def _signed_claim(self, channel_id: bytes, tx: Tx) -> Held | None:
        """Return the claim to hold, or None if it cannot replace the held one. Raise Refusal if it is no claim."""
        outlook, outpoints = self._outlook_of(channel_id), [spend.outpoint for spend in tx.inputs]
        pricings = outlook.pricings(channel_id)
        pricing = next((p for p in pricings if p.duty.source.spend.outpoint == outpoints[0]), None)
        if pricing is None:
            raise Refusal(ClaimTag.DUTY, "this member does not see that output as ours to spend now")
        others = outpoints[len(pricing.duty.sources) :]
        fee_sats = self._built(outlook, pricing, others, 0).output.sats - tx.outputs[-1].sats
        built = self._built(outlook, pricing, others, fee_sats)
        if not built.is_signed_as(self._membership.group, tx):
            raise Refusal(
                ClaimTag.PUBLISHED, "the transaction is not the claim that this member builds, signed"
            )
        if not pricing.replaces(fee_sats, len(others)):
            return None
        signed = built.signed(built.signatures_in(tx))
        return Held(
            channel_id, pricing.duty.kind, signed, outlook.sight.tip, pricing.steps, pricing.duty.vout
        )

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
        outlook = self.look()
        if outlook is None or not outlook.covers(channel_id):
            raise Refusal(NOT_READY, _NO_VIEW)
        return outlook

    def look(self) -> Outlook | None:
        """Return what follows from the member's latest view, fresh or not, or None if it has none."""
        self._refresh()
        if self._outlook is None and self._sight is not None:
            self._outlook = Outlook(
                self._membership, self._sight, self._held, self._points, self._is_reserved, self._knowledge
            )
        return self._outlook

    def _knowledge(self, channel_id: bytes) -> Knowledge | None:
        states = self._membership.state, self._membership.newest
        if (
            states[-1].rules < PAYMENT_RULES
        ):  # a coordinator of release 10 could not read the claims, not even the others
            return None
        accepted = {each.invoice.payment_hash for state in states for each in state.accepted}
        return Knowledge(self._preimages.by_hash(), accepted, partial(self.past.of, channel_id), self._clues)

    def _refresh(self) -> None:
        if self._channels is not self._membership.channels:
            self._channels, self._outlook, self._work = self._membership.channels, None, None
            self._searched = None
            self._held = {key: held for key, held in self._held.items() if not self._is_gone(key)}

    def _is_gone(self, channel_id: bytes) -> bool:
        return self._membership.channel(channel_id) is None and channel_id in self._membership.state.used_ids

    # Records.

    def _store(self, kept: Kept, turn: Turn) -> None:
        turn.store(ChannelTxRecord(turn.now.wall_ms, encode(kept)), self._membership.wallet_id)

    def apply(self, entry: Body) -> None:
        """Take a new or replayed record of this wallet, after the membership has taken it."""
        self.past.note(self._membership.state)
        if isinstance(entry, ChannelHtlcsRecord):
            self.past.apply(entry)
        if not isinstance(entry, ChannelTxRecord):
            return
        kept = decode(entry.payload, Kept)
        if kept.confirmed_child is not None:
            self._children.add(kept.confirmed_child)
        if kept.preimage is not None:
            self._preimages.add(kept.preimage, is_stored=True)
            self._outlook = None
        if kept.held is not None:
            self._held[kept.held.channel] = publishing.keep(self._held.get(kept.held.channel, ()), kept.held)
            self._outlook = self._work = None

    def needs(self, entry: Body) -> bool:
        """Return False for what is found by the index, was replaced, or is about a resolved channel."""
        if not isinstance(entry, ChannelTxRecord):
            return not isinstance(entry, ChannelHtlcsRecord)
        kept = decode(entry.payload, Kept)
        if kept.preimage is not None:
            return self._preimages.needs(kept.preimage)
        held = kept.held
        return held is None or (held in self._held.get(held.channel, ()) and not self._is_gone(held.channel))


def _name(claim: Claim) -> bytes:
    return encode((claim.kind, claim.vout))
