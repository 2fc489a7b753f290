# tier: ci
"""What `who-can` says of a stolen token, beside what a greedy thief gets from the real judge with real fees."""

from __future__ import annotations

from collections.abc import Mapping
from itertools import combinations, count

import pytest
from msgspec.structs import replace
from profiles.harness import NOW_MS, profile
from profiles.shipped import ENTERPRISE, PERSONAL, file_of, shipped

from policy.budget.book import Book
from policy.budget.clock import ClockReading
from policy.exposure.answers import made_spend
from policy.exposure.bands import satisfied
from policy.exposure.circumstances import Circumstance
from policy.exposure.places import Place, places_of
from policy.exposure.tokens import Requester, TokenLoss, survey_token
from policy.judging.facts import Facts, WalletFacts
from policy.judging.judge import judge
from policy.profile.profile import Profile
from policy.verdict import Outcome
from taproot import OutPoint

BTC = 100_000_000
FEE_SATS = 200
OPEN = """\
schema: 1
name: open
network: regtest
limits: {amount: {sent: unlimited}, velocity: VELOCITY}
tiers:
  - {name: first, when: {pays_only: anyone WHEN}, then: approve}
"""


class Thief:
    """Requests payments as one client, with no intent and no approval, from the quorum that has signed least."""

    def __init__(self, profiles: Mapping[str, Profile], client: str = "client") -> None:
        self.profiles, self.client, self.numbers = profiles, client, count(1)
        roles, network = tuple(profiles), next(iter(profiles.values())).network
        self.wallet = WalletFacts(True, "wallet", network, len(roles), len(roles) // 2 + 1, 20, roles)
        self.books, self.signed = dict.fromkeys(roles, Book()), dict.fromkeys(roles, 0)
        self.places = {place.name: place for place in places_of(profiles.values())[0]}

    def takes(self, payee: str, sats: int, fee_sats: int = FEE_SATS) -> int:
        """Repeat a payment until no quorum signs it, and return how often it was signed."""
        return next(times for times in range(1_000) if not self._pay(self.places[payee], sats, fee_sats))

    def _pay(self, place: Place, sats: int, fee_sats: int) -> bool:
        coin = OutPoint(next(self.numbers).to_bytes(32, "big"), 0)
        verdicts = {
            role: judge(own, self._facts(role, place, sats, fee_sats, coin))
            for role, own in self.profiles.items()
        }
        willing = sorted(
            (r for r, v in verdicts.items() if v.outcome is Outcome.APPROVE), key=self.signed.get
        )
        digests = {role: own.digest for role, own in self.profiles.items()}
        for quorum in map(frozenset, combinations(willing, self.wallet.t)):
            if all(satisfied(verdicts[role].conditions, quorum, digests) for role in quorum):
                for role in quorum:
                    self.books[role] = self.books[role].with_booking(verdicts[role].booking)
                    self.signed[role] += 1
                return True
        return False

    def _facts(self, role: str, place: Place, sats: int, fee_sats: int, coin: OutPoint) -> Facts:
        own = self.profiles[role]
        spend = made_spend(place, sats, Circumstance(NOW_MS, coin=coin), own)
        inputs = (replace(spend.inputs[0], amount_sats=sats + fee_sats),)
        return Facts(
            replace(spend, inputs=inputs, fee_sats=fee_sats),
            coin.txid,
            replace(self.wallet, me=role),
            initiator=self.client,
            clock=ClockReading(NOW_MS, in_doubt=False),
            book=self.books[role],
            listed_since_ms=dict.fromkeys(own.listed_scripts, 1),
        )


def ready(*names: str) -> dict[str, Profile]:
    return {
        name if names.count(name) == 1 else f"{name}{n}": shipped(file_of(name))
        for n, name in enumerate(names)
    }


def written(velocity: str = "unlimited", when: str = "", more: str = "") -> dict[str, Profile]:
    return dict.fromkeys("abc", profile(OPEN.replace("VELOCITY", velocity).replace(" WHEN", when) + more))


def survey(profiles: Mapping[str, Profile], requester: Requester | None = None):
    return survey_token(profiles, threshold=len(profiles) // 2 + 1, now_ms=NOW_MS, requester=requester)


def in_a_day(profiles: Mapping[str, Profile], requester: Requester | None = None) -> TokenLoss:
    return next(loss for loss in survey(profiles, requester).losses if str(loss.window) == "24h")


@pytest.mark.parametrize(
    ("names", "most"),
    [
        (("solo", "solo", "drawer"), 500_000),
        (("couple", "couple", "couple-spare"), 500_000),
        (("solo",) * 3, 750_000),
    ],
)
def test_pocket_money_is_all_that_strangers_get(names, most):
    profiles = ready(*names)
    loss, thief = in_a_day(profiles), Thief(profiles)
    assert (loss.to_strangers_sats, loss.to_anyone_sats, survey(profiles).unchecked) == (most, most, ())
    assert thief.takes("a stranger", 50_000 - FEE_SATS) * 50_000 == most
    assert not thief.takes("a stranger", 1_000)


def test_listed_payees_get_what_two_nodes_sign_unasked():
    profiles = ready(*PERSONAL)
    loss, thief = in_a_day(profiles), Thief(profiles)
    assert loss.to_strangers_sats == thief.takes("a stranger", 10_000) == 0
    assert loss.to_anyone_sats == thief.takes("friends", BTC // 100) * BTC // 100 == BTC // 10
    assert not thief.takes("friends", 10_000)


def test_a_company_pays_no_stranger_but_can_lose_fees():
    profiles = ready("company", "company", "company", "company", "drawer")
    loss, thief = in_a_day(profiles), Thief(profiles)
    assert loss.to_anyone_sats == thief.takes("a stranger", 10_000) == 0
    burnt = thief.takes("the wallet itself", BTC, 20_000) * 20_000
    assert 0.98 * loss.fees_sats < burnt <= loss.fees_sats


@pytest.mark.parametrize("names", [ENTERPRISE, ("intents",) * 3])
def test_a_token_gets_nothing_where_intents_are_required(names):
    profiles = ready(*names)
    thief = Thief(profiles)
    assert not any(thief.takes(name, 1_000_000) for name in thief.places)
    assert {(loss.to_anyone_sats, loss.fees_sats) for loss in survey(profiles).losses} == {(0, 0)}


def test_a_token_cannot_sign_an_intent_as_its_client():
    assert in_a_day(written(more="intents: required\n")).to_anyone_sats == 0


def test_a_token_pays_no_invoices():
    assert in_a_day(ready(*["invoices"] * 3)).to_anyone_sats == 0


def test_a_limit_for_each_client_binds_a_token():
    profiles = written("[{window: 24h, sum: 1_000_000sat, per: initiator}]")
    assert in_a_day(profiles).to_strangers_sats == 750_000
    assert Thief(profiles).takes("a stranger", 50_000 - FEE_SATS) * 50_000 == 750_000


def test_a_token_has_the_rights_of_its_own_client():
    profiles = written(when=", asked_by: [laptop]")
    assert in_a_day(profiles).to_strangers_sats is None
    assert in_a_day(profiles, Requester("laptop")).to_strangers_sats is None
    assert in_a_day(profiles, Requester("server")).to_strangers_sats == 0
    assert not Thief(profiles, "server").takes("a stranger", 10_000)


def test_fees_are_unlimited_unless_a_window_limits_them():
    assert in_a_day(written(when=", sent_up_to: 1_000sat")).fees_sats is None
    assert in_a_day(written("[{window: 24h, count: 4}]")).fees_sats == 3 * 100_000


def test_conditions_that_the_analysis_cannot_vary_are_named():
    assert survey(written(when=", confirmations: 3, fee_above: 1_000sat")).unchecked == (
        "confirmations",
        "fee_above",
    )
    assert not survey(written(more="deny: [{name: dear, when: {fee_above: 1_000sat}}]\n")).unchecked
