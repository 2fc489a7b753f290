"""Audit rule N4: spending stayed within the stored policies, with amounts recomputed from the signed requests.

The spends that a node signed must fit that node's share of every `limits.velocity` rule in the profile that was
active at signing, including its base profiles. Where all nodes set the same limit, their combined spending must
fit it too. A spend must also fit the budgets of some tier that can have approved it.
A rescue (emergency sweep) is exempt from the limits, but uses them up for later spends. A proof spends nothing.
A spend that a node marks as asked needs approvals. The limits must also hold at the times that other machines show.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace

from cluster.features.audit.budgets.budget_model import Spend, layers, limits, part_of, rules_of
from cluster.features.audit.budgets.dates import Dates, Witnesses, joined_ms
from cluster.features.audit.budgets.node_books import NodeBook
from cluster.features.audit.budgets.tiers import Way, ways_to_approve
from cluster.features.audit.budgets.wallet_totals import check_wallet_limits
from cluster.features.audit.losses import missing_records
from cluster.features.audit.record_logs import Entry, RecordLog
from cluster.features.audit.recoveries import lineage_of
from cluster.features.audit.replies import Replies
from cluster.features.audit.report import UNVERIFIED_WALLET, Finding, Result
from cluster.features.audit.run import Run
from cluster.protocol.records.channel.channels import PaymentBooked
from cluster.protocol.records.journal import AnswerRecord, PolicyRecord, SignedRecord
from cluster.protocol.records.log import NO_WALLET
from cluster.protocol.records.offline import OfflineRunRecord
from cluster.protocol.records.signer.heads import LineageRecord
from cluster.protocol.records.signer.sources import ChainFactsRecord, UnrequestedSpend
from cluster.protocol.requests.approvals import CLOCK_SKEW_MS
from cluster.protocol.requests.subject import Subject
from cluster.protocol.wallets.channel_wallet import channel_quorum
from cluster.protocol.wallets.wallet import Wallet
from policy.judging.asked import budgets_of, has_allowance, spares_allowance
from policy.judging.rescuing import is_rescue
from policy.profile.profile import Profile, Tier
from policy.profile.windows import Per, Velocity

PaymentSpends = Callable[[RecordLog, Result], Mapping[int, Spend]]
"""Returns a node's payments through channels, by the height of the record that books each."""


def every_budget(run: Run, payments: PaymentSpends = lambda chain, result: {}) -> Result:
    """Check rule N4: spending stayed within the policies' limits."""
    result = Result("N4", "spends signed")
    books: dict[bytes, list[NodeBook]] = {}
    witnesses = Witnesses(run)
    for chain in run.of_role("node"):
        paid = payments(chain, result)
        books.setdefault(chain.identity, []).append(_node(run, chain, paid, result))
        _check_dates(run, chain, paid, witnesses.dates(chain), result)
        result.findings += false_marks(run, chain)
    for wallet_id in run.wallets:
        check_wallet_limits(run.sharings.ever(wallet_id), books, run, result)
    result.gaps += missing_records(run, "node")
    return result


def _check_dates(
    run: Run, chain: RecordLog, payments: Mapping[int, Spend], dates: Dates, result: Result
) -> None:
    """Count a node's spends again at their real times, if it has counted them at others."""
    if not dates.differ:
        return
    again = Result(result.rule, result.unit)
    _node(run, chain, payments, again, dates.by_height)
    known = {finding.height for finding in result.findings if finding.file == chain.file}
    hidden = [finding for finding in again.findings if finding.height not in known]
    if dates.are_own:
        result.findings += [replace(it, text=f"by the real times of its spends, {it.text}") for it in hidden]
    elif hidden:
        text = (
            "by other machines' dates of its spends it broke a limit, so a clock was wrong or a date is false"
        )
        result.gaps.append(f"{chain.name}: {text} ({chain.file} record {hidden[0].height})")


def _node(
    run: Run,
    chain: RecordLog,
    payments: Mapping[int, Spend],
    result: Result,
    dates: Mapping[int, int] | None = None,
) -> NodeBook:
    book = NodeBook(Replies(run, chain.identity), dates, joined_ms(run, chain.identity))
    book.is_air_gapped = any(chain.of(OfflineRunRecord))
    book.exhausted_by = "joining" if book.joined_ms else book.exhausted_by
    for entry in run.paced(f"N4, records of {chain.name}", chain.entries):
        book.apply(entry.body)
        book.replies.apply(entry)
        match entry.body:
            case PolicyRecord() as kept:
                book.policies[entry.wallet_id] = kept
                profile = run.profile(kept)
                if profile is None or profile.digest != kept.digest:
                    text = "a stored profile is invalid or does not match its digest"
                    result.findings.append(Finding(chain.name, chain.file, text, entry.height))
            case LineageRecord(lineage=lineage):
                book.lost_until_ms = _ran_until_ms(run, chain, entry.height, lineage)
            case AnswerRecord(spend_id=spend_id, yes=yes):
                book.yes[spend_id] = yes
            case ChainFactsRecord(request_id=request_id, height=height):
                book.heights[request_id] = height
            case UnrequestedSpend() as spent:
                book.unheard.add(spent.txid)
                book.add(entry.wallet_id, book.dated(_from_chain(spent), entry.height))
            case SignedRecord() as kept:
                _check_signed(run, chain, entry, kept, book, result)
            case _ if (spend := payments.get(entry.height)) is not None:
                for text in _breaches(run, chain, entry, spend, book):
                    result.findings.append(
                        Finding(chain.name, chain.file, text, entry.height, spend.spend_id)
                    )
            case _:
                pass
    return book


def _ran_until_ms(run: Run, chain: RecordLog, height: int, lineage: int) -> int:
    """Return a time at which a node still ran before it began `lineage`, whatever date it gives its recovery."""
    times = [run.sightings.last_ms(chain.identity, lineage)]
    for old in run.chains_of(chain.identity):
        if lineage_of(old) < lineage and (shared := old.shared_with(chain)) <= height:
            lost = (entry.body for entry in old.after(shared) if isinstance(entry.body, SignedRecord))
            sessions = (run.sessions[record.spend_id][record.session_id] for record in lost)
            times += (min(entry.body.at_ms for _, entry in session.values()) for session in sessions)
    return max(0, max(times) - CLOCK_SKEW_MS)


def _check_signed(
    run: Run,
    chain: RecordLog,
    entry: Entry,
    record: SignedRecord,
    book: NodeBook,
    result: Result,
) -> None:
    if (entry.wallet_id, record.spend_id) in book.booked:
        return  # another session of the same spend, which counts once
    if run.lacks_wallet(record.request_id):
        result.gaps.append(UNVERIFIED_WALLET)
        return
    result.checked += not record.is_proof

    def broken(text: str) -> None:
        result.findings.append(Finding(chain.name, chain.file, text, entry.height, record.request_id))

    if record.height is not None and record.height not in _heights(run, record, book):
        broken("the recorded block height differs from the one used in the policy check")
    spend = _spend(run, record)
    if isinstance(spend, str):
        broken(spend)
        spend = _from_record(record)
    elif record.is_proof:  # the signed request says so too, since it matches the record
        return
    for text in _breaches(run, chain, entry, replace(spend, is_asked=record.asked), book):
        broken(text)


def _breaches(run: Run, chain: RecordLog, entry: Entry, spend: Spend, book: NodeBook) -> Iterator[str]:
    """Add a node's next spend to its book, and yield each limit that it breaks."""
    spends, record = book.spends.get(entry.wallet_id), entry.body
    spend = book.dated(spend, entry.height)
    if spends and spend.at_ms < spends[-1].at_ms:
        yield "a spend is dated before the previous one: the policy clock ran backwards"
    book.add(entry.wallet_id, spend)
    policy = book.policies.get(entry.wallet_id) or book.policies.get(NO_WALLET)
    wallets = run.sharings.at(chain, entry, entry.wallet_id)
    profile = None if policy is None else run.profile(policy)
    if profile is None or not wallets:
        yield (
            "signed without an active policy"
            if policy is None
            else "signed with an invalid profile or for an unverified wallet"
        )
        return
    book.signed_in[spend.spend_id] = wallets[0]
    if (
        isinstance(record, SignedRecord)
        and book.yes.get(record.spend_id)
        and (_is_rescue(run, record, profile) or _is_refund(run, record))
    ):
        book.rescues.add(spend.spend_id)
        return
    check = LimitCheck(book, wallets, spend)
    for layer, rule in rules_of(profile):
        yield from check.breaches(layer, rule)
    if isinstance(record, SignedRecord) and not isinstance(subject := run.subject(record.request_id), str):
        ways = ways_to_approve(profile, run.as_judged(subject, record), record, book.replies, run.wallets)
        excesses = list(map(check.tier_breach, ways))
        if excesses and all(excesses):  # N6 reports a spend that nothing can have approved
            yield excesses[0]


def _is_rescue(run: Run, record: SignedRecord, profile: Profile) -> bool:
    """Return True if the spend is an emergency sweep to the profile's rescue address, within the allowed fee."""
    subject = run.subject(record.request_id)
    rules = [layer.rescue for layer in layers(profile) if layer.rescue is not None]
    return (
        not isinstance(subject, str)
        and is_rescue(profile, subject.spend)
        and all(subject.spend.fee_sats <= rule.fee_sats for rule in rules)
    )


def _is_refund(run: Run, record: SignedRecord) -> bool:
    """Return True if the spend only refunds a Lightning swap, which exempts it from the spending limits."""
    subject = run.subject(record.request_id)
    return not isinstance(subject, str) and subject.spend.is_refund and not record.payments


def _spend(run: Run, record: SignedRecord) -> Spend | str:
    """Rebuild a spend from its client's signed request. Return an error text if the record disagrees with it."""
    subject = run.subject(record.request_id)
    if isinstance(subject, str):
        return f"the signed spend's request is missing or invalid: {subject}"
    judged, initiator = run.as_judged(subject, record), _name_of(run, subject.client)
    spend = _from_request(judged, record.budget_ms, initiator)
    if spend == _from_record(record):
        return spend
    from assent_migrations.signed_spends import payments_by_address

    if (stored := replace(spend, payments=payments_by_address(judged.spend))) == _from_record(record):
        return stored
    return "the recorded amounts, coins or recipients differ from the client's signed request"


def _name_of(run: Run, client: bytes) -> str:
    """Return the name under which a node books a party's spends. The audit's roster marks a replaced node's name."""
    node = run.history.nodes.get(client) if run.roster.node(client) else None
    return run.roster.name_of(client) if node is None else node.name


def _from_request(subject: Subject, at_ms: int, initiator: str) -> Spend:
    return Spend(
        subject.spend_id,
        at_ms,
        subject.spend.sent_sats + subject.spend.fee_sats,
        subject.spend.fee_sats,
        tuple((coin.outpoint.txid, coin.outpoint.vout) for coin in subject.spend.inputs),
        tuple((out.payee, out.amount_sats) for out in subject.spend.outputs_to_others),
        initiator,
    )


def _from_record(record: SignedRecord) -> Spend:
    return Spend(
        record.spend_id,
        record.budget_ms,
        record.leaving_sats,
        record.fee_sats,
        record.outpoints,
        record.payments,
        record.initiator,
    )


def _from_chain(spent: UnrequestedSpend) -> Spend:
    return Spend(
        spent.txid, spent.budget_ms, spent.leaving_sats, spent.fee_sats, spent.outpoints, spent.payments, ""
    )


def _heights(run: Run, record: SignedRecord, book: NodeBook) -> set[int | None]:
    """Return the block heights with which a spend can have been judged."""
    lock, tip = _lock_of(run, record), book.heights.get(record.request_id)
    if tip is None:
        return {lock}
    # An air-gapped signer takes the higher of the two, and the bundle that it signed may have had no statements.
    return {lock, max(lock or 0, tip)} if book.is_air_gapped else {tip}


def _lock_of(run: Run, record: SignedRecord) -> int | None:
    """Return the transaction's nLockTime, or None. An air-gapped signer uses it to estimate the block height."""
    subject = run.subject(record.request_id)
    return None if isinstance(subject, str) else subject.spend.locktime or None


# Checks, for rule N4, that a node left a spend out of its allowances only if the spend was approved.


def false_marks(run: Run, chain: RecordLog) -> Iterator[Finding]:
    """Yield a finding for each booking that is marked as asked without the approvals that some tier asks for."""
    policies: dict[bytes, PolicyRecord] = {}
    replies = Replies(run, chain.identity)
    for entry in chain.entries:
        replies.apply(entry)
        match body := entry.body:
            case PolicyRecord():
                policies[entry.wallet_id] = body
            case SignedRecord() | PaymentBooked() if body.asked:
                policy = policies.get(entry.wallet_id) or policies.get(NO_WALLET)
                profile = None if policy is None or body.grant else run.profile(policy)
                if not _was_asked(profile, replies, body.spend_id):
                    text = "left a spend out of its allowance without the approval that its policy asks for"
                    yield Finding(chain.name, chain.file, text, entry.height, body.request_id)
            case _:
                pass


def _was_asked(profile: Profile | None, replies: Replies, spend_id: bytes) -> bool:
    files = [] if profile is None else [layer for layer in layers(profile) if has_allowance(layer)]
    asks = ([tier.then.ask for tier in layer.tiers if spares_allowance(tier)] for layer in files)
    by_owner = spend_id in replies.with_passphrase
    return bool(files) and all(
        any(ask and replies.meet(ask, spend_id, by_owner=by_owner) for ask in each) for each in asks
    )


# Compares a node's newest spend with its part of the limits and of the tiers' budgets, for rule N4.


@dataclass(frozen=True, slots=True)
class LimitCheck:
    """The spend that was last added to `book`. `wallets` has its wallet in each share epoch that can apply."""

    book: NodeBook
    wallets: Sequence[Wallet]
    spend: Spend

    def breaches(self, layer: Profile, rule: Velocity) -> Iterator[str]:
        """Yield each way in which the spend breaks the node's part of one limit."""
        if self.book.is_exhausted(rule, self.spend):
            yield f"signed after {self.book.exhausted_by}, before the limit's window ({rule.window}) had passed"
        for breach in self.book.breaches(self.wallets[0].wallet_id, rule, self._parts(layer, rule)):
            yield f"exceeded its share of a spending limit: {breach}"

    def tier_breach(self, way: Way) -> str:
        """Return a breach if the spend fits the budgets of no tier of some file that had to approve it, or ""."""
        for layer, tiers in way:
            # Describing a breach scans all spends, and an honest node often exceeds one tier and uses the next.
            if any(self._surely_fits(layer, tier) for tier in tiers):
                continue
            texts = [
                [text for rule in budgets_of(tier) for text in self.breaches(layer, rule)] for tier in tiers
            ]
            if all(texts):
                return f"{texts[0][0]}, in tier `{tiers[0].name}`"
        return ""

    def _surely_fits(self, layer: Profile, tier: Tier) -> bool:
        return all(
            not self.book.is_exhausted(rule, self.spend)
            and self.book.is_surely_within(self.wallets[0].wallet_id, rule, self._parts(layer, rule))
            for rule in budgets_of(tier)
        )

    def _parts(self, layer: Profile, rule: Velocity) -> dict[str, int]:
        of_payments = self.spend.by_channel and rule.per is Per.KIND
        return {
            key: max(_part(limit, layer, wallet, of_payments=of_payments) for wallet in self.wallets)
            for key, limit in limits(rule).items()
        }


def _part(limit: int, layer: Profile, wallet: Wallet, *, of_payments: bool) -> int:
    """Return how much of a wallet's `limit` one node may sign for, assuming the smallest quorum that can spend."""
    allowed = layer.allowed_leaves
    thresholds = [
        route.approvals
        for name, route in wallet.routes.items()
        if not name or allowed is None or name in allowed
    ]
    w = channel_quorum(wallet.charter) if of_payments else 0
    return part_of(limit, layer, t=max(1, min(thresholds)), n=wallet.charter.n, w=w)
