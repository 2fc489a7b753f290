"""The owner at the offline device's terminal: what they are shown, and what they type back."""

from __future__ import annotations

import re
from collections.abc import Callable, Container, Sequence
from dataclasses import dataclass
from functools import partial
from pathlib import Path

import click

from assent._client.values import amount_sats
from assent.cli.backup import read_backup_file
from assent.cli.call import Call
from assent.cli.output import foreign, words_table
from assent.cli.prompts import confirmed_by_user
from cluster.admin.node_facts import backup_file_of, replaced_here
from cluster.errors import Refused, UsageError, one_line
from cluster.machine.step import Question
from cluster.node.owner_commands import Answer
from cluster.node.plans import Plan
from cluster.node.ticket import Ticket
from cluster.offline.round_trip import Premises
from cluster.process.party import Party
from cluster.requests.confirmation_code import request_words
from cluster.requests.subject import request_number
from cluster.roster.roster import match_words
from cluster.storage.files import write_private
from policy.linting.offline import offline
from policy.profile.spend_words import describe
from policy.profile.wording import sats
from taproot import Spend

TRIES = 3
MOST_ASKED = 5
"""Of a batch, the addresses of so many payments are typed back: the largest."""

Check = tuple[str, Callable[[str], bool]]


@dataclass(frozen=True, slots=True)
class OwnerPrompts:
    """`agreed` are the wallets (digests) that the words of the meeting covered."""

    call: Call
    party: Party
    premises: Premises
    agreed: Container[bytes] = ()

    def tell(self, text: str) -> None:
        """Show one line."""
        self.call.output.talk(text)

    def accepts_loss(self, why: str) -> bool:
        """Whether to go on with every budget used up."""
        self.tell(
            f"{why}.\nWhat it signed since then is forgotten here. If you did not put a backup back, stop."
        )
        return confirmed_by_user("Go on, with every budget of this device counted as used up? Type yes")

    def shown(self, ticket: Ticket, others: Sequence[str]) -> None:
        """The payment as this device has read it."""
        subject, judge = ticket.subject, self.premises.judge
        profile = judge.profiles.profile_for(ticket.wallet_id)
        for remark in () if profile is None else offline(profile):
            self.tell(f"this device's policy: {one_line(remark.path)} {remark.text}; {remark.mend}")
        asker = self.party.need_roster().name_of(subject.client)
        self.tell(
            f"\nrequest {subject.request_id.hex()[:16]} of wallet {subject.wallet.charter.name}, from {asker}"
        )
        for line in describe(subject.spend, replaced_here(judge, subject)):
            self.tell(f"  {one_line(line)}")
        if subject.note:
            self.tell(f"  note {foreign(subject.note)}")
        self.tell(f"  approved by: {', '.join(others) or 'no online device'}")
        self.tell(f"  match words: {request_words(subject.request_id)}\n")

    def confirms(self, ticket: Ticket) -> Answer:
        """A yes is the amount and the end of each address; slips end the visit, and only `no` refuses."""
        checks, number = _checks(ticket.subject.spend), ""
        if ticket.judgement.number or ticket.said_no:
            number = request_number(ticket.request_id)
            checks.append(("The number that the export showed", number.__eq__))
        self.tell("Type from the bill or the payee's own message, not from this screen. `no` refuses.")
        yes = all(self._typed(*check) for check in checks)
        return Answer(ticket.request_id, yes, number if yes else "")

    def _typed(self, question: str, is_right: Callable[[str], bool]) -> bool:
        for _ in range(TRIES):
            typed = click.prompt(question, err=True).strip()
            if typed.lower() == "no" or is_right(typed):
                return typed.lower() != "no"
            self.tell("This payment says something else.")
        raise Refused(
            "nothing was signed. If you typed what you meant to pay, an online device has altered it"
        )

    def pool_words(self, words: str) -> bool:
        """Whether their paper agrees with the pool."""
        for left in reversed(range(TRIES)):
            if click.prompt("The last pool words on your paper", err=True).lower().split() == words.split():
                return True
            if left:
                self.tell(f"This disk has other words. Tries left before its pool is burned: {left}")
        return False

    def wants_wallet(self, plan: Plan, question: Question) -> bool:
        """Yes without a question where the meeting has covered it."""
        if plan.digest in self.agreed:
            return True
        self._lines(question)
        self.tell(words_table(match_words("charter", plan.exact)))
        return confirmed_by_user("Compared with every other owner, and all the same? Type yes")

    def keeps_copy(self, plan: Plan) -> bytes:
        """On this device's disk, as each device that joins does."""
        file = self.party.datadir.backup_dir / f"{plan.charter.name}.json"
        self.write_backup(plan, file, replace=True)
        self.tell(f"its backup is {one_line(str(file))}; `assent offline backup` writes further copies")
        return read_backup_file(file)[1].acknowledgement

    def write_backup(self, plan: Plan, file: Path, *, replace: bool) -> None:
        """The backup of a wallet, as a private file."""
        made = backup_file_of(self.premises.node, self.premises.judge, self.party.roster_exact, plan)
        write_private(file, made.file.encode(), replace=replace)

    def consents(self, question: Question) -> bool | None:
        """Yes, no, or later."""
        self._lines(question)
        choice = click.Choice(("yes", "no", "later"), case_sensitive=False)
        return {"yes": True, "no": False}.get(click.prompt("Do you agree", "later", type=choice, err=True))

    def _lines(self, question: Question) -> None:
        self.tell("\n" + "\n  ".join(map(one_line, question.lines)))


def _checks(spend: Spend) -> list[Check]:
    paid = sorted(
        (one for one in spend.outputs_to_others if one.amount_sats), key=lambda one: -one.amount_sats
    )
    if not paid:
        return [("It pays nobody. Its fee", partial(_is_amount, spend.fee_sats))]
    amount = "The amount" if len(paid) == 1 else f"The sum of all {len(paid)} payments"
    checks: list[Check] = [(amount, partial(_is_amount, spend.sent_sats))]
    for one in paid[:MOST_ASKED]:
        which = "" if len(paid) == 1 else f" that gets {sats(one.amount_sats)}"
        where = one.address or one.script_pubkey.hex()
        checks.append((f"The last six characters of the address{which}", partial(_ends, where)))
    return checks


def _is_amount(wanted_sats: int, typed: str) -> bool:
    """Without a unit it may be meant in either."""
    for unit in ("sat", "btc") if re.search(r"\d$", typed) else ("",):
        try:
            if amount_sats(typed + unit, "") == wanted_sats:
                return True
        except UsageError:
            continue
    return False


def _ends(address: str, typed: str) -> bool:
    end = "".join(typed.split()).lower()
    return len(end) >= 6 and address.lower().endswith(end)
