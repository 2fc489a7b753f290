"""Recognises the transactions of a channel, and finds the outputs that a member must claim or pay for."""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from msgspec import Struct
from msgspec.structs import replace

from frost.locks import lock_point
from lightning import keys
from lightning.bolt3 import commitment, scripts, shachain
from lightning.bolt3.commitment import Commitment
from lightning.bolt3.scripts import Tree
from lightning.bolt3.tx import REPLACEABLE, Input, Tx
from lightning.claims import Duty, Source, is_worth_claiming, most_fee_sats
from lightning.group import Group
from lightning.keys import Role
from lightning.log.state import Channel
from lightning.sightings import Trace
from lightning.terms import Htlc, Terms
from lightning.views import MAX_FEE_COINS, ClaimKind, Ending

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
        for duty in anchor_duties(group, channel, ours, [o.htlc for o in ours.htlcs if not o.htlc.is_ours])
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


def anchor_duties(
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
