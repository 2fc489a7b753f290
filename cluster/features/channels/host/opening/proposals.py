"""Chooses the terms of a new channel, and gets it into the log with the members' verdicts."""

from __future__ import annotations

from itertools import count

from cluster.features.channels.host.hosted import Hosted, WalletParts
from cluster.features.channels.host.jobs import Job
from cluster.features.channels.host.records import Note
from cluster.features.channels.host.troubles import Trouble
from cluster.features.channels.protocol.clients.books import Taker
from cluster.features.channels.protocol.mainnet import dealer_fault
from cluster.features.channels.protocol.members.orders import AskVerdict, Judged
from cluster.features.channels.protocol.reports import Wishes
from cluster.protocol.messages.types import SignedMessage
from lightning.book import MAX_BITS, BookHeader
from lightning.log.certificates import check_verdict
from lightning.log.opening import MAX_DUST_SATS, MIN_DUST_SATS, check_proposal
from lightning.log.returning import first_last_height
from lightning.log.state import MAX_INDEXES, Proposal
from lightning.log.steps import Open
from lightning.log.updates import MIN_FEERATE
from lightning.terms import Limits
from lightning.values import MAX_HTLCS, Refusal
from taproot import OWN_INDEXES

DEALER_TAG = "policy-channel-dealer"

LEAST_FEERATE = 2_500
"""We never send `update_fee`, so a commitment starts at a rate that a busy mempool still takes, if policy allows."""

_ENTRIES_TO_ENTER = 1_000


def most_bits(wallet: WalletParts) -> int | None:
    """Return the size of the largest book that w members accept, or None if too few have reported."""
    caps, w = sorted(report.book_bits for report in wallet.members.reports().values()), wallet.group.w
    if len(caps) < w:
        return None
    return caps[-w]


def free_books(wallet: WalletParts, peer: bytes, *, we_fund: bool = True) -> list[BookHeader]:
    """Return a free book of each dealer that may deal for this host, the best first, or raise Refusal."""
    cap, taker = most_bits(wallet) or MAX_BITS, Taker(peer, we_fund)
    proposed = {proposal.book.id for proposal in wallet.reserved()}
    reserved = {key: each.peer for key, each in wallet.reserved_books.open.items()}
    by_dealer: dict[bytes, BookHeader] = {}
    for header in sorted(taker.in_order(wallet.unused_books(), reserved), key=lambda book: book.bits > cap):
        if header.id not in proposed and (we_fund or taker.may_take(header, reserved)):
            by_dealer.setdefault(header.dealer, header)
    if not by_dealer and not we_fund and wallet.unused_books():
        raise Refusal(
            Trouble.NO_BOOK, "the host's books are kept for other channels", "run `assent channel accept`"
        )
    if not by_dealer:
        raise Refusal(Trouble.NO_BOOK, "the host has no unused book", "make one with `assent channel deal`")
    faults = {key: dealer_fault(wallet.context.roster, wallet.context.identity, key) for key in by_dealer}
    if all(faults.values()):
        raise Refusal(Trouble.MAINNET, next(iter(faults.values())))
    return [header for key, header in by_dealer.items() if not faults[key]]


def wishes_of(wallet: WalletParts) -> Wishes:
    """Return the terms that enough members accept. Raise Refusal if too few can judge a channel now."""
    members, group = wallet.members, wallet.group
    wishes = members.wishes()
    if wishes is None:
        raise Refusal(
            Trouble.NO_POLICY, f"fewer than {group.w} members have a policy with a `channels:` section"
        )
    if not members.tip():
        raise Refusal(Trouble.MEMBERS_ASLEEP, "too few members see the chain", "check their chain backends")
    return wishes


def free_closing_index(wallet: WalletParts) -> int:
    """Return an own change index at which no other channel closes: the next unused one, while there is any."""
    proposals = (*(channel.proposal for channel in wallet.records.state.channels), *wallet.reserved())
    taken = {proposal.closing_index for proposal in proposals}
    indexes = (index % OWN_INDEXES for index in count(wallet.members.change_index()))
    return next(index for index in indexes if index not in taken)


def propose(
    hosted: Hosted, book: BookHeader, closing_index: int, *, push_msat: int = 0, feerate: int | None = None
) -> Proposal:
    """Return a proposal that the validator accepts. `feerate` is the peer's, if it funds."""
    wallet = hosted.wallet
    proposal = draft(wallet, hosted.note, book, closing_index, push_msat=push_msat, feerate=feerate)
    check_proposal(wallet.group, wallet.records.state, proposal)
    return proposal


def draft(
    wallet: WalletParts,
    note: Note,
    book: BookHeader,
    closing_index: int,
    *,
    push_msat: int = 0,
    feerate: int | None = None,
) -> Proposal:
    """Return the proposal for a channel, without validating it."""
    state, wishes = wallet.records.state, wishes_of(wallet)
    taken = {*state.used_indexes, *(proposal.index for proposal in wallet.reserved())}
    index = next(index for index in count() if index not in taken)
    if index >= MAX_INDEXES:
        raise Refusal(Trouble.TOO_MANY, f"the wallet has had {MAX_INDEXES:,} channels", "set up a new one")
    if feerate is None:
        wanted = max(wallet.members.feerate(), LEAST_FEERATE)
        feerate = max(min(wanted, wishes.bounds.max_feerate), MIN_FEERATE)
    limits = Limits(
        dust_sats=MIN_DUST_SATS,
        in_flight_msat=note.sats * 1000,
        reserve_sats=max(note.sats // 100, MAX_DUST_SATS),  # BOLT 2: not below the peer's dust limit
        htlc_min_msat=1,
        delay=wishes.min_peer_delay,
        max_htlcs=MAX_HTLCS,
    )
    after_returns = (first_last_height(wallet.group, state, member) for member in range(wallet.group.n))
    return Proposal(
        channel=note.channel,
        peer=note.peer,
        we_fund=note.we_fund,
        sats=note.sats,
        push_msat=push_msat,
        feerate=feerate,
        limits=limits,
        bounds=wishes.bounds,
        book=book,
        index=index,
        closing_index=closing_index,
        birth_height=wallet.members.tip(),
        last_height=max(state.height + _ENTRIES_TO_ENTER, *after_returns),
    )


def enter(wallet: WalletParts, proposal: Proposal, request: SignedMessage | None) -> Job[None]:
    """Collect w verdicts and certify the `open` step. Only that uses up the book and the key index."""

    def is_valid(member: int, judged: Judged) -> bool:
        try:
            check_verdict(wallet.group, proposal, judged.verdict)
        except Refusal:
            return False
        return judged.verdict.member == member

    wallet.book(proposal.book.id)
    wallet.proposals[proposal.channel] = proposal
    try:
        order = AskVerdict(proposal, request)
        answers = yield from wallet.rounds.ask(order, Judged, need=wallet.group.w, is_valid=is_valid)
        if len(answers.good) < wallet.group.w:
            raise wallet.rounds.failure(answers, wallet.group.w)
        verdicts = tuple(reply.verdict for _, reply in sorted(answers.good.items()))
        yield from wallet.log.commit(Open(proposal, verdicts, wallet.name_signers(proposal.book.id, 0)))
    finally:
        del wallet.proposals[proposal.channel]
