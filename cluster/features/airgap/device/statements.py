"""The facts about the chain that an air-gapped signer takes from the coin statements in a bundle.

The challenge is the request id, which a client can compute long before it asks. The signer has no clock, so it
compares the statements' tip with the bundle's date. This module is loaded only if the signer's profile names oracles.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence

from cluster.features.oracles.signer.stated_facts import stated_facts
from cluster.protocol.messages.codec import BadMessage
from cluster.protocol.messages.oracles import MAX_ORACLES, BundledStatements, CoinsAnswer
from cluster.protocol.oracles.bundled import answers_in
from cluster.protocol.oracles.freshness import tip_fault
from cluster.protocol.oracles.statements import agreement, is_authentic
from cluster.protocol.records.journal import SignedRecord
from cluster.protocol.records.past import RecordLog
from cluster.protocol.records.table import read
from cluster.protocol.requests.subject import Subject
from policy.budget.book import Book
from policy.budget.bookings import Booking
from policy.judging import tags
from policy.judging.facts import ChainFacts, ChainUnknown
from policy.profile.oracles import OracleRule
from policy.profile.wording import sats
from taproot import OutPoint


def bundled_facts(
    groups: Sequence[BundledStatements], rule: OracleRule, subject: Subject, log: RecordLog, made_at_ms: int
) -> ChainFacts | ChainUnknown:
    """Return what the profile's oracles agree on in a bundle, or why nothing is known and what to do.

    Raise BadMessage if the statements are malformed.
    """
    if rule.by_filters:
        return _unknown("an air-gapped signer cannot follow filters; write `use: statements` in its policy")
    answers = _believed(answers_in(groups), rule, subject)
    if len(answers) < rule.need:
        names = " or ".join(oracle.name for oracle in rule.oracles if oracle.key not in answers)
        return _unknown(f"this bundle has no valid statement of {names}, and needs {rule.need} oracles")
    agreed = agreement(answers.values(), rule.need)
    if agreed is None:
        return _unknown(f"{len(answers)} oracles answered, but no {rule.need} of them agree")
    if fault := tip_fault(
        subject.wallet.charter.network, made_at_ms, agreed.tip_s * 1000, agreed.sixth_s * 1000
    ):
        return _unknown(f"at this bundle's date, {fault.text}")
    return stated_facts(agreed, rule, subject, Book.of(_signed_before(subject, log)))


def screen_lines(facts: ChainFacts | ChainUnknown, rule: OracleRule, subject: Subject) -> Iterator[str]:
    """Yield what the owner is told about the chain."""
    if isinstance(facts, ChainUnknown):
        yield f"The balance and the coins are unknown here: {facts.text}."
        if not rule.by_filters:
            yield "To get them, check `assent status` on the oracles, import this answer, and export again.\n"
        return
    inputs = subject.spend.inputs
    yield f"The {facts.where} say, as of block {facts.tip_height:,}:"
    yield f"  balance: {sats(facts.balance_sats)}, after deducting unconfirmed payments signed here"
    yield f"  inputs that are confirmed and unspent: {len(facts.coins)} of {len(inputs)}"
    yield "  They said so after the request was made. This device cannot tell how long ago that was.\n"


def _believed(answers: Iterable[CoinsAnswer], rule: OracleRule, subject: Subject) -> dict[bytes, CoinsAnswer]:
    """Return, by key, the listed oracles' statements about this request that cover all its inputs."""
    wallet, seen, believed = subject.wallet, set[bytes](), {}
    inputs = {(coin.outpoint.txid, coin.outpoint.vout) for coin in subject.spend.inputs}
    for answer in answers:
        if answer.key in seen or len(seen) == MAX_ORACLES:
            raise BadMessage("bundle-mixed", "it has too many coin statements, or two of one oracle")
        seen.add(answer.key)
        if (
            answer.key in rule.keys
            and inputs <= {(coin.txid, coin.vout) for coin in answer.statement.coins}
            and is_authentic(answer, wallet.charter.network, wallet.wallet_id, subject.request_id)
        ):
            believed[answer.key] = answer
    return believed


def _signed_before(subject: Subject, log: RecordLog) -> Iterator[Booking]:
    """Yield the wallet's spends that were signed here before this one, so that a repeat gets the same facts.

    They are dated by their bundles, because the policy clock stands still here. A coordinator cannot backdate
    a bundle without making the online nodes' approvals invalid.
    """
    for record, _ in log.standing():
        if record.kind == "signed" and record.wallet_id == subject.wallet.wallet_id:
            signed = read(record)
            assert isinstance(signed, SignedRecord)
            if signed.request_id == subject.request_id:
                return
            coins = tuple(OutPoint(txid, vout) for txid, vout in signed.outpoints)
            yield Booking(signed.spend_id, signed.at_ms, signed.leaving_sats, coins, signed.fee_sats)


def _unknown(text: str) -> ChainUnknown:
    return ChainUnknown(tags.CHAIN_QUORUM, text)
