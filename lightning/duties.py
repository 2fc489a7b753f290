"""Derives from a channel and a member's own view of the chain what the member shows, states and must claim."""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from msgspec import Struct
from msgspec.structs import replace

from frost.locks import lock_point
from lightning import keys
from lightning.bolt3 import commitment, scripts, shachain
from lightning.bolt3.commitment import ANCHOR_SATS, Commitment
from lightning.bolt3.scripts import Tree
from lightning.bolt3.tx import REPLACEABLE, Input, Outpoint, Tx
from lightning.claims import Duty, Source, is_worth_claiming, most_fee_sats
from lightning.forward_duties import for_forwards
from lightning.group import Group
from lightning.htlc_duties import HtlcOutputs, Knowledge, second_level_due
from lightning.keys import Role
from lightning.log.capacity import is_small
from lightning.log.state import Channel, Stage
from lightning.log.steps import FactKind
from lightning.sightings import Sight, Trace
from lightning.terms import Htlc, Terms
from lightning.views import MAX_FEE_COINS, ChannelView, ClaimKind, Ending

SETTLED_DEPTH = 6
"""The confirmations of a funding coin, or of its spend, before a member states it."""

FINAL_DEPTH = 100
"""The confirmations after which no reorganisation is expected any more."""

FUNDING_WAIT_BLOCKS = 2_016
"""How long the peer's funding transaction may take (BOLT 2)."""

_REMOTE_ANCHORS = 4
"""The most commitments of the peer that get a child. Two can be live, and a member can be an entry behind."""


class Reading(Struct, frozen=True):
    """What a spend of the funding coin is, and each of its outputs that we can take, now or later.

    `is_known` is False for a commitment that the member cannot place. It may then have more of ours. `point` is its
    per-commitment point, and `secret` is that point's if the peer has revoked it.
    """

    ending: Ending
    duties: tuple[Duty, ...] = ()
    is_known: bool = True
    point: bytes | None = None
    secret: bytes | None = None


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
        duties = _anchor_duties(self._group, self._channel, ours, incoming)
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


def is_agreed_coin(trace: Trace) -> bool:
    """Return True if the funding coin is in a block, has exactly the channel's script and amount, and is no coinbase.

    Our commitment could not spend any other coin, nor a coinbase before it matures (`policy-channel-funded`).
    """
    funding = trace.funding
    agreed = commitment.funding_output(trace.watch.terms)
    return funding is not None and funding.output == agreed and not funding.is_coinbase


def our_commitments(channel: Channel) -> Iterator[Commitment]:
    """Yield each of our commitments that may be mined."""
    for ours in channel.ours:
        point = lock_point(ours.secret_lock).to_bytes()
        yield commitment.build(_terms(channel), ours.balances, ours.number, point, is_ours=True)


def our_commitment(channel: Channel, txid: bytes) -> Commitment | None:
    """Return our live commitment with this txid, or None."""
    return next((ours for ours in our_commitments(channel) if ours.tx.txid() == txid), None)


def is_anchor_child(
    group: Group, channel: Channel, tx: Tx, leaving_sats: int, trace: Trace | None = None
) -> bool:
    """Return True if `tx`, which cost the wallet `leaving_sats`, is an anchor child that members may have signed.

    `trace` shows the mined commitment, which the peer may have revoked since, or this member may never have known.
    """
    script = keys.closing_script(group, channel.proposal.closing_index)
    if len(tx.inputs) > 1 + MAX_FEE_COINS or [output.script for output in tx.outputs] != [script]:
        return False
    duties = (
        duty
        for ours in our_commitments(channel)
        for duty in _anchor_duties(group, channel, ours, [o.htlc for o in ours.htlcs if not o.htlc.is_ours])
    )
    anchors = [duty.source.spend.outpoint for duty in duties if leaving_sats <= most_fee_sats(duty)]
    if anchors and trace is not None and trace.closing is not None:
        mined, tree = trace.closing.tx, scripts.remote_anchor_of(_terms(channel).ours.keys.payment)
        if (vout := mined.find(tree.script)) is not None:
            anchors.append((mined.txid(), vout))
    return any(tx.inputs[0] == Input(*anchor, REPLACEABLE) for anchor in anchors)


def is_second_level(group: Group, channel: Channel, tx: Tx, leaving_sats: int) -> bool:
    """Return True if `tx`, which cost the wallet `leaving_sats`, is a second level that members may have signed."""
    ours = our_commitment(channel, tx.inputs[0].txid)
    *seconds, change = tx.outputs
    if ours is None or not 0 < len(tx.inputs) - len(seconds) <= MAX_FEE_COINS:
        return False
    expected = {out.second.inputs[0].outpoint: out.second.outputs[0] for out in ours.htlcs}
    return (
        [expected.get(spend.outpoint) for spend in tx.inputs[: len(seconds)]] == seconds
        and change.script == keys.closing_script(group, channel.proposal.closing_index)
        and 0 < 2 * leaving_sats <= sum(second.sats for second in seconds)
    )


def read_spend(group: Group, channel: Channel, tx: Tx, height: int, point: bytes | None = None) -> Reading:
    """Recognise a spend of the funding coin in the block at `height`.

    `point` is a per-commitment point of ours that the channel may lack.
    """
    terms = _terms(channel)
    # Our output is the same in every commitment of the peer, so it is found even if the commitment is not.
    duties = tuple(_to_remote_duty(group, channel, tx, height))
    number = commitment.number_of(terms, tx)
    if number is None:
        return Reading(Ending.MUTUAL, duties)
    if ours := our_commitment(channel, tx.txid()):
        return Reading(
            Ending.OURS, tuple(_delayed_duty(group, channel, tx, ours.point, height)), point=ours.point
        )
    if point is not None and is_our_point(terms, tx, point):
        return Reading(Ending.OURS, tuple(_delayed_duty(group, channel, tx, point, height)), point=point)
    if tx.find(scripts.to_remote_of(terms.theirs.keys.payment).script) is not None:
        return Reading(Ending.OURS, duties, is_known=False)
    if (secret := shachain.secret(channel.their_secrets, number)) is not None:
        duties += tuple(_justice_duty(group, channel, tx, height, secret))
        # Without either output, it may be a commitment of ours that has the same number.
        return Reading(Ending.REVOKED, duties, bool(duties), keys.revealed_point(secret).to_bytes(), secret)
    theirs = (commitment.build(terms, t.balances, t.number, t.point, is_ours=False) for t in channel.theirs)
    point = next((built.point for built in theirs if built.tx.txid() == tx.txid()), None)
    return Reading(Ending.THEIRS, duties, point is not None, point)


def is_our_point(terms: Terms, tx: Tx, point: bytes) -> bool:
    """Return True if `tx` pays our delayed key for this per-commitment point. Raise ValueError if that is no point."""
    trees, paid = commitment.trees(terms, point, is_ours=True), [output.script for output in tx.outputs]
    # The peer can name our delayed key for any point as its payment key, so its own anchor proves nothing.
    if trees.remote_anchor.script in paid:
        paid.remove(trees.remote_anchor.script)
    return trees.to_local.script in paid or trees.local_anchor.script in paid


def _terms(channel: Channel) -> Terms:
    assert channel.terms is not None  # a channel without a funding coin has no commitment and no trace
    return channel.terms


def _source(tx: Tx, tree: Tree, path: keys.KeyPath, sequence: int, leaf: int | None) -> Iterator[Source]:
    """Yield the output of `tx` that pays `tree`, if it has one, to be spent by this leaf or else by the key."""
    if (vout := tx.find(tree.script)) is not None:
        spend, output = Input(tx.txid(), vout, sequence), tx.outputs[vout]
        if leaf is None:
            yield Source(spend, output, path.then(tree.tweak))
        else:
            yield Source(spend, output, path, tree.proof(tree.leaves[leaf]))


def _sweep(
    channel: Channel, kind: ClaimKind, source: Source, first: int, deadline: int = 0
) -> Iterator[Duty]:
    duty = Duty(channel.id, kind, source, source.output.sats, first, deadline)
    if is_worth_claiming(duty):
        yield duty


def _to_remote_duty(group: Group, channel: Channel, tx: Tx, height: int) -> Iterator[Duty]:
    tree = scripts.to_remote_of(_terms(channel).ours.keys.payment)
    for source in _source(tx, tree, keys.base_path(group, Role.PAYMENT, channel.proposal.index), 1, 0):
        yield from _sweep(channel, ClaimKind.TO_REMOTE, source, height + 1)


def _delayed_duty(group: Group, channel: Channel, tx: Tx, point: bytes, height: int) -> Iterator[Duty]:
    delay = _terms(channel).theirs.limits.delay
    tree = commitment.trees(_terms(channel), point, is_ours=True).to_local
    path = keys.state_path(group, Role.DELAYED, channel.proposal.index, point)
    for source in _source(tx, tree, path, delay, 0):
        for duty in _sweep(channel, ClaimKind.DELAYED, source, height + delay):
            yield replace(duty, point=point)


def _justice_duty(group: Group, channel: Channel, tx: Tx, height: int, secret: bytes) -> Iterator[Duty]:
    terms = _terms(channel)
    tree = commitment.trees(terms, keys.revealed_point(secret).to_bytes(), is_ours=False).to_local
    path = keys.revocation_path(group, channel.proposal.index, secret)
    for source in _source(tx, tree, path, REPLACEABLE, 1):
        yield from _sweep(channel, ClaimKind.JUSTICE, source, height + 1, height + terms.ours.limits.delay)


def _anchor_duties(
    group: Group, channel: Channel, ours: Commitment, incoming: Sequence[Htlc]
) -> Iterator[Duty]:
    """Yield the duty to pay for our commitment, and then for the peer's. `incoming` are the HTLCs that we can claim."""
    path = keys.state_path(group, Role.DELAYED, channel.proposal.index, ours.point)
    urgent_sats = sum(htlc.msat // 1000 for htlc in incoming)
    secured_sats = urgent_sats + sum(out.htlc.msat // 1000 for out in ours.htlcs if out.htlc.is_ours)
    secured_sats += sum(main.secured_sats for main in _delayed_duty(group, channel, ours.tx, ours.point, 0))
    deadline, parent = min((htlc.expiry for htlc in incoming), default=0), ours.tx.witnessed((bytes(64),))
    for source in _source(ours.tx, ours.trees.local_anchor, path, REPLACEABLE, None) if secured_sats else ():
        duty = Duty(
            channel.id, ClaimKind.ANCHOR, source, secured_sats, 0, deadline, parent, urgent_sats=urgent_sats
        )
        yield duty
        yield from _remote_anchor_duties(group, channel, duty)


def _remote_anchor_duties(group: Group, channel: Channel, local: Duty) -> Iterator[Duty]:
    """Yield the same duty for each live commitment of the peer, since any of them can keep ours out of mempools.

    Each has the stake and the deadline of ours, even without the HTLC: the peer could replace it after the expiry.
    """
    path = keys.base_path(group, Role.PAYMENT, channel.proposal.index)
    # The certified ones come first in `theirs`, so an entry that a fellow has made up displaces none of them.
    slots = {theirs.number % _REMOTE_ANCHORS: theirs for theirs in reversed(channel.theirs)}
    for slot, theirs in slots.items():
        built = commitment.build(_terms(channel), theirs.balances, theirs.number, theirs.point, is_ours=False)
        for source in _source(built.tx, built.trees.remote_anchor, path, REPLACEABLE, None):
            yield replace(local, source=source, parent=built.tx.witnessed((bytes(64),)), vout=slot)
