"""Decides whose earlier refusal of a payee still binds a request."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Iterator

from cluster.protocol.requests.precedents import BINDS_MS, EarlierRefusal, payments_in
from cluster.protocol.requests.subject import Subject
from cluster.protocol.roster.roster import Roster
from policy.budget.book import Book
from policy.judging.facts import PersonSaid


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
        at_ms = max(refusal.policy_ms - ahead_ms, refusal.said_at_ms)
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
