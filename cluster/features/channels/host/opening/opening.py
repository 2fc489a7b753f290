"""Opens a channel that we fund, on a client's request. No coin moves: the client pays the funding afterwards."""

from __future__ import annotations

from msgspec.structs import astuple, replace

from cluster.features.channels.host.hosted import Hosted
from cluster.features.channels.host.jobs import Job
from cluster.features.channels.host.opening import negotiation, proposals
from cluster.features.channels.host.peers import PONG_MS, Connection, SignerNonces, Talk
from cluster.features.channels.host.records import Opening
from cluster.features.channels.host.troubles import Trouble, Violation, shown
from cluster.features.channels.host.updating import signing
from lightning.bolt3 import funding_script
from lightning.bolt3.tx import Tx
from lightning.duties import FINAL_DEPTH, FUNDING_WAIT_BLOCKS
from lightning.keys import basepoints, closing_script
from lightning.log.sessions import verification_nonce
from lightning.log.state import Proposal, Stage
from lightning.log.steps import Fund, Sign
from lightning.log.tags import Tag
from lightning.terms import Basepoints
from lightning.values import Refusal
from lightning.wire import messages as wire
from lightning.wire.features import CHANNEL_TYPE, chain_hash

OPENING_MS = 600_000
"""How long a client has to draft the funding. lnd forgets an opening after as long."""

MEMBERS_WAIT_MS, CONNECT_MS, REDIAL_MS = 20_000, 60_000, 3_000
MAX_DEPTH = 144

_TRIES = 3


def open_channel(hosted: Hosted) -> Job[None]:
    """Take a requested channel from wherever it stands to its first commitments, or store why that failed."""
    try:
        if hosted.logged is None:
            yield from connect(hosted)
            yield from _enter(hosted)
        elif hosted.channel.terms is not None or _opening(hosted).is_accepted:
            raise negotiation.interrupted("the host restarted")
        yield from _negotiate(hosted)
    except Refusal as refusal:
        hosted.amend(opening=None, trouble=shown(refusal))
    else:
        hosted.amend(opening=None)
    finally:
        hosted.accepted = hosted.fund = None


def funding_step(hosted: Hosted, accepted: wire.AcceptChannel, unsigned_tx: bytes) -> Fund:
    """Return the `fund` step for the client's transaction. Raise Refusal unless the validator accepts it."""
    proposal = hosted.channel.proposal
    try:
        tx = Tx.parse(unsigned_tx)
    except ValueError as fault:
        raise Refusal(Tag.FUNDING_OUTPUT, f"the funding transaction is malformed: {fault}") from None
    vout = tx.find(funding_script(basepoints(hosted.wallet.group, proposal.index).funding, accepted.funding))
    if vout is None:
        raise Refusal(Tag.FUNDING_OUTPUT, "the funding transaction does not pay the channel's script")
    side = negotiation.side_of(hosted, proposal, accepted)
    fund = Fund(hosted.id, side, accepted.first_point, tx.txid(), vout, unsigned_tx)
    hosted.wallet.log.try_out(fund, Sign(hosted.id))
    return fund


def is_funded_by(hosted: Hosted, unsigned_tx: bytes) -> bool:
    """Return True if the log already has this funding transaction for the channel."""
    terms = None if hosted.logged is None else hosted.logged.terms
    try:
        return terms is not None and Tx.parse(unsigned_tx).txid() == terms.txid
    except ValueError:
        return False


def overdue_funding(hosted: Hosted) -> Refusal | None:
    """Return what helps if our funding has not been mined for so long that the members free its coins."""
    channel, view = hosted.channel, hosted.note.view
    is_awaited = channel.stage is Stage.FUNDING and hosted.note.we_fund and not (view and view.funding_height)
    if not is_awaited or hosted.wallet.members.tip() < channel.proposal.birth_height + FUNDING_WAIT_BLOCKS:
        return None
    return Refusal(
        Trouble.EXPIRED,
        f"the funding was not mined within {FUNDING_WAIT_BLOCKS:,} blocks",
        f"`assent cancel {hosted.id.hex()[:12]}` on "
        f"the client that opened the channel frees its coins, and the channel ends {FINAL_DEPTH} blocks after that",
    )


def _opening(hosted: Hosted) -> Opening:
    opening = hosted.note.opening
    assert opening is not None
    return opening


def connect(hosted: Hosted) -> Job[Connection]:
    """Return a connection to a peer that has our kind of channel, while enough members answer."""
    wallet, note = hosted.wallet, hosted.note
    wait = wallet.context.wait
    if not (yield from wait(lambda: wallet.log.is_working, MEMBERS_WAIT_MS)):
        raise wallet.log.obstacle()
    yield from wait(lambda: hosted.connection or note.peer in wallet.peers.failures, CONNECT_MS)
    yield from wait(lambda: hosted.connection, REDIAL_MS)
    # An opening uses up a book, even if the peer never answers.
    yield from wait(lambda: not hosted.ping_if_quiet(), CONNECT_MS)
    yield from wait(lambda: hosted.connection, REDIAL_MS)  # the ping may have found the connection dead
    if (connection := hosted.connection) is None or hosted.is_peer_silent:
        raise unreachable(hosted)
    negotiation.check_alive(hosted, Talk(connection, hosted.id))
    if wallet.context.turn.now.wall_ms > _opening(hosted).until_ms:
        raise negotiation.interrupted("the request expired")
    connection.check_features()
    return connection


def unreachable(hosted: Hosted) -> Refusal:
    """Return why a channel's peer cannot be spoken to."""
    note, command = hosted.note, f"`assent channel address {hosted.id.hex()[:12]} HOST:PORT`"
    if hosted.is_peer_silent:
        silence = f"the peer is connected, but has not answered a ping within {PONG_MS // 1_000} s"
        return Refusal(Trouble.PEER_UNREACHABLE, f"{silence}", "check that it runs")
    reason = hosted.wallet.peers.failures.get(note.peer, "no answer")
    if not note.address:
        advice = f"ask it to, or give its address with {command}"
        return Refusal(Trouble.PEER_UNREACHABLE, f"the peer has not connected ({reason})", f"{advice}")
    why = f"cannot reach the peer at {note.address}: {reason}"
    if note.funding is not None:
        why = f"cannot reach the peer at {note.address} ({reason})" if reason.endswith("?") else why
        return Refusal(
            Trouble.PEER_UNREACHABLE, f"{why}", f"check that it runs; if it has moved, run {command}"
        )
    advice = "" if reason.endswith("?") else "; check that it runs, and its address and node id"
    return Refusal(Trouble.PEER_UNREACHABLE, f"{why}{advice}")


def _enter(hosted: Hosted) -> Job[None]:
    """Get the channel into the log. A proposal is stored first, since a request gets one verdict."""
    wallet, opening = hosted.wallet, _opening(hosted)
    if opening.proposal is not None:
        return (yield from proposals.enter(wallet, opening.proposal, opening.request))
    dealers = [book.dealer for book in proposals.free_books(wallet, hosted.note.peer)]
    for dealer in dealers:
        books = proposals.free_books(wallet, hosted.note.peer)
        book = next((book for book in books if book.dealer == dealer), books[0])
        proposal = proposals.propose(hosted, book, opening.closing_index)
        hosted.amend(opening=replace(opening, proposal=proposal))
        try:
            return (yield from proposals.enter(wallet, proposal, opening.request))
        except Refusal as refusal:
            if refusal.tag != proposals.DEALER_TAG or dealer == dealers[-1]:
                raise


def _negotiate(hosted: Hosted) -> Job[None]:
    """Agree on the channel with the peer. Until it has accepted, a new connection can start again."""
    for tries_left in reversed(range(_TRIES)):
        connection = yield from connect(hosted)
        nonces = yield from negotiation.first_nonces(hosted)
        talk = connection.talk(hosted.wallet.context.turn.random())
        try:
            accepted = yield from _offer(hosted, talk, nonces)
            fund = yield from _await_funding(hosted, talk, accepted)
            return (yield from _exchange_signatures(hosted, talk, nonces, accepted, fund))
        except Refusal as refusal:
            negotiation.decline(talk, refusal)
            if refusal.tag != Trouble.INTERRUPTED or _opening(hosted).is_accepted or not tries_left:
                raise


def _offer(hosted: Hosted, talk: Talk, nonces: SignerNonces) -> Job[wire.AcceptChannel]:
    group, channel = hosted.wallet.group, hosted.channel
    keys, nonce = basepoints(group, channel.proposal.index), verification_nonce(group, channel, nonces.sums)
    return exchange_terms(hosted, talk, channel.proposal, keys, hosted.book().point(0), nonce)


def exchange_terms(
    hosted: Hosted,
    talk: Talk,
    proposal: Proposal,
    keys: Basepoints,
    first_point: bytes,
    nonce: bytes,
    *,
    is_trial: bool = False,
) -> Job[wire.AcceptChannel]:
    """Offer the peer a channel, and return its answer. Raise Refusal if either side declines."""
    group, limits = hosted.wallet.group, proposal.limits
    funding, revocation, payment, delayed, htlc = astuple(keys)
    offer = wire.OpenChannel(
        *(chain_hash(group.network), talk.channel_id),
        *(proposal.sats, proposal.push_msat),
        *(limits.dust_sats, limits.in_flight_msat, limits.reserve_sats, limits.htlc_min_msat),
        *(proposal.feerate, limits.delay, limits.max_htlcs),
        *(funding, revocation, payment, delayed, htlc, first_point),
        upfront_script=closing_script(group, proposal.closing_index),
        channel_type=CHANNEL_TYPE,
        nonce=nonce,
        trial=b"" if is_trial else None,
    )
    talk.send(offer)
    accepted = yield from negotiation.expect(hosted, wire.AcceptChannel, talk)
    negotiation.side_of(hosted, proposal, accepted)
    if accepted.minimum_depth > MAX_DEPTH:
        reason = f"the peer demands {accepted.minimum_depth:,} confirmations, and the limit is {MAX_DEPTH}"
        raise Violation(reason, Tag.TERMS)
    return accepted


def _await_funding(hosted: Hosted, talk: Talk, accepted: wire.AcceptChannel) -> Job[Fund]:
    opening = replace(_opening(hosted), is_accepted=True)
    hosted.amend(opening=opening, their_script=negotiation.upfront_script(accepted))
    hosted.accepted = accepted
    while hosted.fund is None:
        negotiation.check_alive(hosted, talk)
        if hosted.wallet.context.turn.now.wall_ms > opening.until_ms:
            raise Refusal(Trouble.EXPIRED, "no funding transaction came within 10 minutes", "open it again")
        yield
    return hosted.fund


def _exchange_signatures(
    hosted: Hosted, talk: Talk, nonces: SignerNonces, accepted: wire.AcceptChannel, fund: Fund
) -> Job[None]:
    log = hosted.wallet.log
    yield from log.commit(fund, Sign(hosted.id))
    ours = yield from negotiation.sign_first(hosted, accepted.nonce or b"")
    final = negotiation.first_talk(talk.connection, fund)
    talk.send(wire.FundingCreated(talk.channel_id, fund.txid, fund.vout, psig_with_nonce=ours))
    try:
        signed = yield from negotiation.expect(hosted, wire.FundingSigned, final, talk)
        offered = signing.offer_of(hosted, nonces, signed.psig_with_nonce)
        yield from log.commit((yield from negotiation.presign_first(hosted, offered, nonces)))
    except Refusal as refusal:
        negotiation.decline(final, refusal)
        raise
