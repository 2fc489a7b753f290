"""Accepts a channel that a peer funds. Nothing is stored or used up until w members have approved it."""

from __future__ import annotations

from msgspec.structs import astuple

from cluster.features.channels.host.accepting import trial
from cluster.features.channels.host.hosted import Hosted
from cluster.features.channels.host.jobs import Job
from cluster.features.channels.host.opening import negotiation, proposals
from cluster.features.channels.host.opening.offers import DeclinedOffers
from cluster.features.channels.host.peers import Talk
from cluster.features.channels.host.troubles import Trouble, Violation, shown
from cluster.features.channels.host.updating import signing
from lightning.keys import basepoints, closing_script
from lightning.log.sessions import verification_nonce
from lightning.log.state import Proposal
from lightning.log.steps import Fund, Sign
from lightning.log.tags import Tag
from lightning.terms import Basepoints, Side
from lightning.values import Refusal
from lightning.wire import messages as wire
from lightning.wire.features import CHANNEL_TYPE, chain_hash

MINIMUM_DEPTH = 6
FUNDING_WAIT_MS = 600_000

_ANNOUNCE = 1
_TAPROOT_PREFIX = b"\x51\x20"


def accept_channel(
    hosted: Hosted, talk: Talk, offer: wire.OpenChannel, declined: DeclinedOffers
) -> Job[None]:
    """Take a peer's offer to its first commitments, or decline it."""
    try:
        proposal, side = _propose(hosted, talk, offer)
        if offer.trial is not None:
            yield from _answer_trial(hosted, talk, proposal)
            return
        # Even a withdrawn offer uses its book, or a stranger could repeat it until members give no more verdicts.
        yield from proposals.enter(hosted.wallet, proposal, None)
        hosted.amend(their_script=negotiation.upfront_script(offer))
        yield from _negotiate(hosted, talk, offer, side)
    except Refusal as refusal:
        if hosted.logged is None:
            declined.decline(talk, offer, refusal)
        else:
            negotiation.decline(talk, refusal)
            hosted.amend(trouble=shown(refusal))


def _propose(hosted: Hosted, talk: Talk, offer: wire.OpenChannel) -> tuple[Proposal, Side]:
    wallet = hosted.wallet
    if offer.chain != chain_hash(wallet.group.network):
        raise Violation(f"the channel is not for {wallet.group.network}", Tag.TERMS)
    if offer.flags & _ANNOUNCE:
        raise Violation(
            "the channel is public, and only private ones are supported", Tag.TERMS, negotiation.LND_ADVICE
        )
    talk.connection.check_features()
    negotiation.upfront_script(offer)
    book = proposals.free_books(wallet, hosted.note.peer, we_fund=False)[0]
    closing_index = proposals.free_closing_index(wallet)
    try:
        proposal = proposals.propose(
            hosted, book, closing_index, push_msat=offer.push_msat, feerate=offer.feerate
        )
    except Refusal as refusal:
        raise (
            refusal
            if isinstance(refusal.tag, Trouble)
            else Violation(refusal.why, refusal.tag, refusal.advice)
        ) from None
    return proposal, negotiation.side_of(hosted, proposal, offer)


def _answer_trial(hosted: Hosted, talk: Talk, proposal: Proposal) -> Job[None]:
    """Accept with keys that nobody keeps, and ignore all that follows, so that no funding is ever signed."""
    yield from trial.judge_offer(hosted.wallet, proposal)
    keys, first_point, nonce = trial.discarded_keys(hosted.wallet.context.turn.random)
    script = _TAPROOT_PREFIX + keys.payment[1:]
    talk.send(_acceptance(talk, proposal, keys, first_point, nonce, script))
    talk.halt(Refusal(Trouble.CANCELLED, "the offer was a trial"))


def _negotiate(hosted: Hosted, talk: Talk, offer: wire.OpenChannel, side: Side) -> Job[None]:
    nonces = yield from negotiation.first_nonces(hosted)
    talk.send(_real_acceptance(hosted, talk, nonces.sums))
    created = yield from negotiation.expect(hosted, wire.FundingCreated, talk, most_ms=FUNDING_WAIT_MS)
    fund = Fund(hosted.id, side, offer.first_point, created.txid, created.vout)
    offered = signing.offer_of(hosted, nonces, created.psig_with_nonce)
    take = yield from negotiation.presign_first(hosted, offered, nonces, fund)
    negotiation.check_alive(hosted, talk)
    yield from hosted.wallet.log.commit(fund, take, Sign(hosted.id))
    ours = yield from negotiation.sign_first(hosted, offer.nonce or b"")
    final = negotiation.first_talk(talk.connection, fund)
    final.send(wire.FundingSigned(final.channel_id, psig_with_nonce=ours))


def _real_acceptance(hosted: Hosted, talk: Talk, sums: bytes) -> wire.AcceptChannel:
    group = hosted.wallet.group
    proposal = hosted.channel.proposal
    keys = basepoints(group, proposal.index)
    nonce = verification_nonce(group, hosted.channel, sums)
    script = closing_script(group, proposal.closing_index)
    return _acceptance(talk, proposal, keys, hosted.book().point(0), nonce, script)


def _acceptance(
    talk: Talk, proposal: Proposal, keys: Basepoints, first_point: bytes, nonce: bytes, script: bytes
) -> wire.AcceptChannel:
    limits = proposal.limits
    funding, revocation, payment, delayed, htlc = astuple(keys)
    return wire.AcceptChannel(
        talk.channel_id,
        *(limits.dust_sats, limits.in_flight_msat, limits.reserve_sats, limits.htlc_min_msat),
        *(MINIMUM_DEPTH, limits.delay, limits.max_htlcs),
        *(funding, revocation, payment, delayed, htlc, first_point),
        upfront_script=script,
        channel_type=CHANNEL_TYPE,
        nonce=nonce,
    )
