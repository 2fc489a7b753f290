"""Derives from a channel and a member's own view of the chain what the member shows, states and must claim."""

from __future__ import annotations

from collections.abc import Sequence

from msgspec.structs import replace

from lightning.bolt3 import commitment, scripts
from lightning.bolt3.commitment import ANCHOR_SATS
from lightning.bolt3.tx import Outpoint, Tx
from lightning.claims import Duty
from lightning.duties import (
    FINAL_DEPTH,
    FUNDING_WAIT_BLOCKS,
    SETTLED_DEPTH,
    anchor_duties,
    is_agreed_coin,
    our_commitment,
    read_spend,
)
from lightning.forward_duties import for_forwards
from lightning.group import Group
from lightning.htlc_duties import HtlcOutputs, Knowledge, second_level_due
from lightning.log.capacity import is_small
from lightning.log.state import Channel, Stage
from lightning.log.steps import FactKind
from lightning.sightings import Sight
from lightning.views import ChannelView, ClaimKind, Ending


class Standing:
    """One channel in a member's view. `published` are the signed spends of the funding coin that it holds."""

    def __init__(
        self,
        group: Group,
        channel: Channel,
        sight: Sight,
        published: Sequence[Tx] = (),
        point: bytes | None = None,
        knowledge: Knowledge | None = None,
    ) -> None:
        """Raise KeyError unless `sight` has a trace of the channel. `point` is as for `read_spend`.

        Without `knowledge` the log has no payments, so no HTLC is ours to take.
        """
        self._group, self._channel, self._sight, self._published = group, channel, sight, published
        self._trace = sight.traces[channel.id]
        self._terms, self._closing = self._trace.watch.terms, self._trace.closing
        closing = self._closing
        self._reading = read_spend(group, channel, closing.tx, closing.height, point) if closing else None
        self._knowledge, self.htlcs = knowledge, None
        if (reading := self._reading) and reading.point and knowledge is not None:
            is_ours = reading.ending is Ending.OURS
            self.htlcs = HtlcOutputs(
                group, channel, self._trace, knowledge, reading.point, is_ours, reading.secret
            )
        self._all = (*reading.duties, *(self.htlcs.duties() if self.htlcs else ())) if reading else ()

    def duties(self) -> list[Duty]:
        """Return the outputs that a transaction in the next block can take, or should pay for."""
        if self._closing is None:
            return self._anchor_duties()
        due = [duty for duty in self._waiting() if duty.first_height <= self._sight.tip + 1]
        seconds = second_level_due(due, self._sight.tip)
        return [duty for duty in due if not duty.kind.is_second_level] + seconds

    def facts(self) -> list[FactKind]:
        """Return what the member can state about the channel, and the log does not have yet."""
        stage, funding = self._channel.stage, self._trace.funding
        if self._closing is not None:
            if stage is Stage.CLOSED:
                return [FactKind.RESOLVED] if self._is_resolved() else []
            return [FactKind.CLOSED] if self._sight.depth(self._closing.height) >= SETTLED_DEPTH else []
        if funding is not None and is_agreed_coin(self._trace):
            is_new = stage is Stage.FUNDING and self._sight.depth(funding.height) >= SETTLED_DEPTH
            return [FactKind.FUNDED] if is_new else []
        return [] if self._trace.has_gap else self._facts_without_coin()

    def view(self, *, is_lost: bool = False) -> ChannelView:
        """Return the summary for the member's report. One that `is_lost` also counts what it cannot place."""
        funding = self._trace.funding
        funding_height = funding.height if funding is not None and is_agreed_coin(self._trace) else 0
        is_wrong_coin = funding is not None and not is_agreed_coin(self._trace)
        tx = self._closing.tx if self._closing else self._expected()
        if tx is None:
            return ChannelView(self._channel.id, funding_height, is_wrong_coin=is_wrong_coin)
        reading = self._reading or read_spend(self._group, self._channel, tx, 0)
        waiting = self._waiting() if self._closing else reading.duties
        returned_sats = self._paid_directly(tx) if self._closing else 0
        returned_sats += self._swept_sats()
        waiting_sats = sum(duty.secured_sats for duty in waiting) + (self.unplaced_sats() if is_lost else 0)
        return ChannelView(
            self._channel.id,
            funding_height,
            reading.ending,
            tx.txid(),
            self._closing.height if self._closing else 0,
            waiting_sats + (0 if self._closing else self._paid_directly(tx)),
            max((duty.first_height for duty in waiting), default=0) if self._closing else 0,
            min(returned_sats, self._terms.sats),
            is_wrong_coin,
        )

    def is_past_coins(self) -> bool:
        """Return True if the close is 6 blocks deep, and no HTLC of the channel can take wallet coins any more.

        Only those on our commitment do, for their second level. A small one may stay unspent for ever.
        """
        closing, reading, sight = self._closing, self._reading, self._sight
        if closing is None or reading is None or not reading.is_known:
            return False
        if sight.depth(closing.height) < SETTLED_DEPTH:
            return False
        if reading.ending is not Ending.OURS:
            return True
        if self.htlcs is None:
            return False
        large = (vout for vout in self.htlcs.vouts if not is_small(1000 * closing.tx.outputs[vout].sats))
        takers = map(self._trace.taker, large)
        return all(taken and sight.depth(taken.height) >= SETTLED_DEPTH for taken in takers)

    def losses(self) -> dict[Outpoint, int]:
        """Return the amount of each output that was ours to claim by a deadline, and that the peer has taken."""
        lost = {}
        for duty in (
            duty for duty in self._all if duty.kind in (ClaimKind.JUSTICE, ClaimKind.SECOND_JUSTICE)
        ):
            taken = self._trace.spender(duty.source.spend.outpoint)
            # Our own claim pays the wallet at least half, and the peer's could pay it dust.
            if taken is not None and 2 * taken.returned_sats < duty.secured_sats:
                lost[duty.source.spend.outpoint] = duty.secured_sats
        htlcs, known = self.htlcs, self._knowledge
        if htlcs is not None and known is not None and htlcs.is_followed and not htlcs.is_revoked:
            owed = (vout for vout, clue in htlcs.clues.items() if not clue.is_ours and known.is_owed(clue))
            gone = (vout for vout in owed if self._trace.taker(vout) and not htlcs.is_taken_by_us(vout))
            lost |= {(htlcs.txid, vout): htlcs.tx.outputs[vout].sats for vout in gone}
        return lost

    def unplaced_sats(self) -> int:
        """Return what is unspent of a mined commitment that is ours, or may be because it pays neither side at once."""
        if self._closing is None or self._reading is None or self._reading.is_known:
            return 0
        tx, sides = self._closing.tx, (self._terms.ours, self._terms.theirs)
        to_us, to_peer = (tx.find(scripts.to_remote_of(side.keys.payment).script) for side in sides)
        if to_us is not None:
            return 0
        unspent = (
            out for vout, out in enumerate(tx.outputs) if vout != to_peer and not self._trace.taker(vout)
        )
        return sum(output.sats for output in unspent if output.sats > ANCHOR_SATS)

    def _expected(self) -> Tx | None:
        """Return the published spend to show. A commitment comes first, since it needs nobody's consent."""
        commitments = [tx for tx in self._published if commitment.is_marked(tx)]
        return next(reversed(commitments or self._published), None)

    def _paid_directly(self, tx: Tx) -> int:
        return sum(output.sats for output in tx.outputs if output.script == self._trace.watch.wallet_script)

    def _swept_sats(self) -> int:
        """Return what claims have brought to the wallet. A second level only pays it the change of its own coins."""
        swept = (duty.source.spend.outpoint for duty in self._all if not duty.kind.is_second_level)
        return sum(
            {taken.txid: taken.returned_sats for taken in map(self._trace.spender, swept) if taken}.values()
        )

    def _waiting(self) -> list[Duty]:
        return [duty for duty in self._all if self._trace.spender(duty.source.spend.outpoint) is None]

    def _anchor_duties(self) -> list[Duty]:
        tx = self._expected()
        ours = our_commitment(self._channel, tx.txid()) if tx else None
        if ours is None or not is_agreed_coin(self._trace):
            return []
        known = self._knowledge
        incoming = [
            out.htlc for out in ours.htlcs if not out.htlc.is_ours and known and known.may_be_owed(out.htlc)
        ]
        duties = anchor_duties(self._group, self._channel, ours, incoming)
        if known is None:
            return list(duties)
        sats = sum(htlc.msat // 1000 for htlc in incoming if htlc.payment_hash in known.incoming)
        return [for_forwards(replace(duty, certified_sats=sats), known.outgoing) for duty in duties]

    def _is_resolved(self) -> bool:
        if self._closing is None or self._reading is None:
            return False
        takers = [self._trace.spender(duty.source.spend.outpoint) for duty in self._all]
        if not self._reading.is_known:
            outputs = enumerate(self._closing.tx.outputs)
            takers += [self._trace.taker(vout) for vout, output in outputs if output.sats > ANCHOR_SATS]
        if self.htlcs is not None:
            if not self.htlcs.is_followed:
                return False
            takers += map(self._trace.taker, self.htlcs.doubtful(self._sight.tip - FINAL_DEPTH))
        is_final = all(taken and self._sight.depth(taken.height) >= FINAL_DEPTH for taken in takers)
        return is_final and self._sight.depth(self._closing.height) >= FINAL_DEPTH

    def _facts_without_coin(self) -> list[FactKind]:
        stage, waited = self._channel.stage, self._sight.tip - self._trace.watch.birth_height
        if self._terms.we_fund:
            # Our own funding can confirm at any time, unless its inputs are gone or w members will never sign it.
            conflict = self._sight.conflicts.get(self._channel.id)
            is_lost = conflict is not None and self._sight.depth(conflict) >= FINAL_DEPTH
            is_over = waited >= FINAL_DEPTH
        else:
            is_lost, is_over = waited >= FUNDING_WAIT_BLOCKS, waited >= FUNDING_WAIT_BLOCKS + FINAL_DEPTH
        if stage is Stage.ABANDONED:
            return [FactKind.RESOLVED] if is_over else []
        return [FactKind.ABANDONED] if is_lost and stage is Stage.FUNDING else []
