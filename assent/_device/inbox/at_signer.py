"""The inbox of an air-gapped signer: what earlier bundles brought, and what its owner has not answered yet."""

from __future__ import annotations

from collections.abc import Iterable
from pathlib import Path

from msgspec.structs import replace

from assent._device.airgap.answering import BundleResult
from assent._device.airgap.kept_bundles import kept_bundle
from assent._device.airgap.members import members_here
from assent._device.airgap.signer import AirGappedSigner
from assent._device.approving.approvals import only_match, with_fingerprint
from assent._device.inbox.at_node import NodeInbox, is_open, to_propose_again
from assent._device.inbox.found import id_digits
from assent._device.policies.reviewing import read_payee_files
from assent.events import Progress
from cluster.admin.control.member_replies import MemberChange
from cluster.admin.control.pending import (
    ChangeShown,
    CopyAwaited,
    Matter,
    PayeeProposed,
    RequestShown,
    WalletProposed,
)
from cluster.admin.end_words import at_air_gapped
from cluster.admin.members.member_verbs import members_at
from cluster.admin.node_queries import NodeQueries
from cluster.admin.policy.late_replies import check_refusal, require_open
from cluster.admin.policy.payee_views import shown_at_node
from cluster.admin.policy.policies import changes_shown, upgraded_changes
from cluster.errors import StateError, UsageError
from cluster.features.airgap.device.changes import answer_with_cancellations
from cluster.features.airgap.device.members import ask_about_changes, without_bundle
from cluster.features.airgap.device.owner import Owner
from cluster.features.airgap.device.round_trip import SignerRun
from cluster.signer.node.owner_commands import Answer, MembersAnswered, NothingToAnswer
from cluster.signer.node.requests.ticket import State
from policy.profile.wording import shown

__all__ = ["SignerInbox"]


class SignerInbox:
    """Lists and answers without a bundle. An answer is stored, and leaves with the reply to the next bundle.

    That does not hold for a payment, which is answered by reading `bundle_of` it again.
    """

    def __init__(self, signer: AirGappedSigner, progress: Progress) -> None:
        self._signer, self._progress = signer, progress
        self._run: SignerRun = without_bundle(signer.premises)

    def listed(self) -> NodeInbox:
        """Return what is open, as of the last bundle."""
        node, judge, now = self._run.node, self._signer.premises.judge, self._run.now
        # Every open payment waits for the owner here, even if the policy does not ask.
        pending = [
            self._queries.matter(ticket.request_id, judge.budget_time(now), ticket.judgement.question, now)
            for ticket in node.signing.tickets.listed(now.wall_ms)
            if ticket.state is State.OPEN
        ]
        pending += [
            with_fingerprint(it) for it in self._queries.pending(now) if not isinstance(it, RequestShown)
        ]
        asked, members = {matter.id for matter in pending}, members_here(self._signer, now)
        payees = shown_at_node(node, now.wall_ms)
        changes: list[ChangeShown | PayeeProposed] = [
            *payees,
            *(
                replace(it, end=it.end and at_air_gapped(it.end, members.me))
                for it in changes_shown(node, judge.budget_time(now))
            ),
        ]
        others: list[Matter] = [c for c in changes if is_open(c) and c.id not in asked]
        member_changes = [change for change in members.changes if change.needs_answer]
        upgraded = to_propose_again(payees, upgraded_changes(node))
        return NodeInbox(pending, member_changes, others, members, upgraded)

    def find(self, typed: str) -> Matter | MemberChange:
        """Return what an id or its first digits mean. Raise UsageError if that is unclear."""
        digits, run = id_digits(typed), self._run
        changes = members_at(run.node, self._signer.premises.judge, run.now).changes
        matches: list[Matter | MemberChange] = []
        if digits:
            matches += [
                *self._queries.found(digits, run.now),
                *(c for c in changes if c.id.startswith(digits)),
            ]
        if not matches:
            raise UsageError(
                f"no bundle has brought anything with the id '{shown(typed, 64)}', and this device knows no payment "
                "ids or keys; `assent pending` lists what is here, and `assent offline sign` reads a new bundle",
                code="unknown-id" if digits else "invalid-id",
            )
        return only_match(matches, digits, "assent pending")

    def bundle_of(self, entry: Matter | MemberChange) -> Path | None:
        """Return the kept bundle of a payment, or None."""
        return kept_bundle(self._signer.party.datadir, entry.id) if isinstance(entry, RequestShown) else None

    def ask(
        self, entry: Matter | MemberChange, owner: Owner, payee_files: Iterable[Path] = ()
    ) -> bool | None:
        """Ask the owner about a change or a payee as a bundle would, store the answer, and return it.

        Raise StateError for what can be approved only while a bundle is read.
        """
        subject, run = bytes.fromhex(entry.id), self._run
        if isinstance(entry, PayeeProposed):
            require_open(entry, consent=True)
        if isinstance(entry, MemberChange):
            answers = ask_about_changes(run, owner, subject)
            self._signer.refresh_backups(self._progress)
            return answers.get(subject)
        if isinstance(entry, RequestShown | WalletProposed | CopyAwaited) or (
            isinstance(entry, ChangeShown) and entry.own
        ):
            argument = f" {entry.id[:16]}" if isinstance(entry, RequestShown) else ""
            raise StateError(
                f"this can be approved only while its bundle is read; have an online device's owner export one "
                f"(offline export{argument}), and run `assent offline sign` with it here",
                code="command-not-applicable",
            )
        payees, peers = (
            read_payee_files(payee_files, self._signer.party.datadir.network, self._progress),
            run.node.policies.heard,
        )
        question = next((asked for asked in run.node.questions(run.now) if asked.subject == subject), None)
        if question is None:
            raise StateError("this no longer waits for your approval", code="command-not-applicable")
        heard = peers.heard.get(subject)
        approved = owner.consents(question if heard is None else peers.whole_question(heard, payees))
        if approved is not None:
            self._apply(Answer(subject, approved, payees=payees, has_read_all=True))
        return approved

    def refuse(self, entry: Matter | MemberChange) -> None:
        """Store the owner's refusal. Raise StateError if it comes too late, or is not this owner's to give."""
        subject = bytes.fromhex(entry.id)
        if isinstance(entry, RequestShown) and entry.state == State.MAY_BE_SIGNED:
            what, cancel = (
                ("text", "") if entry.proof else ("payment", ", and run `assent cancel` on the first device")
            )
            raise StateError(
                f"this device has signed that {what}, which cannot be taken back; to stop it, do not import the "
                f"answer{cancel}",
                code="command-not-applicable",
            )
        if isinstance(entry, PayeeProposed):
            require_open(entry, consent=False)
        self._apply(
            MembersAnswered(subject, False) if isinstance(entry, MemberChange) else Answer(subject, False)
        )
        if isinstance(entry, PayeeProposed):
            check_refusal(entry)

    def cancellation(self, entry: Matter | MemberChange) -> BundleResult | None:
        """Return the answer that tells the others of a policy change that was just refused, or None."""
        answer = answer_with_cancellations(self._run) if isinstance(entry, ChangeShown) else None
        if answer is None:
            return None
        return BundleResult(
            "answered", answer, self._signer.party.config.name, bytes.fromhex(entry.id), 0, {}
        )

    def _apply(self, answer: Answer | MembersAnswered) -> None:
        try:
            self._run.apply_owner_command(answer)
        except NothingToAnswer as why:
            raise StateError(str(why), code="command-not-applicable") from None

    @property
    def _queries(self) -> NodeQueries:
        party = self._signer.party
        return NodeQueries(self._run.node, party.roster_exact, self._signer.premises.judge, party.store.read)
