"""Runs the test cases in a profile's `tests:` section through the policy engine.

No wallet is needed. Coins and addresses are synthetic, and sizes are those of a Taproot wallet.
"""

from __future__ import annotations

from dataclasses import dataclass, replace

from curve import tagged_hash
from policy.budget.book import Book
from policy.budget.bookings import Booking
from policy.budget.clock import ClockReading
from policy.budget.tally import Paid, Tally
from policy.judging.facts import (
    AgeFacts,
    ChainFacts,
    ChainUnknown,
    CoinFacts,
    Facts,
    OwnerSaid,
    PersonSaid,
    WalletFacts,
)
from policy.judging.grants import Grant
from policy.judging.intents import Intent
from policy.judging.judge import judge
from policy.judging.tags import CHAIN_QUORUM
from policy.profile.cases import SOME_NODE, Case, CaseGrant, CasePayment, CaseSpent
from policy.profile.made_up_swaps import made_up_lockup, made_up_payment
from policy.profile.named_wallets import has_sample
from policy.profile.profile import Profile
from policy.profile.setting import FEE_MIN, FEE_MIN_RATE
from policy.quorum import Seat
from policy.verdict import Judgement, Outcome, Reason
from taproot import LeafFacts, OutPoint, Spend, SpendInput, SpendOutput, WalletPath, script_type
from taproot.spend import is_lightning_payee, node_of

_RATE = 2_000
"""The default fee rate of a case in msat/vB, unless the profile requires more."""

_NO_CHAIN_GIVEN = (
    "the case gives no facts of the chain; "
    "add `chain: {balance: 1000btc}` to it, or beside `cases:` for all of them"
)

_CHANGE_SATS = 10_000_000
_GAP_LIMIT = 20
_OURS = b"\x51\x20" + tagged_hash("assent/policy/case", b"ours")
_DATA = b"\x6a\x04case"
_SPEND_ID = tagged_hash("assent/policy/case", b"spend")


@dataclass(frozen=True, slots=True)
class CaseResult:
    """The result of one test case: the outcome, its tags, and the underlying judgement and facts."""

    case: Case
    outcome: Outcome
    codes: tuple[str, ...]
    judgement: Judgement
    facts: Facts

    @property
    def missing(self) -> tuple[str, ...]:
        """The reason codes that the test case expected but the verdict did not contain."""
        return tuple(tag for tag in self.case.tags if tag not in self.given)

    @property
    def given(self) -> frozenset[str]:
        """The reason codes that the verdict gave for its outcome."""
        return frozenset(self.codes)

    @property
    def passes(self) -> bool:
        """True if the outcome is the expected one and no expected tag is missing."""
        return self.outcome is self.case.expect and not self.missing


def run_cases(profile: Profile) -> tuple[CaseResult, ...]:
    """Run every test case of a profile."""
    return tuple(run_case(profile, case) for case in profile.tests)


def run_case(profile: Profile, case: Case) -> CaseResult:
    """Judge one policy test case. If the case lists signers who fail the tier's `quorum` rule, it is refused."""
    facts = facts_of(profile, case)
    judgement = judge(profile, facts)
    outcome, codes = judgement.outcome, judgement.codes
    if case.quorum and outcome is Outcome.APPROVE:
        seats = [Seat(seat.role, seat.policy_digest) for seat in case.quorum]
        faults = tuple(tag for tag, _ in judgement.conditions.faults(seats))
        if faults:
            outcome, codes = Outcome.REFUSE, tuple(dict.fromkeys(faults))
    return CaseResult(case, outcome, codes, judgement, facts)


def reasons_for(result: CaseResult) -> tuple[Reason, ...]:
    """Return the reasons for the result's outcome."""
    return tuple(r for r in result.judgement.reasons if r.outcome is result.outcome)


def advice_for(profile: Profile, result: CaseResult) -> str:
    """Return what a failing case may lack, unless its reasons say so already, or ""."""
    if result.passes or result.case.chain is not None:
        return ""
    is_said = any(reason.tag == CHAIN_QUORUM for reason in reasons_for(result))
    return _NO_CHAIN_GIVEN if not is_said and (profile.oracles is not None or profile.reads_balance) else ""


# The facts.


def facts_of(profile: Profile, case: Case) -> Facts:
    """Build the facts that a test case describes."""
    spend = spend_of(profile, case)
    wallet = case.wallet
    grants = tuple(_grant(case, index) for index in range(1, len(case.grants) + 1))
    owner = case.owner
    return Facts(
        spend=spend,
        spend_id=_SPEND_ID,
        wallet=WalletFacts(
            True,
            "case",
            profile.network,
            wallet.n,
            wallet.t,
            _GAP_LIMIT,
            wallet.roles,
            wallet.me,
            w=max(wallet.t, wallet.n + 2 - wallet.t) if case.by_channel and wallet.t > 1 else 0,
        ),
        initiator=case.client.name,
        initiator_person=case.client.person,
        initiator_roles=case.client.roles,
        clock=ClockReading(case.at_ms, in_doubt=case.in_doubt),
        book=_book(case, spend),
        chain=_chain(profile, case, spend),
        chain_unknown=_unknown(profile, case),
        owner_said=None
        if owner is None
        else OwnerSaid(owner.yes, case.at_ms - owner.ago_ms, owner.matched, owner.unlocked),
        people=tuple(
            PersonSaid(reply.name, reply.roles, reply.yes, case.at_ms - reply.ago_ms) for reply in case.people
        ),
        waiting_since_ms=None if case.waited_ms is None else case.at_ms - case.waited_ms,
        age=AgeFacts(case.waited_ms or 0, rejected_by=case.rejected_by),
        frozen="set by the test case" if case.frozen else "",
        funds_channel=case.funds_channel,
        grants=grants,
        intent=_intent(case, spend),
        assumed_tip=0,
        wallet_has=has_sample,
        listed_wallets=profile.listed_wallets,
        lockups={
            invoice.payment_hash: (frozenset({_coin(b"locked", 0)}),)
            for invoice in spend.invoices
            if case.swap.twice
        },
        open_swaps={_coin(b"open", index).txid: 2**32 for index in range(case.swap.open)},
        listed_since_ms=dict.fromkeys(
            profile.listed_scripts, 0 if case.listed_ms is None else case.at_ms - case.listed_ms
        ),
    )


def spend_of(profile: Profile, case: Case) -> Spend:
    """Build a test case's transaction: its payments, its fee and, unless it is a self-transfer, change."""
    if case.by_channel:
        [paid], height = case.pays, 0 if case.chain is None or case.chain.fault else case.chain.tip_height
        how = replace(case.swap, fee_sats=case.fee_sats or 0)
        return made_up_payment(profile.network, paid.amount_sats, paid.script, how, height)
    paths = tuple(sorted(case.coins.paths)) if case.coins is not None else ()
    outpoints = tuple(sorted(case.coins.outpoints)) if case.coins is not None else ()
    count = len(paths) + len(outpoints) if case.coins is not None else case.inputs
    outputs = [_output(index, payment, case) for index, payment in enumerate(case.pays)]
    if case.data:
        outputs.append(SpendOutput(len(outputs), 0, _DATA, None, "nulldata", None))
    change = any(payment.script for payment in case.pays) if case.change is None else case.change
    size = 10.5 + 57.5 * count + sum(9 + len(output.script_pubkey) for output in outputs) + 43 * change
    vsize = int(size + 0.5)
    fee_sats = _fee(profile, case, vsize)
    if change:
        outputs.append(SpendOutput(len(outputs), _CHANGE_SATS, _OURS, "own", "p2tr", WalletPath(1, 0), True))
    total = sum(output.amount_sats for output in outputs) + fee_sats
    amounts = [total // count + (place < total % count) for place in range(count)]
    sequence = 0xFFFFFFFD if case.replaceable else 0xFFFFFFFE
    inputs = tuple(
        SpendInput(
            outpoints[place] if place < len(outpoints) else _coin(b"coin", place),
            amount,
            _OURS,
            sequence,
            0,
            paths[place - len(outpoints)] if place >= len(outpoints) and paths else WalletPath(0, 0),
            made_up_lockup(place, amount, SOME_NODE, case.swap).swap if case.refund else None,
        )
        for place, amount in enumerate(amounts)
    )
    return Spend(
        profile.network,
        2,
        case.locktime,
        inputs,
        tuple(outputs),
        fee_sats,
        vsize,
        b"",
        bytes(32),
        2,
        vsize,
        LeafFacts(case.leaf, 0, 0, 1, 1) if case.leaf else None,
    )


def _coin(label: bytes, index: int) -> OutPoint:
    return OutPoint(tagged_hash("assent/policy/case", label, index.to_bytes(4, "big")), 0)


def _output(index: int, payment: CasePayment, case: Case) -> SpendOutput:
    if node_of(payment.script):
        height = 0 if case.chain is None else case.chain.tip_height
        return made_up_lockup(index, payment.amount_sats, payment.script, case.swap, height)
    if not payment.script:
        return SpendOutput(index, payment.amount_sats, _OURS, "own", "p2tr", WalletPath(0, 0), True)
    kind = script_type(payment.script)
    # Reasons show the case's label in place of an address. These script types have no address.
    address = None if kind in {"nulldata", "nonstandard", "p2pk", "p2ms"} else payment.word
    return SpendOutput(index, payment.amount_sats, payment.script, address, kind, None)


def _fee(profile: Profile, case: Case, vsize: int) -> int:
    if case.fee_sats is not None:
        return case.fee_sats
    if case.rate is not None:
        return -(-case.rate * vsize // 1_000)
    rate, least = _RATE, 1
    layer: Profile | None = profile
    while layer is not None:
        rate, least = max(rate, layer.value(FEE_MIN_RATE) or 0), max(least, layer.value(FEE_MIN) or 0)
        layer = layer.base
    return max(least, -(-rate * vsize // 1_000))


# History.


def _book(case: Case, spend: Spend) -> Book:
    earlier = sorted(enumerate(case.spent), key=lambda entry: -entry[1].ago_ms)
    book = Book.of(_booking(case, spend, index, spent) for index, spent in earlier if not spent.by_channel)
    if paid := [_paid(case, spent) for _, spent in earlier if spent.by_channel]:
        book = replace(book, payments=Tally(paid))
    if case.intent is not None and case.intent.spent:
        used = Booking(
            tagged_hash("assent/policy/case", b"used"), case.at_ms, 0, (_coin(b"used", 0),), intent=_INTENT_ID
        )
        book = book.with_booking(used)
    return book if case.recovered_ms is None else book.exhausted(case.at_ms - case.recovered_ms)


def _paid(case: Case, spent: CaseSpent) -> Paid:
    [payment], client = spent.pays, spent.client or case.client.name
    payee = payment.script if is_lightning_payee(payment.script) else SOME_NODE
    grant = _grant_id(spent.grant) if 0 < spent.grant <= len(case.grants) else b""
    amounts = payment.amount_sats, spent.fee_sats
    return Paid(case.at_ms - spent.ago_ms, payee, client, grant, True, *amounts, asked=spent.asked)


def _booking(case: Case, spend: Spend, index: int, spent: CaseSpent) -> Booking:
    outpoints = tuple(coin.outpoint for coin in spend.inputs) if spent.replaced else ()
    outpoints = outpoints or (_coin(b"spent", index),)
    pays = case.pays if spent.replaced else spent.pays
    payments = tuple((payment.script, payment.amount_sats) for payment in pays if payment.script)
    return Booking(
        tagged_hash("assent/policy/case", b"earlier", index.to_bytes(4, "big")),
        case.at_ms - spent.ago_ms,
        sum(amount for _, amount in payments) + spent.fee_sats,
        outpoints,
        spent.fee_sats,
        payments,
        spent.client or case.client.name,
        None if case.chain is None else max(0, case.chain.tip_height - spent.ago_ms // 600_000),
        b"" if spent.grant == 0 or spent.grant > len(case.grants) else _grant_id(spent.grant),
        asked=spent.asked,
    )


def _unknown(profile: Profile, case: Case) -> ChainUnknown | None:
    if profile.oracles is None:
        return None
    if case.chain is None:
        return ChainUnknown(CHAIN_QUORUM, _NO_CHAIN_GIVEN)
    return ChainUnknown(case.chain.fault, "set by the test case") if case.chain.fault else None


def _chain(profile: Profile, case: Case, spend: Spend) -> ChainFacts | None:
    chain, oracles = case.chain, profile.oracles
    if chain is None or chain.fault:
        return None
    by_filters = oracles is not None and oracles.by_filters
    where = CoinFacts(chain.tip_height - chain.confirmations + 1, case.at_ms - chain.coin_age_ms)
    return ChainFacts(
        chain.tip_height,
        case.at_ms - chain.tip_age_ms,
        chain.balance_sats,
        {coin.outpoint: where for coin in spend.inputs if coin.refund is None},
        from_oracles=oracles is not None,
        is_lower_bound=by_filters if chain.is_lower_bound is None else chain.is_lower_bound,
    )


def _grant_id(number: int) -> bytes:
    return tagged_hash("assent/policy/case", b"grant", number.to_bytes(4, "big"))


def _grant(case: Case, number: int) -> Grant:
    grant: CaseGrant = case.grants[number - 1]
    return Grant(
        _grant_id(number),
        grant.script,
        grant.sum_sats,
        case.at_ms + grant.left_ms,
        grant.payments,
        grant.must_sign,
        case.at_ms,
    )


_INTENT_ID = tagged_hash("assent/policy/case", b"intent")


def _intent(case: Case, spend: Spend) -> Intent | None:
    described = case.intent
    if described is None:
        return None
    pays = case.pays if described.pays is None else described.pays
    return Intent(
        _INTENT_ID,
        described.device,
        spend.inputs[0].outpoint if spend.inputs else _coin(b"coin", 0),
        tuple(
            (
                SOME_NODE if case.by_channel and not is_lightning_payee(paid.script) else paid.script,
                paid.amount_sats,
            )
            for paid in pays
            if paid.script
        ),
        spend.fee_sats if described.max_fee_sats is None else described.max_fee_sats,
        case.at_ms + (-1 if described.expired else 3_600_000),
        case.at_ms,
    )
