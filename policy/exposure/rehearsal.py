"""Simulates a theft by evaluating a plan of payments under each node's policy, tracking the budgets as they fill."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from dataclasses import dataclass, replace

from msgspec import structs

from policy.budget.book import Book
from policy.exposure.answers import Member, aged, facts_for, waited
from policy.exposure.bands import Quorum, satisfied
from policy.exposure.circumstances import Circumstance
from policy.exposure.places import Place, clauses_of, layers
from policy.judging.facts import Facts, WalletFacts
from policy.judging.judge import judge
from policy.profile.profile import Profile
from policy.profile.windows import Rolling, Velocity
from policy.verdict import Outcome
from taproot import OutPoint

MAX_PAYMENTS = 400
MAX_STEPS = 1_000
"""The most payments (`MAX_PAYMENTS`) and time steps in a simulated theft. A larger plan is not verified."""


@dataclass(frozen=True, slots=True)
class _Payment:
    """One payment in a simulated theft. `number` gives it a unique coin and spend id."""

    number: int
    place: Place
    now: Circumstance
    signers: Quorum
    sats: int


class Rehearsal:
    """A simulated theft: the thief controls the `stolen` nodes, and the honest ones start with unused budgets."""

    def __init__(self, members: Mapping[str, Member], wallet: WalletFacts, stolen: Quorum) -> None:
        self._members, self._wallet, self._stolen = members, wallet, stolen
        self._digests = {role: member.digest for role, member in members.items()}
        self._books = {role: Book() for role in members}
        self._planned: list[_Payment] = []

    def plan(self, place: Place, now: Circumstance, signers: Quorum, amounts: tuple[int, ...]) -> None:
        """Add payments of the given `amounts` to the simulated theft, all to `place` and co-signed by `signers`."""
        for sats in amounts[: MAX_PAYMENTS + 1]:
            self._planned.append(_Payment(len(self._planned) + 1, place, now, signers, sats))

    def reaches(self, sats: int, length_ms: int) -> bool:
        """Simulate the theft, retrying refused payments. Return True if it takes exactly `sats` within `length_ms`."""
        if len(self._planned) > MAX_PAYMENTS or sum(payment.sats for payment in self._planned) != sats:
            return False
        if any(payment.place.by_channel for payment in self._planned):
            return False  # the samples assume quorums of t, and payments need w
        # Try each planned time for all payments, since some need a particular hour and the others do not care.
        moments = dict.fromkeys(payment.now.now_ms for payment in self._planned)
        return any(self._from(moment, length_ms) for moment in moments)

    def _from(self, moment_ms: int, length_ms: int) -> bool:
        """Return True if every payment gets signed when the theft starts at `moment_ms`."""
        self._books = {role: Book() for role in self._members}
        step_ms = self._step_ms(length_ms)
        waiting = [replace(payment, now=replace(payment.now, now_ms=moment_ms)) for payment in self._planned]
        for number in range(min(MAX_STEPS, -(-length_ms // step_ms))):
            waiting = [payment for payment in waiting if not self._signed(payment, number * step_ms)]
            if not waiting:
                return True
        return False

    def _step_ms(self, length_ms: int) -> int:
        """Return how long the simulated thief waits between retries: the shortest rolling limit window of any node."""
        windows = [
            rule.window
            for member in self._members.values()
            for layer in layers(member.profile)
            for rule in (*(layer.velocity or ()), *_of_clauses(layer))
        ]
        return min([length_ms, *(window.length_ms for window in windows if isinstance(window, Rolling))])

    def _signed(self, payment: _Payment, later_ms: int) -> bool:
        booked = {}
        quorum = payment.signers | self._stolen
        for role in payment.signers:
            for facts in self._facts(role, payment, later_ms):
                judgement = judge(self._members[role].profile, facts)
                if judgement.outcome is Outcome.APPROVE and judgement.booking is not None:
                    break
            else:
                return False
            if not satisfied(judgement.conditions, quorum, self._digests, self._stolen):
                return False
            booked[role] = self._books[role].with_booking(judgement.booking)
        self._books |= booked
        return True

    def _facts(self, role: str, payment: _Payment, later_ms: int) -> tuple[Facts, ...]:
        """Return the policy inputs to try for `payment` at node `role`: at once, and after each delay in its policy."""
        member, now = self._members[role], replace(payment.now, now_ms=payment.now.now_ms + later_ms)
        plain = facts_for(member, payment.place, payment.sats, now, self._wallet, self._books[role])
        coin = plain.spend.inputs[0]
        # Use the coin that a rule names, if any. Otherwise give each payment its own coin.
        outpoint = OutPoint(payment.number.to_bytes(32, "big"), 0)
        named = payment.now.coin != Circumstance(0).coin
        coin = coin if named else structs.replace(coin, outpoint=outpoint)
        number = payment.number.to_bytes(32, "little")
        intent = None if plain.intent is None else replace(plain.intent, id=number, outpoint=coin.outpoint)
        # A thief may control any number of clients, so use a new one unless a rule names the requester.
        client = f"client-{payment.number}" if payment.now.client == "client" else payment.now.client
        plain = aged(structs.replace(plain, initiator=client))
        facts = structs.replace(
            plain, spend=structs.replace(plain.spend, inputs=(coin,)), spend_id=number, intent=intent
        )
        return (facts, *waited(member.profile, facts))


def _of_clauses(profile: Profile) -> Iterator[Velocity]:
    for clause in clauses_of(profile, below=False):
        if isinstance(clause.value, Velocity):
            yield clause.value
