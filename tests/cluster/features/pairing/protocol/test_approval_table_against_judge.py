# tier: all
"""The approval table of every built-in set-up never claims more protection than the nodes' policies enforce."""

from __future__ import annotations

import math
from collections import Counter
from dataclasses import dataclass, replace
from functools import cache
from itertools import combinations, product

import pytest
from worlds.pairings import READY, party
from worlds.spends import RESCUE, STRANGER

from cluster.features.pairing.protocol.approval_table import Approvers, Row, Scope, approval_table
from cluster.features.pairing.protocol.planning import COMPANY, SET_UPS, TREASURER, RequestedWallet, make_plan
from cluster.io.settings.files import profile_of_text
from cluster.io.settings.payees import payee_lists, with_payee
from policy.judging.judge import judge
from policy.profile.cases import Case, CasePayment, CaseSpent, CaseWallet, CaseWord
from policy.profile.profile import Profile
from policy.trying.golden import facts_of
from policy.verdict import Outcome
from taproot import Network, script_to_address

NOW_MS, FEE_SATS, SMALLEST, LARGEST = 1_800_000_000_000, 400, 1_000, 1_000 * 10**8
SCRIPTS = {"own": b"", "listed": RESCUE, "stranger": STRANGER}
SHAPES = [(2, 2, 0), (3, 2, 0), (3, 2, 1), (3, 3, 0), (4, 2, 2), (5, 3, 0)]
"""The number of nodes, the threshold and the number of air-gapped signers."""


@dataclass(frozen=True)
class Wallet:
    policies: dict[str, Profile]
    threshold: int
    treasurers: int

    def signs(self, node, payee, sats, *, owner=False, treasurers=0, spent=()):
        """Return True if the real judge at `node` approves the payment."""
        case = Case(
            *("payment", 0, Outcome.APPROVE, (), (CasePayment(SCRIPTS[payee], sats, payee),), NOW_MS),
            wallet=CaseWallet(len(self.policies), self.threshold, tuple(self.policies), node),
            fee_sats=FEE_SATS,
            owner=CaseWord(matched=True) if owner else None,
            people=tuple(CaseWord(f"t{index}", (TREASURER,)) for index in range(treasurers)),
            spent=tuple(
                CaseSpent(1_000, (CasePayment(SCRIPTS[payee], amount, payee),), FEE_SATS) for amount in spent
            ),
        )
        policy = self.policies[node]
        facts = facts_of(policy, case)
        return judge(policy, facts).outcome is Outcome.APPROVE


@cache
def device(role, name):
    listen = "tcp://127.0.0.1:7711" if role == "coordinator" else ""
    return party(role, name, listen, (TREASURER,) if role == "person" else ()).part


@cache
def with_listed_payee(text):
    for name in payee_lists(text):
        text = with_payee(text, name, script_to_address(SCRIPTS["listed"], Network.REGTEST), "")
    return profile_of_text(text)


def paired(set_up, nodes, threshold, offline):
    """Return the wallet that pairing plans, with one payee in each list, and the table that its owners saw."""
    names = "abcde"[:nodes]
    wish = RequestedWallet(set_up, "savings", threshold, tuple(names[1 : 1 + offline]))
    parts = [device("node", name) for name in names]
    parts += [device("person", name) for name in ("t0", "t1") if set_up == COMPANY]
    beside = device("coordinator", "a-coordinator"), device("client", "a-client")
    plan = make_plan(wish, parts, beside, (), READY, cluster_id=b"c" * 32, wallet_id=b"w" * 32)
    texts = dict(zip(names, plan.policies, strict=True))
    table = approval_table({name: profile_of_text(text) for name, text in texts.items()}, threshold)
    policies = {name: with_listed_payee(text) for name, text in texts.items()}
    return Wallet(policies, threshold, len(parts) - nodes), table


def row_for(table, payee, sats, *, has_budget):
    """Return the first row that fits, as an owner would read the table."""
    for row in table:
        scope = row.scope
        names = {"own": {"own"}, "listed": {"friends", "suppliers"}, "stranger": set()}[payee]
        is_payee = scope.payees is None or names & scope.payees
        sent_sats = 0 if payee == "own" else sats
        is_amount = scope.max_sats is None or sent_sats <= scope.max_sats
        if is_payee and is_amount and (has_budget or not scope.budgets):
            return row
    raise AssertionError("no row fits")


def amounts_around(wallet, table):
    """Return amounts at and around every limit, including those of policy tiers that the table merged."""
    tiers = [tier for policy in wallet.policies.values() for tier in policy.tiers]
    limits = {clause.value for tier in tiers for clause in tier.clauses if clause.key == "sent_up_to"}
    limits |= {row.scope.max_sats for row in table} - {None}
    return sorted({SMALLEST, LARGEST, *(limit + step for limit in limits for step in (-1, 0, 1))})


def is_met(approvers, owners, treasurers):
    has_roles = all(role == TREASURER and count <= treasurers for role, count in approvers.roles)
    return has_roles and len(set(owners) & set(approvers.nodes)) >= approvers.owners


def overclaims(wallet, table):
    """Yield each payment that enough nodes sign without the approvals that its row names."""
    nodes = tuple(wallet.policies)
    signs = cache(wallet.signs)
    owner_sets = [owners for size in range(len(nodes) + 1) for owners in combinations(nodes, size)]
    for payee, sats, spent in product(SCRIPTS, amounts_around(wallet, table), ((), (LARGEST,) * 10)):
        if payee == "own" and spent:
            continue  # an earlier payment to the wallet itself uses no budget beyond its fee
        row = row_for(table, payee, sats, has_budget=not spent)
        for owners, treasurers in product(owner_sets, range(wallet.treasurers + 1)):
            if any(is_met(approvers, owners, treasurers) for approvers in row.alternatives):
                continue
            signers = sum(
                signs(node, payee, sats, owner=node in owners, treasurers=treasurers, spent=spent)
                for node in nodes
            )
            if signers >= wallet.threshold:
                yield payee, sats, spent, owners, treasurers


def drained_sats(wallet, payee, sats):
    """Return how much payments of `sats` take with no approval, if each goes to the least used nodes."""
    counts, total = Counter(), 0
    signs = cache(lambda node, count: wallet.signs(node, payee, sats, spent=(sats,) * count))
    while total < 200 * sats:
        willing = sorted(
            (node for node in wallet.policies if signs(node, counts[node])), key=counts.__getitem__
        )
        if len(willing) < wallet.threshold:
            return total
        counts.update(willing[: wallet.threshold])
        total += sats
    return math.inf


@pytest.mark.parametrize("set_up", SET_UPS)
def test_no_payment_is_signed_with_fewer_approvals_than_its_row_names(set_up):
    for shape in SHAPES:
        wallet, table = paired(set_up, *shape)
        assert next(overclaims(wallet, table), None) is None, shape


@pytest.mark.parametrize("set_up", SET_UPS)
def test_the_approvals_that_a_row_names_get_a_payment_signed(set_up):
    """A judge that refused every payment here would pass the other tests."""
    for shape in SHAPES:
        wallet, table = paired(set_up, *shape)
        for payee, sats in product(SCRIPTS, (SMALLEST, LARGEST)):
            for approvers in row_for(table, payee, sats, has_budget=True).alternatives:
                treasurers = dict(approvers.roles).get(TREASURER, 0)
                signers = sum(
                    wallet.signs(node, payee, sats, owner=node in approvers.nodes, treasurers=treasurers)
                    for node in wallet.policies
                )
                assert signers >= wallet.threshold, (shape, payee, sats)


@pytest.mark.parametrize("set_up", SET_UPS)
def test_payments_without_approval_stay_within_the_budget_of_their_row(set_up):
    checked = 0
    for shape in SHAPES:
        wallet, table = paired(set_up, *shape)
        for row in (row for row in table if Approvers() in row.alternatives):
            [budget] = row.scope.budgets
            payee = "stranger" if row.scope.payees is None else "listed"
            sats = row.scope.max_sats // 2
            assert drained_sats(wallet, payee, sats) <= (budget.sum_sats or budget.count * sats), shape
            checked += 1
    assert checked


def test_a_table_that_claims_too_much_is_caught():
    wallet, table = paired("solo", 3, 2, 0)
    first, *_, last = table
    lower_limit = replace(first, scope=replace(first.scope, max_sats=first.scope.max_sats - 1))
    more_owners = Row(Scope(), (replace(last.alternatives[0], owners=3),))
    for wrong in ((lower_limit, *table[1:]), (first, last), (*table[:-1], more_owners), (Row(Scope(), ()),)):
        assert next(overclaims(wallet, wrong), None) is not None
