"""Decides which replies count for a request: the owner's, the approvers', and earlier refusals of its payees."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Iterator

from cluster.protocol.requests.precedents import BINDS_MS, EarlierRefusal, payments_in
from cluster.protocol.requests.subject import Subject
from cluster.protocol.roster.roster import PersonEntry, Roster
from cluster.signer.judge.judgement import OwnerReply, Replies
from cluster.signer.judge.suspensions import Suspensions
from policy.budget.book import Book
from policy.judging.facts import OwnerSaid, PersonSaid
from policy.judging.rescuing import is_rescue
from policy.profile.profile import Profile


def owner_said(reply: OwnerReply | None, ahead_ms: int) -> OwnerSaid | None:
    """Convert the owner's reply for the policy, changing its time from the policy clock to wall time."""
    if reply is None:
        return None
    return OwnerSaid(reply.yes, reply.at_ms - ahead_ms, reply.matched, reply.unlocked)


def approvers_said(
    replies: Replies,
    subject: Subject,
    roster: Roster,
    suspensions: Suspensions,
    profile: Profile | None,
    ahead_ms: int,
) -> Iterator[PersonSaid]:
    """Yield the approvers' replies that count, with their names and roles.

    Suspending or removing an approver voids their approvals. Their rejections stand, except of a rescue.
    """
    for reply in replies.people:
        person = roster.person(reply.identity) or roster.entry(reply.identity)
        is_suspended = suspensions.fault(reply.identity, subject.wallet.wallet_id)
        if is_suspended and (reply.yes or (profile is not None and is_rescue(profile, subject.spend))):
            continue
        if isinstance(person, PersonEntry):
            yield PersonSaid(person.name, person.roles, reply.yes, reply.at_ms - ahead_ms)


def binding(
    refusals: Iterable[EarlierRefusal],
    subject: Subject,
    roster: Roster,
    book: Book,
    now_ms: int,
    ahead_ms: int,
) -> Iterator[PersonSaid]:
    """Yield the approvers' refusals that are recent, and concern more than a fee bump.

    `now_ms` and the yielded times are those of the policy clock less `ahead_ms`, as the policy reads them.
    """
    for refusal in refusals:
        # A policy clock that lagged when the refusal arrived must not shorten it by catching up.
        at_ms = now_ms if refusal.is_running else max(refusal.policy_ms - ahead_ms, refusal.said_at_ms)
        person = roster.person(refusal.identity)
        if person is not None and now_ms < at_ms + BINDS_MS and refusal.payees - _bumped(subject, book):
            yield PersonSaid(person.name, person.roles, False, at_ms)


def _bumped(subject: Subject, book: Book) -> set[bytes]:
    """Return the payees who get no more than from a signed transaction that this one replaces.

    It must spend all coins of that one, or two such replacements could both be mined.
    """
    coins, paid = {coin.outpoint for coin in subject.spend.inputs}, Counter[bytes]()
    for payee, sats in payments_in(subject.spend):
        paid[payee] += sats
    return {
        payee
        for signed in book.conflicting(coins)
        if signed.spend_id != subject.spend_id and coins.issuperset(signed.outpoints)
        for payee, sats in signed.paid_sats.items()
        if paid[payee] <= sats
    }
