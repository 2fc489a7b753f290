"""Recomputes payments through channels from the clients' signed requests and the certified log, for N4 and N6."""

from __future__ import annotations

from collections.abc import Iterator, Mapping

from cluster.features.audit.budgets.budget_model import Spend
from cluster.features.audit.channels.log import ChannelLog
from cluster.features.audit.record_logs import Entry, RecordLog
from cluster.features.audit.report import Finding, Result
from cluster.features.audit.run import Run
from cluster.features.channels.protocol.subjects import payment_of
from cluster.protocol.messages.codec import BadMessage, header_of
from cluster.protocol.messages.kinds import Decision
from cluster.protocol.records.channel.channels import PaymentBooked, PaymentsEnded
from cluster.protocol.records.journal import JudgedRecord, PolicyRecord, RequestRecord
from cluster.protocol.records.log import NO_WALLET
from cluster.protocol.requests.subject import Subject
from lightning.log.state import Payment
from lightning.values import encode
from policy.judging.lightning.loops import lent_terms


class Payments:
    """The payments of all channel wallets."""

    def __init__(self, run: Run, logs: Mapping[bytes, ChannelLog]) -> None:
        self._run, self._logs = run, logs
        self._ends = {payment: end for log in logs.values() for payment, end in log.ends().items()}
        self._open = {held.payment for log in logs.values() for held in log.newest.payments}
        self._is_cut = any(log.has_deletions and any(log.gaps()) for log in logs.values())

    def _report_deletions(self, result: Result) -> None:
        gap = "entries of a channel log are deleted, so the payments in them cannot be checked"
        result.gaps += [gap] * (self._is_cut and gap not in result.gaps)

    def _subject(self, booked: PaymentBooked) -> Subject | None:
        subject = self._run.subject(booked.request_id)
        return None if isinstance(subject, str) or not subject.is_channel_payment else subject

    # Budgets.

    def spends(self, chain: RecordLog, result: Result) -> dict[int, Spend]:
        """Return what each payment that a node approved has cost or may cost, by the height of its booking.

        Failed payments and loans are left out. The node counted at least this much at every later verdict.
        """
        ended = {
            key: (entry, sats) for entry, record in chain.of(PaymentsEnded) for key, _, sats in record.ends
        }
        spends = {}
        self._report_deletions(result)
        for entry, booked in _first_bookings(chain):
            if (subject := self._subject(booked)) is None:
                continue  # N6 reports it
            result.checked += 1
            spend, payment = subject.spend, payment_of(subject)
            facts = (
                spend.outputs[0].payee,
                spend.sent_sats,
                spend.fee_sats,
                self._run.roster.name_of(subject.client),
            )
            if (booked.payee, booked.sats, booked.fee_sats, booked.initiator) != facts:
                text = "the booked amount, fee cap or payee differs from the client's signed request"
                result.findings.append(_finding(chain, entry, booked, text))
            cost_sats = spend.sent_sats + spend.fee_sats
            if booked.request_id in ended:
                end_entry, kept_sats = ended[booked.request_id]
                cost_sats = max(kept_sats or 0, self._least_sats(payment, cost_sats))
                if cost_sats > (kept_sats or 0):
                    text = f"counted {kept_sats or 0:_} sat for a payment that the channel log charges {cost_sats:_}"
                    result.findings.append(_finding(chain, end_entry, booked, text))
            if cost_sats and not booked.lent:
                sats = min(spend.sent_sats, cost_sats)
                paid = cost_sats, cost_sats - sats, (), ((facts[0], sats),), facts[3]
                spends[entry.height] = Spend(
                    payment.id,
                    booked.budget_ms,
                    *paid,
                    by_channel=True,
                    is_asked=booked.asked,
                )
        return spends

    def _least_sats(self, payment: Payment, booked_sats: int) -> int:
        """Return the least that the certified log lets a member count for a payment."""
        if (end := self._ends.get(payment)) is not None:
            return -(-end.sent_msat // 1_000)
        # A sleeper may have been shown an end that only the missing databases hold.
        return booked_sats if payment in self._open and not self._run.missing("node") else 0

    # Approvals.

    def check_approvals(self, result: Result) -> None:
        """Check that each booking follows the node's approval, and that each verdict in a log has its booking."""
        booked: dict[bytes, set[bytes]] = {}
        for chain in self._run.of_role("node"):
            booked.setdefault(chain.identity, set()).update(it.payment for _, it in chain.of(PaymentBooked))
            self._check_bookings(chain, result)
        self._report_deletions(result)
        for log in self._logs.values():
            for payment, member in (pair for pair in log.approvals() if pair[1] in booked):
                result.checked += 1
                if encode(payment) not in booked[member]:
                    self._report_unbooked(log, member, payment, result)

    def _report_unbooked(self, log: ChannelLog, member: bytes, payment: Payment, result: Result) -> None:
        name = self._run.roster.name_of(member)
        if member in log.incomplete:
            gap = f"{name}: its database lacks payments that it approved"
            result.gaps += [gap] * (gap not in result.gaps)
        else:
            text = "approved a payment through channels that is not in its record log"
            result.findings.append(Finding(name, self._run.chains_of(member)[0].file, text, None, payment.id))

    def _check_bookings(self, chain: RecordLog, result: Result) -> None:
        requests, judged, policies = set[bytes](), dict[bytes, JudgedRecord](), dict[bytes, PolicyRecord]()
        first = {entry.height for entry, _ in _first_bookings(chain)}
        for entry in chain.entries:
            match entry.body:
                case RequestRecord():
                    requests.add(_request_id(entry.body))
                case JudgedRecord(request_id=request_id):
                    judged[request_id] = entry.body
                case PolicyRecord():
                    policies[entry.wallet_id] = entry.body
                case PaymentBooked(request_id=request_id) if not self._run.lacks_wallet(request_id):
                    result.checked += 1
                    fault = self._request_fault(entry, entry.body, request_id in requests)
                    if not fault and entry.height in first:
                        policy = policies.get(entry.wallet_id) or policies.get(NO_WALLET)
                        fault = _verdict_fault(
                            entry.body, judged.get(request_id), policy.digest if policy else None
                        )
                        fault = fault or self._loan_fault(entry.body, policy)
                    result.findings += [_finding(chain, entry, entry.body, fault)] if fault else []
                case _:
                    pass

    def _loan_fault(self, booked: PaymentBooked, policy: PolicyRecord | None) -> str:
        if not booked.lent or policy is None or (subject := self._subject(booked)) is None:
            return ""
        is_lent = lent_terms(self._run.profile(policy), subject.spend) is not None
        return "" if is_lent else "left a payment out of its budgets that is no loop out under its policy"

    def _request_fault(self, entry: Entry, booked: PaymentBooked, is_stored: bool) -> str:
        subject = self._subject(booked)
        if subject is None or not is_stored:
            return "approved a payment through channels without first storing a valid request"
        ordered = subject.wallet.wallet_id, subject.spend_id, encode(payment_of(subject))
        is_same = ordered == (entry.wallet_id, booked.spend_id, booked.payment)
        return "" if is_same else "approved a payment through channels that differs from the request"


def _verdict_fault(booked: PaymentBooked, judged: JudgedRecord | None, policy: bytes | None) -> str:
    if judged is None or (judged.decision, judged.spend_id) != (Decision.APPROVE, booked.spend_id):
        return "booked a payment through channels that its policy had not approved"
    return "" if judged.policy_digest == policy else "approved a payment under a policy that was not active"


def _first_bookings(chain: RecordLog) -> Iterator[tuple[Entry, PaymentBooked]]:
    """Yield each payment's first booking. A later one only changes which members its verdict demands."""
    seen = set()
    for entry, booked in chain.of(PaymentBooked):
        if booked.request_id not in seen:
            seen.add(booked.request_id)
            yield entry, booked


def _request_id(record: RequestRecord) -> bytes:
    try:
        return header_of(record.request.letter).request_id
    except BadMessage:
        return b""


def _finding(chain: RecordLog, entry: Entry, booked: PaymentBooked, text: str) -> Finding:
    return Finding(chain.name, chain.file, text, entry.height, booked.request_id)
