"""A member's part on the chain: it reports what it sees, signs claims, and keeps what must be broadcast.

Claims ask no owner, and no freeze or budget stops them, since they pay only the wallet. A member that may have lost
records still signs them.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping
from contextlib import suppress
from dataclasses import replace
from functools import partial

from cluster.features.channels.protocol.members.orders import MAX_ORDERS, Done, Publish
from cluster.features.channels.protocol.members.payment_orders import ShowPreimage
from cluster.features.channels.protocol.members.signing_orders import (
    AskClaimNonces,
    ClaimParts,
    Nonces,
    SignClaim,
)
from cluster.features.channels.signer.chain.chain_work import Broadcasts, ChainWork
from cluster.features.channels.signer.chain.claim_view import ClaimView
from cluster.features.channels.signer.chain.known_preimages import KnownPreimages
from cluster.features.channels.signer.chain.outlook import OnChainReport, Outlook
from cluster.features.channels.signer.chain.quiet_channels import are_alike
from cluster.features.channels.signer.membership import Membership
from cluster.features.channels.signer.revocations import OUTDATED, without_revoked
from cluster.features.channels.signer.secrets import ChannelSecrets
from cluster.features.channels.signer.storing.past_htlcs import Find, PastHtlcs
from cluster.protocol.machine.step import Now
from cluster.protocol.machine.turn import Turn
from cluster.protocol.records.channel.channels import ChannelHtlcsRecord, ChannelTxRecord
from cluster.protocol.records.log import Body
from cluster.signer.judge.chain_report import Spent
from lightning import publishing
from lightning.bolt3.commitment import is_marked
from lightning.bolt3.tx import Outpoint, Tx
from lightning.claim_fees import CoinDoubts, Held
from lightning.claims import ClaimTag, ClaimTx
from lightning.duties import is_anchor_child, is_second_level
from lightning.forward_duties import passed_on
from lightning.htlc_duties import Knowledge
from lightning.log.forwarding import open_in
from lightning.log.state import Channel
from lightning.revocation import STATE_OLD, is_revoked
from lightning.sightings import Sight, watch_of
from lightning.values import Refusal, Value, decode, encode
from lightning.views import ChannelView, Claim, HtlcClue

FRESH_MS = 120_000
"""How long a view of the chain counts as fresh after the chain backend last confirmed it."""


class Kept(Value, frozen=True):
    """The payload of `channel-tx`: a transaction to broadcast, the txid of a claim with wallet coins, or a preimage."""

    held: Held | None = None
    confirmed_child: bytes | None = None
    preimage: bytes | None = None


class Claiming:
    """The claims of one member of one wallet.

    `used_coins` returns the inputs of the spends that may still be mined. `is_chain_doubted` says whether the
    node distrusts its chain backend now.
    """

    def __init__(
        self,
        membership: Membership,
        secrets: ChannelSecrets,
        used_coins: Callable[[], frozenset[Outpoint]],
        is_chain_doubted: Callable[[], bool],
        find: Find,
    ) -> None:
        self._membership, self._secrets = membership, secrets
        self._used_coins, self._is_chain_doubted = used_coins, is_chain_doubted
        self._doubts = CoinDoubts()
        self._held: dict[bytes, tuple[Held, ...]] = {}
        self._children: set[bytes] = set()
        self.preimages = KnownPreimages(membership)
        self.past = PastHtlcs(membership.wallet_id, find)
        self._own = self._new_view(lambda: self._doubts)
        self._shown: dict[bytes, ClaimView] = {}
        self._of_backend: Sight | None = None
        self._proven: tuple[Sight, Now | None] | None = None
        self.broadcasts = Broadcasts()
        self.is_behind = False
        """True while fellow members show that this member's view misses blocks."""
        self._searched: Sight | None = None
        self._witnesses: tuple[Sight | None, list[bytes]] = None, []
        self._confirmed: Now | None = None
        self._channels: tuple[Channel, ...] = ()
        self._work: ChainWork | None = None

    # The chain.

    def chain_work(self) -> ChainWork:
        """Return what to scan for and to broadcast. It is the same object until that changes."""
        self._refresh()
        if self._work is None:
            watches = (watch_of(self._membership.group, channel) for channel in self._channels)
            inputs = {channel.id: channel.funding_inputs for channel in self._channels}
            proofs = self._membership.revocations
            revoked = {each.id: (each, proofs[each.id]) for each in self._channels if each.id in proofs}
            self._work = ChainWork(tuple(filter(None, watches)), inputs, dict(self._held), revoked=revoked)
        outlook = self.look()
        if outlook is not None and outlook.second_scripts != self._work.second_scripts:
            self._work = replace(self._work, second_scripts=outlook.second_scripts)
        return self._work

    def see(self, sight: Sight, confirmed: Now) -> None:
        """Take the view that the chain backend confirmed at that time. The same object again only renews it."""
        self._of_backend, self._confirmed = sight, confirmed
        self._choose_sight()

    def see_proven(self, sight: Sight | None, fresh_at: Now | None) -> None:
        """Take the view that attested blocks prove, and when it was last fresh. It displaces the backend's if it is."""
        self._proven = None if sight is None else (sight, fresh_at)
        self._choose_sight()

    def show(self, source: bytes, sight: Sight | None) -> None:
        """Take what the unattested headers and branches of one source show.

        Such a view only makes this member exit and sign claims. Nothing of it is stored or reported.
        """
        if sight is None:
            self._shown.pop(source, None)
        else:
            # It proposes nothing. With doubts it would ignore the others' versions, and its limit would not grow.
            self._shown.setdefault(source, self._new_view(CoinDoubts)).see(sight)

    def shown_scripts(self, source: bytes) -> Mapping[bytes, bytes]:
        """Return the scripts of the second levels in a source's view, by the txid of their commitment."""
        self._refresh()
        outlook = self._shown[source].look() if source in self._shown else None
        return {} if outlook is None else outlook.second_scripts

    def _choose_sight(self) -> None:
        proven = self._proven
        self._own.see(proven[0] if proven and (proven[1] or self._of_backend is None) else self._of_backend)

    @property
    def _sight(self) -> Sight | None:
        return self._own.sight

    @property
    def backend_checks_witnesses(self) -> bool:
        """True if the member would find preimages on the chain even while its oracles are silent."""
        return self._of_backend is not None and self._of_backend.checks_witnesses

    def fresh_sight(self, now: Now) -> Sight | None:
        """Return the member's view of the chain, or None if it has none, or may be missing blocks."""
        confirmed = None if self._is_chain_doubted() else self._confirmed
        if self._proven is not None and self._proven[0] is self._sight:
            confirmed = self._proven[1]
        if confirmed is None or self.is_behind:
            return None
        age_ms = now.monotonic_ms - confirmed.monotonic_ms + now.asleep_ms - confirmed.asleep_ms
        return self._sight if age_ms <= FRESH_MS else None

    def remember(self, turn: Turn) -> None:
        """Store the HTLC outputs of the peers' new commitments, and new preimages. Call it in each turn."""
        self.past.store(turn)
        self._refresh()
        if self._sight is None or self._sight is not self._searched:
            self.keep_preimages((*self.preimages.in_opened(), *self.preimages.displaced()), turn)
        if self._sight is not None and self._sight is not self._searched:
            # A reorganisation may remove the witness, and the preimage stays good.
            if self._witnesses[0] is not self._sight:
                spends = (taken for trace in self._sight.traces.values() for taken in trace.taken)
                self._witnesses = self._sight, [item for taken in spends for item in taken.items]
            self._searched = self._sight
            self.keep_preimages(self._witnesses[1], turn)

    def preimages_for_log(self) -> tuple[bytes, ...]:
        """Return the preimages and mined commitments' secrets that this member has, and the certified state lacks."""
        secrets = outlook.uncertified_secrets if (outlook := self.look()) else []
        return (*secrets, *self.preimages.lacking_in_log())[:MAX_ORDERS]

    def has_preimage(self, payment_hash: bytes) -> bool:
        """Return True if the chain or a coordinator has shown this member a preimage that the log lacked."""
        return self.preimages.is_stored(payment_hash)

    def overdue(self, *, with_payments: bool = True) -> set[bytes]:
        """Return the channels with an overdue HTLC, by this member's own view or by one that it is shown."""
        seen = filter(None, (self.look(), *(view.look() for view in self._shown.values())))
        return {key for it in seen for key in (it.overdue if with_payments else it.overdue_without_payments)}

    def is_overdue(self, channel_id: bytes) -> bool:
        """Return True if this channel has an overdue HTLC."""
        return channel_id in self.overdue()

    def report(self, now: Now) -> OnChainReport:
        """Return the member's views and claims, and with a fresh view also its tip and facts."""
        outlook = self.look()
        if outlook is None:
            return OnChainReport()
        is_fresh = self.fresh_sight(now) is not None
        is_sure = self._membership.is_ready and not self._membership.is_unstored
        return outlook.report(is_fresh=is_fresh, states_facts=is_fresh and is_sure)

    def view(self, channel_id: bytes) -> ChannelView | None:
        """Return the member's latest view of a channel, fresh or not, or None if it has none."""
        outlook = self.look()
        return None if outlook is None else outlook.view(channel_id)

    def past_coins(self) -> tuple[bytes, ...]:
        """Return the closed channels whose HTLCs need no wallet coins any more, by the member's latest view."""
        outlook = self.look()
        return () if outlook is None else outlook.past_coins

    def has_commitment(self, channel_id: bytes) -> bool:
        """Return True if the member holds a signed commitment of ours, or sees the funding coin spent."""
        trace = self._sight.traces.get(channel_id) if self._sight else None
        return (trace is not None and trace.closing is not None) or any(
            held.kind is None and is_marked(held.tx) for held in self._held.get(channel_id, ())
        )

    def recognises(self, spent: Spent, turn: Turn) -> bool:
        """Return True if a confirmed spend of wallet coins only paid for a commitment or our second level."""
        if spent.txid in self._children:
            return True
        try:
            tx = Tx.parse(spent.unsigned_tx)
        except ValueError:
            return False
        group, channels = self._membership.group, self._membership.channels
        is_held = any(item.tx.txid() == spent.txid for held in self._held.values() for item in held)
        traces = self._sight.traces if self._sight else {}
        if not is_held and not any(
            is_anchor_child(group, each, tx, spent.leaving_sats, traces.get(each.id))
            or is_second_level(group, each, tx, spent.leaving_sats)
            for each in channels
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
            if is_revoked(channel, self._membership.revocations.get(channel.id), tx):
                raise Refusal(STATE_OLD, *OUTDATED)
            new = Held(channel.id, None, tx, self._sight.tip if self._sight else 0)
        else:
            self.keep_preimages(
                (item for spend in tx.inputs for item in spend.witness if len(item) == 32), turn
            )
            view, new = self._by_any_view(lambda view: view.signed_claim(channel.id, tx))
            if view is not self._own:  # a claim on a false chain must not displace one on the real chain
                for shown in self._shown.values():  # the first view that takes it may be a liar's
                    with suppress(Refusal):
                        shown.note_signed(shown.signed_claim(channel.id, tx))
                return Done()
        if new is not None and publishing.keep(held, new) != held:
            self._store(Kept(new), turn)
        return Done()

    def show_preimage(self, order: ShowPreimage, turn: Turn) -> Done:
        """Store a preimage if an HTLC has its hash, or note the secret of a commitment that the peer has revoked."""
        self._membership.learn_secret(order.preimage)
        self.keep_preimages((order.preimage,), turn)
        return Done()

    def keep_preimages(self, items: Iterable[bytes], turn: Turn) -> None:
        """Store those of the items that are new preimages of HTLCs."""
        new = self.preimages.new_among(items)
        if new and self._membership.is_unstored and self._membership.disk.is_exhausted:
            self.preimages.hold(new)
            self._outdate()
            return
        for preimage in new:
            self._store(Kept(preimage=preimage), turn)

    def _approved(self, claim: Claim) -> ClaimTx:
        return self._by_any_view(lambda view: view.approved(claim))[1]

    def _by_any_view[T](self, judge: Callable[[ClaimView], T]) -> tuple[ClaimView, T]:
        """Return the first view that does not refuse, with its result. Else raise the own view's Refusal."""
        self._refresh()
        try:
            return self._own, judge(self._own)
        except Refusal:
            for view in self._shown.values():
                with suppress(Refusal):
                    return view, judge(view)
            raise

    def look(self) -> Outlook | None:
        """Return what follows from the member's own latest view, fresh or not, or None if it has none."""
        self._refresh()
        return self._own.look()

    def _new_view(self, doubts: Callable[[], CoinDoubts]) -> ClaimView:
        return ClaimView(self._membership, lambda: self._held, doubts, self._knowledge)

    def _outdate(self) -> None:
        for view in (self._own, *self._shown.values()):
            view.outdate()

    def _knowledge(self, channel_id: bytes, clues: Mapping[bytes, Mapping[int, HtlcClue]]) -> Knowledge:
        states, certified = self._membership.possible, self._membership.state
        accepted = {each.invoice.payment_hash for state in states for each in state.accepted}
        came = {it.payment_hash for it in passed_on(certified) if it.incoming.channel == channel_id}
        came.update(each.invoice.payment_hash for each in certified.accepted)
        sent = tuple(held.forward for held in open_in(certified, channel_id).values())
        past = partial(self.past.of, channel_id)
        return Knowledge(self.preimages.by_hash(), accepted, past, clues, came, sent)

    def _refresh(self) -> None:
        doubts = CoinDoubts(self._used_coins(), self._of_backend.refused if self._of_backend else {})
        if doubts != self._doubts:
            self._outdate()
        self._doubts = doubts
        if self._channels is not self._membership.channels:
            before, self._channels, self._searched = self._channels, self._membership.channels, None
            if self._membership.revocations or not are_alike(before, self._channels):
                self._work = None
            self._outdate()
            self._held = {
                key: without_revoked(self._membership, key, held)
                for key, held in self._held.items()
                if not self._is_gone(key)
            }
            self._work = self._work if self._work and self._work.held == self._held else None

    def _is_gone(self, channel_id: bytes) -> bool:
        return self._membership.channel(channel_id) is None and channel_id in self._membership.state.used_ids

    # Records.

    def _store(self, kept: Kept, turn: Turn) -> None:
        turn.store(ChannelTxRecord(turn.now.wall_ms, encode(kept)), self._membership.wallet_id)

    def apply(self, entry: Body) -> None:
        """Take a new or replayed record of this wallet, after the membership has taken it."""
        self.preimages.note()
        if not self._membership.is_unstored:  # members that acknowledge its revocations keep these
            self.past.note(self._membership.state)
        if isinstance(entry, ChannelHtlcsRecord):
            self.past.apply(entry)
        if not isinstance(entry, ChannelTxRecord):
            return
        kept = decode(entry.payload, Kept)
        if kept.confirmed_child is not None:
            self._children.add(kept.confirmed_child)
        if kept.preimage is not None:
            self.preimages.add(kept.preimage)
            self._outdate()
        if kept.held is not None:
            self._held[kept.held.channel] = publishing.keep(self._held.get(kept.held.channel, ()), kept.held)
            self._work = None
            self._outdate()

    def needs(self, entry: Body) -> bool:
        """Return False for what is found by the index, was replaced, or is about a resolved channel."""
        if not isinstance(entry, ChannelTxRecord):
            return not isinstance(entry, ChannelHtlcsRecord)
        kept = decode(entry.payload, Kept)
        if kept.preimage is not None:
            return self.preimages.needs(kept.preimage)
        held = kept.held
        return held is None or (held in self._held.get(held.channel, ()) and not self._is_gone(held.channel))


def _name(claim: Claim) -> bytes:
    return encode((claim.kind, claim.vout))
