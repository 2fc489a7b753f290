"""Accepts a channel that a peer funds. Nothing is stored or used up until w members have approved it."""

from __future__ import annotations

from msgspec.structs import astuple

from cluster.features.channels.host import negotiation, proposals, signing
from cluster.features.channels.host.hosted import Hosted
from cluster.features.channels.host.jobs import Job
from cluster.features.channels.host.offers import DeclinedOffers
from cluster.features.channels.host.peers import Talk
from cluster.features.channels.host.troubles import Trouble, Violation, shown
from lightning.keys import basepoints, closing_script
from lightning.log.sessions import verification_nonce
from lightning.log.steps import Fund, Sign
from lightning.log.tags import Tag
from lightning.terms import Side
from lightning.values import Refusal
from lightning.wire import messages as wire
from lightning.wire.features import CHANNEL_TYPE, chain_hash

MINIMUM_DEPTH = 6
FUNDING_WAIT_MS = 600_000

_ANNOUNCE = 1


def accept_channel(
    hosted: Hosted, talk: Talk, offer: wire.OpenChannel, declined: DeclinedOffers
) -> Job[None]:
    """Take a peer's offer to its first commitments, or decline it."""
    try:
        side = yield from _enter(hosted, talk, offer)
        yield from _negotiate(hosted, talk, offer, side)
    except Refusal as refusal:
        if hosted.logged is None:
            declined.decline(talk, offer, refusal)
        else:
            negotiation.decline(talk, refusal)
            hosted.amend(trouble=shown(refusal))


def _enter(hosted: Hosted, talk: Talk, offer: wire.OpenChannel) -> Job[Side]:
    wallet = hosted.wallet
    if offer.chain != chain_hash(wallet.group.network):
        raise Violation(f"the channel is not for {wallet.group.network}", Tag.TERMS)
    if offer.flags & _ANNOUNCE:
        raise Violation(
            f"the channel is public, and only private ones are supported; {negotiation.LND_ADVICE}", Tag.TERMS
        )
    talk.connection.check_features()
    their_script = negotiation.upfront_script(offer)
    book = proposals.free_books(wallet, hosted.note.peer, we_fund=False)[0]
    closing_index = wallet.members.change_index()
    try:
        proposal = proposals.propose(
            hosted, book, closing_index, push_msat=offer.push_msat, feerate=offer.feerate
        )
    except Refusal as refusal:
        raise (
            refusal if isinstance(refusal.tag, Trouble) else Violation(refusal.reason, refusal.tag)
        ) from None
    side = negotiation.side_of(hosted, proposal, offer)
    yield from proposals.enter(wallet, proposal, None)
    hosted.amend(their_script=their_script)
    return side


def _negotiate(hosted: Hosted, talk: Talk, offer: wire.OpenChannel, side: Side) -> Job[None]:
    nonces = yield from negotiation.first_nonces(hosted)
    talk.send(_acceptance(hosted, talk, nonces.sums))
    created = yield from negotiation.expect(hosted, wire.FundingCreated, talk, most_ms=FUNDING_WAIT_MS)
    fund = Fund(hosted.id, side, offer.first_point, created.txid, created.vout)
    offered = signing.offer_of(hosted, nonces, created.psig_with_nonce)
    take = yield from negotiation.presign_first(hosted, offered, nonces, fund)
    negotiation.check_alive(hosted, talk)
    yield from hosted.wallet.log.commit(fund, take, Sign(hosted.id))
    ours = yield from negotiation.sign_first(hosted, offer.nonce or b"")
    final = negotiation.first_talk(talk.connection, fund)
    final.send(wire.FundingSigned(final.channel_id, psig_with_nonce=ours))


def _acceptance(hosted: Hosted, talk: Talk, sums: bytes) -> wire.AcceptChannel:
    group, channel = hosted.wallet.group, hosted.channel
    proposal, limits = channel.proposal, channel.proposal.limits
    funding, revocation, payment, delayed, htlc = astuple(basepoints(group, proposal.index))
    return wire.AcceptChannel(
        talk.channel_id,
        *(limits.dust_sats, limits.in_flight_msat, limits.reserve_sats, limits.htlc_min_msat),
        *(MINIMUM_DEPTH, limits.delay, limits.max_htlcs),
        *(funding, revocation, payment, delayed, htlc, hosted.book().point(0)),
        upfront_script=closing_script(group, proposal.closing_index),
        channel_type=CHANNEL_TYPE,
        nonce=verification_nonce(group, channel, sums),
    )
