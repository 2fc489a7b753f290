"""The approval screens' warnings about a request or payee that somebody refused or removed, and about a repeat.

A device reads its own records first, and adds what the nodes' signed verdicts report. No decision depends on it.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass
from itertools import islice
from typing import TYPE_CHECKING

from msgspec.structs import replace

from cluster.admin.dates import local_date
from cluster.admin.signing.one_owner import has_one_owner
from cluster.protocol.machine.step import Now
from cluster.protocol.messages.codec import stored_message
from cluster.protocol.messages.kinds import Decision
from cluster.protocol.messages.spending.signing import PayeeRefused, PayeeRemoved, Report
from cluster.protocol.requests.precedents import (
    BINDS_MS,
    REPEAT_MS,
    WARNS_MS,
    Precedent,
    coins_in,
    labelled,
    most_telling,
    paid_outputs,
    payments_in,
    refusal_among,
)
from cluster.protocol.requests.proof_requests import text_id_in
from cluster.protocol.requests.subject import Subject
from cluster.protocol.roster.roster import Roster
from cluster.signer.judge.judgement import Judge, Replies
from policy.judging.tags import OWNER_NO
from policy.profile.wording import place, sats
from taproot import Spend, SpendOutput, offer_of

if TYPE_CHECKING:
    from cluster.admin.signing.answered import Answered, Asked
    from cluster.devices.approver.person import Person
    from cluster.devices.approver.person_requests import RequestView
    from cluster.signer.node.node import Node
    from cluster.signer.node.requests.ticket import Ticket

__all__ = ["precedents_at_approver", "precedents_at_node", "refusals_of_draft"]

_MAX_REPEATS, _MAX_OPEN = 3, 16

_MAX_SEARCHED = 16
"""Up to so many scripts, searching a stored request for them is cheaper than parsing it."""

_ENDED = frozenset({"final", "expired", "closed", "rejected", "refused"})

_HOW = {
    "approved": "you approved {what} at {when}, in request {id}",
    "signed": "this device signed {what} at {when}, in request {id}",
    "open": "request {id} also waits to pay {what}",
}
"""How a device knows of an earlier payment, the most telling first."""

_TWICE = "approve only if it is to be paid twice"
_ONCE_MORE = "an offer can be paid many times, so approve only if you want one more payment"


def precedents_at_node(node: Node, ticket: Ticket, wall_ms: int) -> list[str]:
    """Return the warnings about earlier requests for a node's owner."""
    tickets, subject = node.signing.tickets, ticket.subject
    known = tickets.precedents
    earlier = [
        one
        for one in known.repeated(subject, wall_ms)
        if one.how == "signed" or not any(r.payments for r in known.refused.of_spend(node.me, one.spend_id))
    ]
    waiting = (other.subject for other in tickets.live() if other.judgement.decision is not Decision.REFUSE)
    earlier += _open_alike(subject.spend, waiting, wall_ms)
    verdicts = ticket.votes.verdicts(wall_ms)
    reports = {name: verdict.report for name, verdict in verdicts.items()}
    reports[node.roster.name_of(node.me)] = ticket.judgement.report
    screen = _screen_at(node, subject, reports, wall_ms)
    by_owner = {name for name, verdict in verdicts.items() if OWNER_NO in verdict.codes}
    stored = {record.party for record in known.refused.of_request(ticket.request_id)}
    others = (entry for entry in node.roster.nodes if entry.name != node.roster.name_of(node.me))
    refusing = [e.name for e in others if e.identity in stored or e.name in by_owner]
    what = "this payment" if subject.proof is None else "this text"
    texts = {} if subject.proof is None else known.of_text(subject, wall_ms)
    return [
        *screen.removals(known.removed(subject)),
        *(screen.elsewhere(name, what) for name in dict.fromkeys(refusing)),
        *screen.refusals(known.to_show(subject, wall_ms)),
        *screen.text_refusals(texts),
        *screen.repeats(earlier),
    ]


def _screen_at(node: Node, subject: Subject, reports: Mapping[str, Report], wall_ms: int) -> _Screen:
    roster, judge = node.roster, node.judge
    is_personal = has_one_owner(judge.profiles.profile_for(subject.wallet.wallet_id), roster)
    suspended = tuple(entry.name for entry in roster.nodes if entry.identity in judge.suspensions.keys)
    return _Screen(subject.spend, roster, node.me, reports, wall_ms, is_personal, suspended)


def refusals_of_draft(node: Node, judge: Judge, draft: Subject, now: Now) -> tuple[str, ...]:
    """Return the warnings about a draft's refused or removed payees. With no verdict yet, all are from own records."""
    precedents = node.signing.tickets.precedents
    removal = precedents.removed(draft)
    if not (known := precedents.to_show(draft, now.wall_ms)) and removal is None:
        return ()
    report = judge.judge(draft, Replies(refusals=precedents.refusals_of(draft)), now).report
    screen = _screen_at(node, draft, {node.roster.name_of(node.me): report}, now.wall_ms)
    return (*screen.removals(removal), *screen.refusals(known))


def precedents_at_approver(person: Person, view: RequestView, answered: Answered, wall_ms: int) -> list[str]:
    """Return the warnings about earlier requests for an approver. `answered` indexes the approver's own records."""
    if view.subject.proof is not None:
        return _text_at_approver(person, view.subject, answered, wall_ms)
    spend, earlier, refused = view.subject.spend, list[Precedent](), list[PayeeRefused | None]()
    for asked, old in _related(person, view, answered, wall_ms - WARNS_MS):
        at_ms = answered.replied_at_ms.get(asked.spend_id, asked.at_ms)
        if answered.refused_by(asked):
            refused.append(refusal_among(spend, payments_in(old), answered.me, at_ms))
        elif answered.is_approved(asked) and at_ms > wall_ms - REPEAT_MS:
            about = asked.id, asked.spend_id, at_ms
            earlier.append(Precedent("approved", *about, coins_in(old), payments_in(old)))
    waiting = (
        one for one in person.views.values() if one.state not in _ENDED and one.expires_at_ms > wall_ms
    )
    earlier += _open_alike(spend, (other.subject for other in waiting), wall_ms)
    name_of = person.roster.name_of
    reports = {name_of(key): seen.verdict.report for key, seen in view.nodes.items() if seen.verdict}
    screen = _Screen(spend, person.roster, answered.me, reports, wall_ms)
    return [*screen.removals(), *screen.refusals(filter(None, refused)), *screen.repeats(earlier)]


def _text_at_approver(person: Person, subject: Subject, answered: Answered, wall_ms: int) -> list[str]:
    """Return the warning that this approver has refused a proof's text in another request."""
    screen = _Screen(subject.spend, person.roster, answered.me, {}, wall_ms)
    for asked in answered.newest():
        is_other = asked.at_ms > wall_ms - WARNS_MS and asked.spend_id != subject.spend_id
        is_refused = is_other and answered.refused_by(asked)
        if is_refused and text_id_in(stored_message(asked.request)) == subject.rejection_id:
            return list(
                screen.text_refusals({answered.me: answered.replied_at_ms.get(asked.spend_id, asked.at_ms)})
            )
    return []


def _open_alike(spend: Spend, waiting: Iterable[Subject], wall_ms: int) -> Iterator[Precedent]:
    """Yield the first waiting requests with one of the spend's payments. A list asks this for each of hundreds."""
    alike = (other for other in waiting if not spend.paid.isdisjoint(other.spend.paid))
    return (Precedent.open(other, wall_ms) for other in islice(alike, _MAX_OPEN))


def _related(
    person: Person, view: RequestView, answered: Answered, since_ms: int
) -> Iterator[tuple[Asked, Spend]]:
    """Yield the other transactions that an approver has answered and that may pay the same payees, newest first."""
    spend = view.subject.spend
    scripts = [output.script_pubkey for output in paid_outputs(spend)]
    parses_all = bool(spend.invoices) or len(scripts) > _MAX_SEARCHED  # an invoice holds its payee encoded
    for asked in answered.newest():
        is_other = asked.at_ms > since_ms and asked.spend_id != view.subject.spend_id
        if is_other and (parses_all or asked.mentions(scripts)) and (old := asked.spend(person.wallets)):
            yield asked, old


@dataclass(frozen=True, slots=True)
class _Screen:
    """Words the warnings about `spend` for the party `me`. `reports` has each node's report, by its name."""

    spend: Spend
    roster: Roster
    me: bytes
    reports: Mapping[str, Report]
    wall_ms: int
    has_one_owner: bool = False
    suspended: tuple[str, ...] = ()

    def elsewhere(self, device: str, what: str) -> str:
        if device in self.suspended:
            return labelled("elsewhere", f"{device}, which is suspended here, refused {what}")
        if self.has_one_owner:
            return labelled("elsewhere", f"you refused {what} on {device}")
        return labelled("elsewhere", f"the owner of {device} refused {what}")

    def removals(self, own: PayeeRemoved | None = None) -> Iterator[str]:
        tellers: dict[PayeeRemoved, list[str]] = {} if own is None else {own: []}
        for name, report in self.reports.items():
            if (told := report.removal) is not None and told != own:
                tellers.setdefault(told, []).append(name)
        for removal, names in tellers.items():
            output = next((it for it in paid_outputs(self.spend) if it.index == removal.output), None)
            parties = (*self.roster.people, *self.roster.nodes, *self.roster.former)
            party = next((entry for entry in parties if entry.identity.startswith(removal.party)), None)
            if output is not None and party is not None:
                more = f", and {removal.more} more of these payees," if removal.more else ""
                line = f"{party.name} disallowed {self._payee(output)}{more} at {local_date(1000 * removal.at_s)}"
                line += f" (according to {', '.join(names)})" if names else ""
                yield labelled("removed", f"{line}; find out why before you pay it")

    def refusals(self, own: Iterable[PayeeRefused]) -> Iterator[str]:
        tellers: dict[PayeeRefused, list[str]] = {}
        known = list(own)
        firsts = {self._undated(refusal): refusal for refusal in known}
        for name, report in self.reports.items():
            told = report.refusals
            for refusal in dict.fromkeys(firsts.setdefault(self._undated(one), one) for one in told):
                tellers.setdefault(refusal, []).append(name)
        lines = [self._refusal(refusal, []) for refusal in most_telling(known)]
        lines += [self._refusal(refusal, names) for refusal, names in tellers.items() if refusal not in known]
        return filter(None, lines)

    def text_refusals(self, times_ms: Mapping[bytes, int]) -> Iterator[str]:
        for party, at_ms in times_ms.items():
            name = self.roster.name_of(party)
            who = "you" if party == self.me else f"the owner of {name}" if self.roster.node(party) else name
            yield labelled("refused", f"{who} refused this text at {local_date(at_ms)}, in another request")

    def _undated(self, refusal: PayeeRefused) -> PayeeRefused:
        """Drop the date of an owner's refusal, which each node takes from the first verdict that it sees."""
        is_owners = any(node.identity.startswith(refusal.party) for node in self.roster.nodes)
        return replace(refusal, at_s=0) if is_owners else refusal

    def _refusal(self, refusal: PayeeRefused, tellers: list[str]) -> str:
        """Return the line about a refusal, or "" if a node's report names no payee of the spend or nobody known."""
        roster, outputs = self.roster, paid_outputs(self.spend)
        output = next((output for output in outputs if output.index == refusal.output), None)
        parties = (*roster.people, *roster.nodes, *roster.former)
        party = next((entry for entry in parties if entry.identity.startswith(refusal.party)), None)
        if output is None or party is None:
            return ""
        who = f"the owner of {party.name}" if roster.node(party.identity) else party.name
        who = "you" if party.identity == self.me else who
        more = f", and payments to {refusal.more} more of these payees," if refusal.more else ""
        what = f"{sats(refusal.sats)} to {self._payee(output)}{more}"
        is_elsewhere = party.identity != self.me and roster.node(party.identity) and roster.node(self.me)
        line = (
            self.elsewhere(party.name, what) if is_elsewhere else labelled("refused", f"{who} refused {what}")
        )
        line += f" at {local_date(1000 * refusal.at_s)}"
        line += f" (according to {', '.join(tellers)})" if tellers else ""
        until_ms = refusal.at_s * 1000 + BINDS_MS
        asking = sorted(name for name, report in self.reports.items() if party.name in report.people)
        if until_ms > self.wall_ms and asking:
            approval = "your approval" if who == "you" else f"the approval of {who}"
            line += (
                f"; so until {local_date(until_ms)} {', '.join(asking)} will sign this only with {approval}"
            )
        return line

    def _payee(self, output: SpendOutput) -> str:
        return "this payee" if len(self.spend.outputs_to_others) == 1 else place(output)

    def repeats(self, earlier: Iterable[Precedent]) -> Iterator[str]:
        if not any(offer_of(payee) for payee, _ in payments_in(self.spend)):
            return self._repeats(earlier, _TWICE)
        newest = sorted((one for one in earlier if one.repeated_by(self.spend)), key=lambda one: -one.at_ms)
        same = (one for one in newest if one.spend_id == newest[0].spend_id)
        return islice(self._repeats(same, _ONCE_MORE), 1)

    def _repeats(self, earlier: Iterable[Precedent], advice: str) -> Iterator[str]:
        repeated: dict[bytes, Precedent] = {}
        for one in sorted(earlier, key=lambda one: (list(_HOW).index(one.how), -one.at_ms)):
            if one.spend_id not in repeated and one.repeated_by(self.spend):
                repeated[one.spend_id] = one
        shown = list(repeated.values())[:_MAX_REPEATS]
        for one in shown:
            first, *others = one.repeated_by(self.spend)
            what = f"{sats(first.amount_sats)} to {self._payee(first)}"
            what += f" and {len(others)} more of these payments" if others else ""
            text = _HOW[one.how].format(what=what, when=local_date(one.at_ms), id=one.request_id.hex()[:8])
            yield labelled("repeat", f"{text}; {advice}")
        tellers: dict[str, list[str]] = {}
        for name, report in self.reports.items():
            short_id = (report.repeat_of or b"").hex()
            if short_id and not any(one.request_id.hex().startswith(short_id) for one in shown):
                tellers.setdefault(short_id, []).append(name)
        for short_id, names in tellers.items():
            what = "the same amount to the same payee in the last 30 days"
            yield labelled("repeat", f"{', '.join(names)} signed {what}, in request {short_id}; {advice}")
