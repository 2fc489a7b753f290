"""Audit rule N4: spending stayed within the stored policies, with amounts recomputed from the signed requests.

The spends that a node signed must fit that node's share of every `limits.velocity` rule in the profile that was
active at signing, including its base profiles. Where all nodes set the same limit, their combined spending must
fit it too. Per-tier limits are not checked, because no record says which tier applied. A rescue (emergency
sweep) is exempt from the limits, but uses them up for later spends. A spend that a node marks as asked needs approvals.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import replace

from cluster.features.audit.asked import false_marks
from cluster.features.audit.budget_model import Spend, at_most, inside, layers, limits, part_of, start_of
from cluster.features.audit.node_books import NodeBook
from cluster.features.audit.record_logs import Entry, RecordLog
from cluster.features.audit.report import Finding, Result
from cluster.features.audit.run import Run
from cluster.features.audit.window_totals import RuleTotals
from cluster.protocol.records.clocks import HourRecord, RecoveredRecord
from cluster.protocol.records.journal import AnswerRecord, FinalRecord, PolicyRecord, SignedRecord, UsedRecord
from cluster.protocol.records.log import NO_WALLET
from cluster.protocol.records.members import NodeJoined, SeatTaken
from cluster.protocol.records.offline import OfflineRunRecord
from cluster.protocol.records.sources import ChainFactsRecord, UnrequestedSpend
from cluster.protocol.requests.subject import Subject
from cluster.protocol.wallets.channel_wallet import channel_quorum
from cluster.protocol.wallets.wallet import Wallet
from policy.judging.rescuing import is_rescue
from policy.profile.profile import Profile
from policy.profile.windows import Per, Velocity

PaymentSpends = Callable[[RecordLog, Result], Mapping[int, Spend]]
"""Returns a node's payments through channels, by the height of the record that books each."""


def every_budget(run: Run, payments: PaymentSpends = lambda chain, result: {}) -> Result:
    """Check rule N4: spending stayed within the policies' limits."""
    result = Result("N4", "spends signed")
    books: dict[bytes, NodeBook] = {}
    for chain in run.of_role("node"):
        books[chain.identity] = _node(run, chain, payments(chain, result), result)
        result.findings += false_marks(run, chain)
    for wallet_id in run.wallets:
        _check_wallet_limits(run.sharings.ever(wallet_id), books, run, result)
    result.gaps += [f"no database of {name}" for name in run.missing("node")]
    return result


def _node(run: Run, chain: RecordLog, payments: Mapping[int, Spend], result: Result) -> NodeBook:
    book = NodeBook(is_air_gapped=any(chain.of(OfflineRunRecord)))
    for entry in chain.entries:
        match entry.body:
            case PolicyRecord() as kept:
                book.policies[entry.wallet_id] = kept
                profile = run.profile(kept)
                if profile is None or profile.digest != kept.digest:
                    text = "a stored profile is invalid or does not match its digest"
                    result.findings.append(Finding(chain.name, chain.file, text, entry.height))
            case RecoveredRecord(at_ms=at_ms, confirmed=confirmed):
                book.exhausted_ms = at_ms if confirmed else max(book.exhausted_ms or 0, at_ms)
                book.exhausted_by = book.exhausted_by if confirmed else "a recovery"
            case NodeJoined(at_ms=at_ms) | SeatTaken(at_ms=at_ms):
                book.exhausted_ms, book.exhausted_by = max(book.exhausted_ms or 0, at_ms), "joining"
            case HourRecord(ahead_ms=ahead_ms):
                book.ahead_ms = ahead_ms
            case AnswerRecord(spend_id=spend_id, yes=yes):
                book.yes[spend_id] = yes
            case ChainFactsRecord(request_id=request_id, height=height):
                book.heights[request_id] = height
            case UnrequestedSpend() as spent:
                book.unheard.add(spent.txid)
                book.add(entry.wallet_id, _from_chain(spent))
            case SignedRecord() as kept:
                _check_signed(run, chain, entry, kept, book, result)
                _note_used(book, entry.wallet_id, kept)
            case FinalRecord() | UsedRecord() as kept:
                _note_used(book, entry.wallet_id, kept)
            case _ if (spend := payments.get(entry.height)) is not None:
                for text in _breaches(run, chain, entry, spend, book):
                    result.findings.append(
                        Finding(chain.name, chain.file, text, entry.height, spend.spend_id)
                    )
            case _:
                pass
    return book


def _note_used(book: NodeBook, wallet_id: bytes, record: SignedRecord | FinalRecord | UsedRecord) -> None:
    receive, change = book.used.get(wallet_id, (0, 0))
    book.used[wallet_id] = (max(receive, record.next_receive), max(change, record.next_change))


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
        result.gaps.append(f"{chain.name}: a spend's wallet cannot be verified from these files")
        return
    result.checked += 1

    def broken(text: str) -> None:
        result.findings.append(Finding(chain.name, chain.file, text, entry.height, record.request_id))

    if record.height is not None and record.height not in _heights(run, record, book):
        broken("the recorded block height differs from the one used in the policy check")
    spend = _spend(run, record, book.used.get(entry.wallet_id, (0, 0)))
    if isinstance(spend, str):
        broken(spend)
        spend = _from_record(record)
    for text in _breaches(run, chain, entry, spend, book):
        broken(text)


def _breaches(run: Run, chain: RecordLog, entry: Entry, spend: Spend, book: NodeBook) -> Iterator[str]:
    """Add a node's next spend to its book, and yield each limit that it breaks."""
    spends, record = book.spends.get(entry.wallet_id), entry.body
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
    for layer, rule in _rules(profile):
        start_ms = start_of(rule.window, spend.at_ms - book.ahead_ms)
        if book.exhausted_ms is not None and (
            start_ms is None or start_ms <= book.exhausted_ms - book.ahead_ms
        ):
            yield f"signed after {book.exhausted_by}, before the limit's window ({rule.window}) had passed"
        of_payments = spend.by_channel and rule.per is Per.KIND
        part = {
            key: max(_part(limit, layer, wallet, of_payments=of_payments) for wallet in wallets)
            for key, limit in limits(rule).items()
        }
        for breach in book.breaches(entry.wallet_id, rule, part):
            yield f"exceeded its share of a spending limit: {breach}"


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


def _rules(profile: Profile) -> Iterator[tuple[Profile, Velocity]]:
    for layer in layers(profile):
        for rule in layer.velocity or ():
            yield layer, rule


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


def _spend(run: Run, record: SignedRecord, used: tuple[int, int]) -> Spend | str:
    """Rebuild a spend from its client's signed request. Return an error text if the record disagrees with it."""
    for indexes in (None, used):
        subject = run.subject(record.request_id, indexes)
        if isinstance(subject, str):
            return f"the signed spend's request is missing or invalid: {subject}"
        for reads_proofs in (True, False):  # release 1 recorded a swap under its address
            spend = _from_request(
                subject, record.budget_ms, _name_of(run, subject.client), reads_proofs=reads_proofs
            )
            if spend == _from_record(record):
                return spend
    return "the recorded amounts, coins or recipients differ from the client's signed request"


def _name_of(run: Run, client: bytes) -> str:
    """Return the name under which a node books a party's spends. The audit's roster marks a replaced node's name."""
    node = run.history.nodes.get(client) if run.roster.node(client) else None
    return run.roster.name_of(client) if node is None else node.name


def _from_request(subject: Subject, at_ms: int, initiator: str, *, reads_proofs: bool) -> Spend:
    return Spend(
        subject.spend_id,
        at_ms,
        subject.spend.sent_sats + subject.spend.fee_sats,
        subject.spend.fee_sats,
        tuple((coin.outpoint.txid, coin.outpoint.vout) for coin in subject.spend.inputs),
        tuple(
            (out.payee if reads_proofs else out.script_pubkey, out.amount_sats)
            for out in subject.spend.outputs_to_others
        ),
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


# Wallet-wide limits.


def _check_wallet_limits(
    wallets: Sequence[Wallet], books: dict[bytes, NodeBook], run: Run, result: Result
) -> None:
    """Check a wallet's total spending in each share epoch.

    A new threshold changes each node's part, so honest nodes can together exceed a limit in a window that spans it.
    """
    name, before = f"wallet {wallets[0].charter.name}", len(result.findings)
    for wallet in wallets:
        for over in _excesses((wallet,), books, run):
            text = f"its nodes together exceeded the wallet's spending limit: {over}"
            result.findings.append(Finding(name, "all databases", text))
    if len(wallets) > 1 and len(result.findings) == before:
        for over in _excesses(wallets, books, run):
            result.notes.append(f"{name}: across a change of nodes, its spending exceeded a limit: {over}")


def _excesses(wallets: Sequence[Wallet], books: dict[bytes, NodeBook], run: Run) -> Iterator[str]:
    """Yield how the spends of these share epochs exceed the limits that were always in every holder's policy."""
    members = dict.fromkeys(member.identity for wallet in wallets for member in wallet.charter.members)
    if members.keys() <= books.keys():
        own = [books[identity] for identity in members]
        signed = _complete(wallets, own)
        for rule in _common(own, wallets[0].wallet_id, run):
            if over := _first_excess(rule, signed):
                yield "; ".join(over)


def _first_excess(rule: Velocity, signed: Sequence[tuple[tuple[int, ...], Spend]]) -> list[str]:
    """Describe the first time window in which the wallet exceeded the rule's `sum` or `count` limit, if any.

    Each signer dates a spend by its own clock. A spend counts in a window only if all its dates fall inside.
    """
    rule_limits = {key: most for key, most in limits(rule).items() if key in {"sum", "count"}}
    waiting = deque(sorted((max(times), min(times), i) for i, (times, _) in enumerate(signed)))
    # Spends that are booked under one coin all spend it, so the totals also bound what `at_most` counts.
    totals = RuleTotals(rule)
    for ends_ms in sorted({at_ms for times, _ in signed for at_ms in times}):
        while waiting and waiting[0][0] <= ends_ms:
            _, first_ms, i = waiting.popleft()
            totals.add(replace(signed[i][1], at_ms=first_ms))
        if totals.surely_within(rule_limits, ends_ms):
            continue
        in_window = [
            spend
            for times, spend in signed
            if all(at_ms <= ends_ms and inside(rule.window, at_ms, ends_ms) for at_ms in times)
        ]
        used = dict(zip(("sum", "count"), at_most(in_window), strict=True))
        over = [
            f"{key} {used[key]:_} of {most:_} per {rule.window}"
            for key, most in rule_limits.items()
            if used[key] > most
        ]
        if over:
            return over
    return []


def _common(books: Iterable[NodeBook], wallet_id: bytes, run: Run) -> list[Velocity]:
    """Return the spending limits found in every node's policy. Return [] if any node's policy was ever changed."""
    per_node: list[set[Velocity]] = []
    for book in books:
        record = book.policies.get(wallet_id) or book.policies.get(NO_WALLET)
        profile = run.profile(record) if record is not None and record.version == 1 else None
        if profile is None:
            return []
        per_node.append({rule for _, rule in _rules(profile) if rule.per is None})
    return sorted(set.intersection(*per_node), key=lambda rule: str(rule.plain())) if per_node else []


def _complete(wallets: Sequence[Wallet], books: Iterable[NodeBook]) -> list[tuple[tuple[int, ...], Spend]]:
    """Return each spend that a full quorum signed in these share epochs, with the time at which each node counted it.

    A rescue (emergency sweep) is left out only if all its signers treat it as one, so that a single node cannot
    exempt a spend from the limits.
    """
    times: dict[bytes, list[int]] = {}
    spends: dict[bytes, Spend] = {}
    counted: set[bytes] = set()
    fewest: dict[bytes, int] = {}
    for book in books:
        for spend in book.by_the_hour(wallets[0].wallet_id):
            if spend.spend_id in book.unheard:
                continue  # other nodes signed it, and it is counted for them
            wallet = book.signed_in.get(spend.spend_id, wallets[0])
            if wallet not in wallets:
                continue
            fewest[spend.spend_id] = min(route.approvals for route in wallet.routes.values())
            times.setdefault(spend.spend_id, []).append(spend.at_ms)
            spends[spend.spend_id] = spend
            if spend.spend_id not in book.rescues:
                counted.add(spend.spend_id)
    return [
        (tuple(times[key]), spends[key])
        for key in spends
        if key in counted and len(times[key]) >= fewest[key]
    ]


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
