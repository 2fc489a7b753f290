"""Finds the HTLC outputs of a mined commitment, and the claims that take them and their second level."""

from __future__ import annotations

from collections.abc import Callable, Container, Iterable, Iterator, Mapping, Sequence
from functools import cached_property, lru_cache

from msgspec import Struct
from msgspec.structs import replace

from curve import schnorr_verify
from lightning import keys
from lightning.bolt3 import commitment
from lightning.bolt3.commitment import Commitment
from lightning.bolt3.scripts import Tree
from lightning.bolt3.tx import REPLACEABLE, SINGLE_ANYONECANPAY, Input, Output, Tx
from lightning.claims import DUST_SATS, Duty, Source, is_worth_claiming
from lightning.forward_duties import for_forwards
from lightning.group import Group
from lightning.keys import Role
from lightning.log.state import Channel, Forward
from lightning.sightings import Second, Trace
from lightning.terms import Htlc, Terms
from lightning.values import MAX_HTLCS
from lightning.views import ClaimKind, HtlcClue

SIZE_RATIO = 8
"""How much smaller than the largest an HTLC in one second-level transaction may be."""

LARGE_SATS = 100_000
"""An HTLC of this size can pay 300 sat/vB for its own input and output, so it may join any larger one."""

PastHtlc = tuple[bool, bytes, int]
"""Of an HTLC output on an earlier commitment of the peer: whether we offered it, its hash, and its expiry."""


class Knowledge(Struct, frozen=True):
    """What a member knows about HTLCs besides a channel's live commitments.

    `preimages` is by hash, and `accepted` has the hashes of the accepted invoices. `past` returns the HTLC outputs of
    the peer's commitment with a number. `shown` has, by the txid of a commitment, clues that fit it.
    """

    preimages: Mapping[bytes, bytes]
    accepted: Container[bytes]
    past: Callable[[int], Iterable[PastHtlc]]
    shown: Mapping[bytes, Mapping[int, HtlcClue]]
    incoming: Container[bytes] = ()
    """The hashes of the certified state's accepted invoices, and of what it has passed on from the channel."""
    outgoing: Sequence[Forward] = ()
    """The certified state's forwards with an open HTLC of ours in the channel."""

    def is_owed(self, htlc: Htlc | HtlcClue) -> bool:
        """Return True if the peer's HTLC is ours to claim, now or once its preimage is known."""
        return htlc.payment_hash in self.accepted or htlc.payment_hash in self.preimages

    def may_be_owed(self, htlc: Htlc | HtlcClue) -> bool:
        """Return True also for a forwarded HTLC, which is ours to claim only if the forward succeeds."""
        return self.is_owed(htlc) or htlc.payment_hash in self.incoming


class HtlcOutputs:
    """The HTLCs of the mined commitment with this per-commitment point. `secret` is set if it is revoked."""

    def __init__(
        self,
        group: Group,
        channel: Channel,
        trace: Trace,
        knowledge: Knowledge,
        point: bytes,
        is_ours: bool,
        secret: bytes | None,
    ) -> None:
        assert trace.closing is not None  # its point was read from it
        self._group, self._channel, self._knowledge = group, channel, knowledge
        self.point, self.is_ours, self.secret = point, is_ours, secret
        self.trace, self.tx, self.height = trace, trace.closing.tx, trace.closing.height
        self.txid, self._terms = self.tx.txid(), trace.watch.terms
        trees = commitment.trees(self._terms, point, is_ours=is_ours)
        fixed = (trees.to_local, trees.to_remote, trees.local_anchor, trees.remote_anchor)
        scripts, self._second_level = {tree.script for tree in fixed}, trees.second_level
        self.vouts = [vout for vout, output in enumerate(self.tx.outputs) if output.script not in scripts]

    @property
    def is_revoked(self) -> bool:
        """True if the peer has revealed the commitment's secret."""
        return self.secret is not None

    @property
    def second_script(self) -> bytes:
        """The script that the scan must look for as well, or empty bytes."""
        return self._second_level.script if self.vouts else b""

    @property
    def is_followed(self) -> bool:
        """True if the trace shows every second-level output."""
        return self.second_script in (b"", self.trace.second_script)

    @cached_property
    def clues(self) -> dict[int, HtlcClue]:
        """The HTLC outputs that the member can place, by index."""
        own = {clue.vout: clue for clue in self._own_clues()} if self.vouts else {}
        return {**self._knowledge.shown.get(self.txid, {}), **own}

    def fits(self, clue: HtlcClue) -> bool:
        """Return True if a clue gives the script of its output and, on our commitment, the peer's signature."""
        if clue.vout not in self.vouts or self._tree(clue).script != self.tx.outputs[clue.vout].script:
            return False
        if not self.is_ours:
            return True
        output, leaf = self.tx.outputs[clue.vout], self._tree(clue).leaves[0]
        outputs, locktime = (Output(output.sats, self.second_script),), clue.expiry if clue.is_ours else 0
        second = Tx((Input(self.txid, clue.vout, 1),), outputs, locktime, (output,))
        key = commitment.htlc_keys(self._terms, self.point, is_ours=True).other.xonly()
        digest = second.digest(0, leaf, SINGLE_ANYONECANPAY)
        return clue.signature is not None and schnorr_verify(key, digest, clue.signature)

    def signed_with(self, duty: Duty, signatures: Iterable[bytes | None]) -> Duty:
        """Return a second level with those of the peer's signatures, one for each HTLC, that are valid.

        Rival entries can give members different ones, and all signers must build the same witness.
        """
        sources = list(duty.sources)
        for index, (clue, signature) in enumerate(zip(duty.clues, signatures, strict=False)):
            if signature != clue.signature and self.fits(replace(clue, signature=signature)):
                sources[index] = replace(sources[index], peer_signature=signature)
        return replace(duty, source=sources[0], more=tuple(sources[1:]))

    def duties(self) -> list[Duty]:
        """Return a duty for each output that is worth taking, now or later, whether or not it is spent."""
        duties = [duty for _, clue in sorted(self.clues.items()) if (duty := self._first_level(clue))]
        if self.is_followed and (self.is_ours or self.secret is not None):
            duties += map(self._sweep, self.trace.seconds)
        return [duty for duty in duties if is_worth_claiming(duty)]

    def doubtful(self, height: int) -> Iterator[int]:
        """Yield the outputs without a duty that may still get one, or decide a payment, as block `height` is final."""
        for vout in self.vouts:
            clue = self.clues.get(vout)
            is_awaited = clue is None or (
                not clue.is_ours and self._knowledge.may_be_owed(clue) and clue.expiry >= height
            )
            # Every kind of claim can pay its fee from this amount.
            is_claimable = is_awaited and self.tx.outputs[vout].sats >= 2 * DUST_SATS
            if is_claimable or (clue is not None and clue.is_ours and clue.expiry >= height):
                yield vout

    def is_taken_by_us(self, vout: int) -> bool:
        """Return True if the mined spend of an HTLC output is ours. Only a commitment's owner has a second level."""
        return (self.trace.second(vout) is not None) == self.is_ours

    def _own_clues(self) -> Iterator[HtlcClue]:
        for built, signatures in self._live():
            if built.tx.txid() == self.txid:
                for index, out in enumerate(built.htlcs):
                    htlc, signature = out.htlc, signatures[index] if self.is_ours else None
                    yield HtlcClue(out.vout, htlc.is_ours, htlc.payment_hash, htlc.expiry, signature)
                return
        number = commitment.number_of(self._terms, self.tx)
        for past in self._knowledge.past(number) if self.secret is not None and number is not None else ():
            script = self._tree(HtlcClue(0, *past)).script
            yield from (HtlcClue(n, *past) for n in self.vouts if self.tx.outputs[n].script == script)

    def _live(self) -> Iterator[tuple[Commitment, Sequence[bytes]]]:
        terms, point = self._terms, self.point
        for ours in self._channel.ours if self.is_ours else ():
            yield (
                commitment.build(terms, ours.balances, ours.number, point, is_ours=True),
                ours.htlc_signatures,
            )
        for theirs in () if self.is_ours else self._channel.theirs:
            yield commitment.build(terms, theirs.balances, theirs.number, point, is_ours=False), ()

    def _tree(self, clue: HtlcClue) -> Tree:
        is_offered = clue.is_ours == self.is_ours
        return _tree(self._terms, self.point, self.is_ours, clue.payment_hash, clue.expiry, is_offered)

    @cached_property
    def _path(self) -> keys.KeyPath:
        """The path of our key in the HTLC outputs: the revocation key if we have it, and else the HTLC key."""
        index = self._channel.proposal.index
        if self.secret is not None:
            return keys.revocation_path(self._group, index, self.secret)
        return keys.state_path(self._group, Role.HTLC, index, self.point)

    def _first_level(self, clue: HtlcClue) -> Duty | None:
        tree, output, vout = self._tree(clue), self.tx.outputs[clue.vout], clue.vout
        channel_id, first = self._channel.id, self.height + 1
        if self.secret is not None:
            # There is no deadline: the peer can only move the output to the second level, which we can take too.
            source = Source(Input(self.txid, vout, REPLACEABLE), output, self._path.then(tree.tweak))
            return Duty(
                channel_id, ClaimKind.HTLC_JUSTICE, source, output.sats, first, vout=vout, clues=(clue,)
            )
        preimage = None if clue.is_ours else self._knowledge.preimages.get(clue.payment_hash)
        if not clue.is_ours and preimage is None:
            return None
        proof = tree.proof(tree.leaves[0 if self.is_ours else 1])
        source = Source(Input(self.txid, vout, 1), output, self._path, proof, preimage)
        kind, clues = _KINDS[self.is_ours, clue.is_ours], (replace(clue, preimage=preimage),)
        duty = Duty(channel_id, kind, source, output.sats, first, vout=vout, clues=clues)
        if self.is_ours:
            source = replace(
                source, peer_signature=clue.signature, second=Output(output.sats, self.second_script)
            )
            duty = replace(duty, source=source, point=self.point, vout=None)
        if clue.is_ours:
            duty = replace(duty, first_height=max(first, clue.expiry + 1), locktime=clue.expiry)
            terms, sent = (clue.payment_hash, clue.expiry, output.sats), self._knowledge.outgoing
            return for_forwards(
                duty, (it for it in sent if (it.payment_hash, it.expiry, it.msat // 1000) == terms)
            )
        return replace(duty, deadline=clue.expiry)

    def _sweep(self, second: Second) -> Duty:
        tree, output = self._second_level, Output(second.sats, self._second_level.script)
        if self.is_ours:
            delay, kind = self._terms.theirs.limits.delay, ClaimKind.SECOND_DELAYED
            path = keys.state_path(self._group, Role.DELAYED, self._channel.proposal.index, self.point)
            source = Source(Input(*second.outpoint, delay), output, path, tree.proof(tree.leaves[0]))
            first, deadline, point = second.height + delay, 0, self.point
        else:
            delay, kind = self._terms.ours.limits.delay, ClaimKind.SECOND_JUSTICE
            source = Source(Input(*second.outpoint, REPLACEABLE), output, self._path.then(tree.tweak))
            first, deadline, point = second.height + 1, second.height + delay, None
        return Duty(
            self._channel.id, kind, source, second.sats, first, deadline, point=point, vout=second.vout
        )


_KINDS = {
    (True, True): ClaimKind.HTLC_TIMEOUT,
    (True, False): ClaimKind.HTLC_SUCCESS,
    (False, True): ClaimKind.REMOTE_TIMEOUT,
    (False, False): ClaimKind.REMOTE_SUCCESS,
}
"""By whether the commitment is ours, and whether the HTLC is."""


def forward_rank(duty: Duty, tip: int) -> tuple[int, int, int] | None:
    """Return a key that sorts the claims of forwards and ends with their deadline, or None if no forward has time left.

    Large ones go oldest first, so that no later forward delays them. The others follow by size: one that cannot
    pay its fee must not keep the only coin, or its channel's only timeout, from one that can.
    """
    if not (waiting := [it for it in duty.forwards if it.incoming.expiry > tip]):
        return None
    sats = min(sum(it.msat // 1000 for it in waiting), duty.secured_sats, LARGE_SATS)
    return -sats, min(it.height for it in waiting), min(it.incoming.expiry for it in waiting)


def second_level_due(duties: Sequence[Duty], tip: int) -> list[Duty]:
    """Return the next HTLC-success and the next HTLC-timeout transaction, each for as many HTLCs as fit.

    One wallet coin pays for one transaction in a block, which would be too slow for many HTLCs. Every member must
    choose the same ones, so the choice depends on no fee rate.
    """
    successes = [duty for duty in duties if duty.kind is ClaimKind.HTLC_SUCCESS]
    # The peer can spend an expired HTLC, and by that keep the others of its transaction from confirming.
    successes = [duty for duty in successes if duty.deadline > tip] or successes
    timeouts = [duty for duty in duties if duty.kind is ClaimKind.HTLC_TIMEOUT]
    # A payee could spend the HTLC of a payment, and by that keep a forward in its transaction from confirming.
    timeouts = [duty for duty in timeouts if forward_rank(duty, tip)] or timeouts
    # The peer's signatures fix the lock time. The largest goes first, since a small one may never pay its fee.
    timeouts.sort(key=lambda duty: (forward_rank(duty, tip) or (), -duty.secured_sats, duty.locktime))
    timeouts = [duty for duty in timeouts if duty.locktime == timeouts[0].locktime]
    return [_joined(alike) for alike in (successes, timeouts) if alike]


def transactions_before(sats: int) -> int:
    """Return how many transactions for larger HTLCs can go before this one's, unless it is dust."""
    return (sats < LARGE_SATS) + (sats * SIZE_RATIO < LARGE_SATS)


def _joined(duties: Sequence[Duty]) -> Duty:
    # Many small HTLCs would use up the fee that a large one can afford. They follow in the next transaction.
    # Without the cap, a payer could choose sizes that take more transactions than blocks are left.
    largest_sats = min(max(duty.secured_sats for duty in duties), SIZE_RATIO * LARGE_SATS)
    chosen = [duty for duty in duties if duty.secured_sats * SIZE_RATIO >= largest_sats][:MAX_HTLCS]
    return replace(
        chosen[0],
        more=tuple(duty.source for duty in chosen[1:]),
        clues=tuple(duty.clues[0] for duty in chosen),
        secured_sats=sum(duty.secured_sats for duty in chosen),
        deadline=min((duty.deadline for duty in chosen if duty.deadline), default=0),
        forwards=tuple(dict.fromkeys(it for duty in chosen for it in duty.forwards)),
    )


@lru_cache(maxsize=256)
def _tree(
    terms: Terms, point: bytes, is_ours: bool, payment_hash: bytes, expiry: int, is_offered: bool
) -> Tree:
    return commitment.htlc_keys(terms, point, is_ours=is_ours).tree(
        payment_hash, expiry, is_offered=is_offered
    )
