"""The prompts for the owner at the air-gapped signer's terminal."""

from __future__ import annotations

import sys
from collections.abc import Container, Iterator, Sequence
from dataclasses import dataclass

import click

from assent._device.airgap.confirmation import (
    AddressCheck,
    AmountCheck,
    Check,
    TextCheck,
    checks_for,
    required_number,
)
from assent._device.airgap.members import reviewed
from assent._device.airgap.signer import AirGappedSigner
from assent._device.members.reviewing import Review
from assent.cli.common.output import Output, with_btc, words_table
from assent.cli.common.prompts import confirmed_by_user
from assent.cli.member.screens import show_review
from assent.cli.request_rows import closing_rows, spend_rows, with_levels
from assent.events import Level
from cluster.admin.control.member_replies import MemberChange, MemberDelay
from cluster.admin.end_words import end_date, end_lines
from cluster.admin.members.member_reviews import ChangeReview
from cluster.admin.policy.policies import find_changes
from cluster.admin.signing.precedent_lines import precedents_at_node
from cluster.admin.signing.proof_shown import proof_lines, proof_of
from cluster.admin.signing.request_details import approvals_at_node, payments_at_node, requester_says
from cluster.admin.status.node_facts import replaced_here
from cluster.errors import Refused, one_line
from cluster.features.airgap.protocol.refusals import others_can_sign
from cluster.protocol.machine.step import ApprovalPrompt, Now
from cluster.protocol.members.roster_store import Change
from cluster.protocol.requests.match_words import request_words
from cluster.protocol.roster.roster import match_words
from cluster.signer.node.owner_commands import Answer
from cluster.signer.node.requests.ticket import Ticket
from cluster.signer.node.wallets.wallet_proposals import WalletProposal
from policy.linting.offline import offline
from policy.profile.spend_words import describe
from policy.profile.wording import duration, elapsed, remaining, sats

__all__ = ["OwnerPrompts"]

_TRIES = 3

_SOURCES = {
    "payment": "Copy your answers from the invoice or the payee's message, not from this screen.",
    "proof": "Compare this with the message of whoever needs the proof, and copy any address from there.",
}


@dataclass(frozen=True, slots=True)
class OwnerPrompts:
    """The terminal prompts of an air-gapped signer. Implements `cluster.features.airgap.device.owner.Owner`.

    `paired_charters` identifies, by charter hash, the wallets that the owner approved while joining. The owner
    is not asked about those wallets again. With `rejects`, the owner has already rejected the payment.
    """

    output: Output
    signer: AirGappedSigner
    paired_charters: Container[bytes] = ()
    rejects: bool = False

    def tell(self, text: str, level: Level = Level.INFO) -> None:
        """Print a message for the owner."""
        self.output.talk(text, level)

    def accepts_loss(self, why: str) -> bool:
        """Warn that this device's data was replaced by an older copy, and return True if the owner continues
        anyway.

        The record of recent spending is lost, so continuing counts every spending budget as used up.
        """
        self.tell(
            f"{why}.\nThis device has no record of what it signed since. Stop here unless you restored a backup.",
            Level.WARNING,
        )
        return confirmed_by_user("Continue, with every budget of this device counted as spent? Type yes")

    def shown(self, ticket: Ticket, others: Sequence[str]) -> None:
        """Print the request as this device parsed it, and the online nodes (`others`) that approved it."""
        subject, judge = ticket.subject, self.signer.premises.judge
        profile = judge.profiles.profile_for(ticket.wallet_id)
        for remark in () if profile is None else offline(profile):
            self.tell(
                f"this device's policy: {one_line(remark.path)} {remark.text}; {remark.mend}", Level.WARNING
            )
        client = self.signer.party.need_roster().name_of(subject.client)
        self.tell(
            f"\nrequest {subject.request_id.hex()[:16]} of wallet {subject.wallet.charter.name}, from {client}"
        )
        proof = proof_of(subject)
        lines = proof_lines(proof) if proof else describe(subject.spend, replaced_here(judge, subject))
        payments = payments_at_node(self.signer.premises.node, subject)
        rows = spend_rows(lines, payments, requester_says(subject), lists_all=self.output.verbose)
        for row, level in with_levels(rows, ()):
            self.tell(row, level)
        for warning in precedents_at_node(self.signer.premises.node, ticket, ticket.made_at_ms):
            self.tell(f"  {warning}", Level.WARNING)
        self.tell("\n".join(self._answer_rows(ticket, others)))
        for row, level in closing_rows(payments):
            self.tell(row, level)
        self.tell(f"  match words: {request_words(subject.request_id)}\n")

    def _answer_rows(self, ticket: Ticket, others: Sequence[str]) -> list[str]:
        """Return who had answered when the bundle was exported. `others` are the nodes whose approval counts."""
        node = self.signer.premises.node
        known = approvals_at_node(node, ticket, ticket.made_at_ms)
        people = {person.name for person in node.roster.people}
        approved = [*others, *(name for name in known.approved if name in people)]
        listed = {node.roster.name_of(node.me), *approved}
        rest = (*known.unknown, *known.approved, *known.delayed, *known.missing)
        groups = {
            "refused by": [name for name in known.refused if name not in listed],
            "no approval in this bundle from": [name for name in rest if name not in listed],
        }
        rows = [f"  approved by: {', '.join(approved) or 'no online device'}"]
        return rows + [f"  {title}: {', '.join(names)}" for title, names in groups.items() if names]

    def ends_rejection(self, person: str, until_ms: int) -> bool:
        """Return True if the owner confirms that the rejection which was just shown has run out."""
        return not self.rejects and confirmed_by_user(
            f"By your own calendar, is it now later than {end_date(until_ms)}? "
            f"Type yes if so, and these payees no longer need {person}"
        )

    def confirms(self, ticket: Ticket) -> Answer:
        """Have the owner approve a payment by typing its amount and the last characters of each address.

        For a proof the owner confirms its text instead of an amount. Typing `no` rejects the request. `later` or
        three wrong entries raise Refused, which leaves it undecided.
        """
        what = "payment" if ticket.subject.proof is None else "proof"
        if not self.rejects:
            self.tell(
                f"{_SOURCES[what]} `no` rejects, and `later` postpones; "
                f"the request expires {end_date(ticket.expires_at_ms)}."
            )
        checks = checks_for(ticket, payments_at_node(self.signer.premises.node, ticket.subject))
        approves = not self.rejects and all(self._passes(check, what) for check in checks)
        if not approves:
            node = self.signer.premises.node
            if others_can_sign(ticket.subject, ticket.votes, node.roster, node.me):
                self.tell(f"The other devices can still sign this {what} without this one.", Level.WARNING)
            self.tell(
                "Carry the answer back: the other devices know of your refusal only once it is imported.",
                Level.WARNING,
            )
        return Answer(ticket.request_id, approves, required_number(ticket) if approves else "")

    def _passes(self, check: Check, what: str) -> bool:
        """Return True once the owner types the right value, or False on `no`. Raise Refused after three mismatches."""
        for _ in range(_TRIES):
            typed = click.prompt(with_btc(_question(check), sys.stderr), err=True).strip()
            if typed.lower() == "no":
                return False
            if typed.lower() == "later":
                raise Refused(
                    "nothing was signed now; `assent pending` lists what waits", code="not-confirmed"
                )
            if check.accepts(typed):
                return True
            hint = (
                "Type yes, no or later."
                if isinstance(check, TextCheck)
                else f"That does not match this {what}."
            )
            self.tell(hint, Level.WARNING)
        raise Refused(
            f"nothing was signed, because your entries do not match this {what}; "
            f"if they were correct, an online device has altered the {what}",
            code="payment-mismatch",
        )

    def wants_wallet(self, plan: WalletProposal, question: ApprovalPrompt) -> bool:
        """Return True if the owner approves a proposed wallet, now or earlier during pairing."""
        if plan.digest in self.paired_charters:
            return True
        self._print_question(question)
        self.tell(words_table(match_words("charter", plan.exact)))
        return confirmed_by_user("Does every other owner see the same fingerprint? Type yes")

    def keeps_copy(self, plan: WalletProposal) -> bytes:
        """Save a new wallet's backup on this device. Return a value read back from the file, as proof that it
        is intact.
        """
        file, acknowledgement = self.signer.store_backup(plan)
        self.tell(
            f"wrote the wallet's backup to {one_line(str(file))}. This device's seed phrase restores nothing without "
            "it, so keep the wallet's sheet with the phrase; `assent offline backup --sheet sheet.html` writes one"
        )
        return acknowledgement

    def consents(self, question: ApprovalPrompt) -> bool | None:
        """Ask about a policy change. Return True to agree, False to reject, or None to decide later."""
        self._print_question(question)
        for change in find_changes(self.signer.premises.node, question.subject.hex(), 0):
            if change.earliest_ms is not None:
                self.tell(
                    f"  with its consents, it takes effect on {end_date(change.earliest_ms)} at the earliest"
                )
        if not question.can_approve:
            self.tell("To agree, bring that file here, and repeat this command with --payee-file FILE.")
            return _decision("Answer no to refuse it", "no")
        return _decision("Do you agree", "yes", "no")

    def votes(self, change: Change, now: Now) -> bool | None:
        """Ask about a change of members. Return True to approve, False to refuse, or None to decide later."""
        shown, review = reviewed(self.signer, change, now)
        show_change(self.output, shown, review)
        if shown.void or self.signer.premises.node.members.has_signed(change.id):
            return None
        if review.harm:
            return _decision("It cannot be approved. Answer no to refuse it", "no")
        question = "Does the newcomer's screen show these words, and do" if review.words else "Do"
        approved = _decision(f"{question} you approve", "yes", "no")
        if approved and review.nodes is not None and review.nodes.unreviewed:
            self.tell(review.nodes.unreviewed, Level.WARNING)
            typed = click.prompt('To go on with real money, type "unreviewed"', "later", err=True)
            return typed.lower().strip(' "') == "unreviewed" or None
        return approved

    def _print_question(self, question: ApprovalPrompt) -> None:
        self.tell("\n" + "\n  ".join(map(one_line, question.lines)))


def _decision(question: str, *answers: str) -> bool | None:
    choice = click.Choice((*answers, "later"), case_sensitive=False)
    return {"yes": True, "no": False}.get(click.prompt(question, "later", type=choice, err=True))


def _question(check: Check) -> str:
    match check:
        case AmountCheck(payments=0):
            return "This transaction pays no one else. Its fee"
        case AmountCheck(payments=1):
            return "The amount"
        case AmountCheck():
            return f"The sum of all {check.payments} payments"
        case AddressCheck():
            which = "" if check.sats is None else f" that receives {sats(check.sats)}"
            return f"The {'whole' if check.is_whole else 'last six characters of the'} address{which}"
        case TextCheck():
            return "Is this exactly the text that you want signed? Type yes"
        case _:
            return "The number that the export showed"


# The air-gapped signer's screen for one change of members.


def show_change(output: Output, change: MemberChange, review: ChangeReview) -> None:
    """Print a change's edits, answers, age and effects, and the fingerprint if it adds somebody."""
    output.talk(f"\nchange of members {change.id[:16]}, proposed by {change.proposer}")
    for line in change.lines:
        output.talk(f"  {one_line(line)}")
    output.talk(f"  approved by: {', '.join(change.approved) or 'nobody'}")
    if change.refused:
        output.talk(f"  REFUSED by: {', '.join(change.refused)}", Level.WARNING)
    if change.void:
        output.talk(f"  VOID here: {change.void}", Level.WARNING)
        return
    for row in () if change.delay is None else _delay_rows(change.delay, review):
        output.talk(f"  {row}")
    for row in () if change.end is None else end_lines(change.end):
        output.talk(f"  {row}")
    show_review(output, Review(change.lines, review.wallets, (), review.nodes))
    if review.harm:
        output.talk(one_line(review.harm), Level.WARNING)
    elif review.words:
        output.talk(f"fingerprint:\n{words_table(review.words)}")


def _delay_rows(delay: MemberDelay, review: ChangeReview) -> Iterator[str]:
    if not delay.long_ms:
        yield "it has no delay, so approving signs it, which cannot be taken back"
        return
    yield from (f"its age, as {age.node} reports: {elapsed(age.age_ms)}" for age in review.ages)
    if all(age.age_ms != delay.age_ms for age in review.ages):
        yield f"its age, by the dates that the coordinator wrote in the bundles: {elapsed(delay.age_ms)}"
    length = duration(delay.long_ms if delay.reasons else delay.short_ms)
    yield f"its delay here is {length}{', because:' if delay.reasons else ''}"
    yield from (f"  {reason}" for reason in delay.reasons)
    deals = "" if review.nodes is None else " and deals this device's share"
    if delay.wait_ms:
        yield f"{remaining(delay.wait_ms)} of it remain; this device signs only if you approve after that"
    else:
        yield f"it has passed, if that age is true; approving signs the change{deals}, which cannot be taken back"
