"""Decides what a proposed payee or change of amounts waits for at a node, or how it ends there.

It needs the consents and the cooldown of the node's own `change:`, and the node never counts itself as agreed.
"""

from __future__ import annotations

from msgspec.structs import replace

from cluster.protocol.machine.parts import Part
from cluster.protocol.machine.payee_sync import PayeeSync, lacks_consents
from cluster.protocol.machine.turn import Turn
from cluster.protocol.messages.payees import MAX_WORDS, PayeeProposal, PayeeReport, PayeeState
from cluster.protocol.records.clocks import RecoveredRecord
from cluster.protocol.records.journal import PolicyRecord
from cluster.protocol.records.log import NO_WALLET, Body
from cluster.protocol.records.members import NodeJoined
from cluster.protocol.records.payees import PayeeStatement, PayeeTimed
from cluster.protocol.requests.consenters import may_send
from cluster.protocol.requests.payee_book import Dossier
from cluster.protocol.requests.payee_proposals import (
    DISALLOWED,
    MAX_OPEN,
    UNCHANGED,
    Action,
    demands_of,
    needs_owner,
)
from cluster.protocol.requests.payee_words import (
    AFTER_EARLIER,
    ASKS_LATER,
    ASKS_NOW,
    AT_ONCE,
    CUT_OFF,
    LAST_APPROVAL,
    OWN_CHANGE,
    STARTS_WAIT,
)
from cluster.protocol.requests.policy_changes import rule_of
from cluster.protocol.requests.report_codes import CATCHING_UP
from cluster.signer.judge.profiles import Texts
from cluster.signer.node.policies.own_changes import is_set_at_once
from cluster.signer.node.policies.payees.payee_amounts import AmountEdits
from cluster.signer.node.policies.payees.payee_removals import Removals
from cluster.signer.node.policies.payees.payee_surroundings import Surroundings
from cluster.signer.node.policies.payees.payee_texts import paying_tiers, with_proposed
from cluster.signer.peers.ages import Age
from policy.budget.elapsed import Moment
from policy.profile.change_rule import ChangeRule
from policy.profile.profile import Profile


class PayeeRule(Part):
    """The base class of `PayeeHandler`: the state that records build, and the assessment of a proposal."""

    def __init__(self, node: Surroundings) -> None:
        self._node, self._me, self._roster, self._judge = node, node.me, node.roster, node.judge
        self.sync = PayeeSync(node.me)
        self.dossiers = self.sync.book.dossiers
        self.timed: dict[bytes, PayeeTimed] = {}
        self.ages: dict[bytes, Age] = {}
        """On a phone or an air-gapped signer, the age of each proposal as its peers report it."""
        self._amounts = AmountEdits(node, self.sync.book)
        self._removals = Removals(node, self.sync.book, self.timed)
        self._restored_ms = 0
        self._tightened_ms: dict[bytes, int] = {}
        """When the owner last tightened the policy of each wallet id."""
        self._tightened: set[tuple[bytes, bytes]] = set()
        """The id of each proposal with the wallet id of each policy that was tightened while it was pending."""
        self._previous: Body | None = None

    def apply(self, entry: Body, wallet_id: bytes) -> None:
        """Take a new or replayed record."""
        self.sync.book.apply(entry)
        match entry:
            case PayeeTimed():
                self.timed[entry.proposal_id] = entry
            case RecoveredRecord(confirmed=True):
                self._restored_ms = entry.at_ms
            case RecoveredRecord() | NodeJoined():
                self._restored_ms = max(self._restored_ms, entry.at_ms)
            case PolicyRecord() if is_set_at_once(entry, self._previous) and not self._was_proposed(entry):
                self._tightened_ms[wallet_id] = entry.at_ms
                self._tightened.update((dossier.id, wallet_id) for dossier in self.pending())
        self._previous = entry

    def _was_proposed(self, policy: PolicyRecord) -> bool:
        """Return True if a policy directly follows the end of its proposal to all nodes.

        The records must tell, because an owner can also tighten a policy while the node is stopped.
        """
        match self._previous:
            case PayeeStatement(at_ms=policy.at_ms, proposal_id=key) if key in self.dossiers:
                return self.state_of(self.dossiers[key]) == PayeeState.IN_FORCE
            case PayeeTimed(at_ms=policy.at_ms, proposal_id=key) if key in self.dossiers:
                return self.dossiers[key].kind is Action.REMOVE
        return False

    def state_of(self, dossier: Dossier) -> str:
        """Return a proposal's state at this node."""
        return dossier.state_at(self._me)

    def pending(self) -> list[Dossier]:
        """Return the proposals that have not ended at this node."""
        return [dossier for dossier in self.dossiers.values() if self.state_of(dossier) == PayeeState.PENDING]

    def age_ms(self, proposal_id: bytes, turn: Turn) -> int | None:
        """Return how long this node has known a proposal, or None if it does not or has cancelled it."""
        timed, dossier = self.timed.get(proposal_id), self.dossiers.get(proposal_id)
        if (
            timed is None
            or dossier is None
            or self.state_of(dossier) in {PayeeState.CANCELLED, PayeeState.REMOVED}
        ):
            return None
        since = Moment(timed.since_ms, timed.sure)
        return self._judge.corrections.elapsed_ms(since, self._judge.budget_time(turn.now))

    def _assess(self, dossier: Dossier, turn: Turn) -> PayeeReport:
        """Return how a pending addition or change of amounts ends now, or else what it waits for."""
        place, suspensions = self._node.place(dossier), self._judge.suspensions
        profile = None if place is None else self._judge.profiles.profile_for(place)
        rule = ChangeRule() if profile is None else rule_of(profile)
        for who in sorted(suspensions.heeded(dossier.said(yes=False), dossier.wallet_id)):
            if who in {self._me, dossier.proposer} or may_send(rule, self._roster, who, yes=False):
                return PayeeReport(PayeeState.CANCELLED, by=who)
        if (remover := self._removals.who_ended(dossier, rule)) is not None:
            return PayeeReport(PayeeState.CANCELLED, DISALLOWED, remover)
        if self._was_tightened_since(dossier, place, turn):
            return PayeeReport(PayeeState.CANCELLED, "tightened", self._me)
        if dossier.proposal.expires_at_ms <= self._latest_ms(turn):
            return PayeeReport(PayeeState.EXPIRED)
        faults = {
            "no-policy": profile is None,
            **(self._faults_of_payee(dossier, profile) if profile and dossier.kind is Action.ADD else {}),
            # A restored node no longer knows which ids have served.
            "before-recovery": dossier.proposal.made_at_ms <= self._restored_ms,
            "proposer": not suspensions.counted([dossier.proposer], dossier.wallet_id),
        }
        if profile is None or place is None or any(faults.values()):
            return PayeeReport(PayeeState.NOT_TAKEN, next(why for why, holds in faults.items() if holds))
        if dossier.kind is Action.AMOUNTS:
            return self._assess_amounts(dossier, place, profile, turn)
        return self._progress(dossier, profile, turn)

    def _was_tightened_since(self, dossier: Dossier, place: bytes | None, turn: Turn) -> bool:
        """Return True if the owner has tightened the policy while a proposal was pending, or withheld.

        Amounts that went up and down again equal the old ones, so a withheld proposal must not outlast that. A
        tightening that is dated after the proposal's arrival, but was stored before, came from a fast clock.
        """
        tightened_ms = self._tightened_ms.get(place or NO_WALLET, 0)
        seen_ms = self.timed[dossier.id].at_ms if dossier.id in self.timed else turn.now.wall_ms
        was_withheld = self._restored_ms < dossier.proposal.made_at_ms < tightened_ms <= seen_ms
        return (dossier.id, place) in self._tightened or (dossier.kind is Action.AMOUNTS and was_withheld)

    def _faults_of_payee(self, dossier: Dossier, profile: Profile) -> dict[str, bool]:
        namesakes = (
            it for it in self.sync.book.named(dossier.name) if self.state_of(it) == PayeeState.IN_FORCE
        )
        return {
            "no-list": not rule_of(profile).payees,
            "no-channels": not profile.channel_rules
            and any(address.startswith("offer:") for address in dossier.addresses),
            "name-taken": any(not it.is_same_payee(dossier.addresses) for it in namesakes),
        }

    def _assess_amounts(self, dossier: Dossier, place: bytes, profile: Profile, turn: Turn) -> PayeeReport:
        if self._amounts.is_overtaken(dossier, place, rule_of(profile)):
            return PayeeReport(PayeeState.NOT_TAKEN, "overtaken")
        edit = self._amounts.edit(dossier, place)
        if edit.texts is None and self._amounts.follows_pending(dossier):
            return self._progress(dossier, profile, turn, waits_for=AFTER_EARLIER)
        if edit.texts is None:
            return PayeeReport(
                PayeeState.IN_FORCE if edit.why == UNCHANGED else PayeeState.NOT_TAKEN, edit.why
            )
        if not edit.loosens and dossier.replies.get(self._me):
            return PayeeReport(PayeeState.IN_FORCE)  # as with `policy set`, only the owner tightens at once
        report = self._progress(dossier, profile, turn)
        return replace(report, why=AT_ONCE) if report.needs_owner and not edit.loosens else report

    def _progress(self, dossier: Dossier, profile: Profile, turn: Turn, waits_for: str = "") -> PayeeReport:
        rule, changes, roster = rule_of(profile), self._node.changes, self._roster
        if rule.cooldown_ms >= dossier.proposal.expires_at_ms - dossier.proposal.made_at_ms:
            return PayeeReport(PayeeState.NOT_TAKEN, "long-cooldown")
        agreed = self._judge.suspensions.counted(dossier.said(yes=True), dossier.wallet_id)
        # A payee that another node has removed again must not come in unseen at a node that was off.
        removers = self._judge.suspensions.heeded(dossier.nodes_in(PayeeState.REMOVED), dossier.wallet_id)
        owner = needs_owner(rule, roster, agreed) or bool(removers)
        owner |= dossier.kind is Action.AMOUNTS and not rule.amounts
        age_ms = self.ages.get(dossier.id, Age(0)).ms if changes.asks_again else self.age_ms(dossier.id, turn)
        wait_ms = max(0, rule.cooldown_ms - (age_ms or 0))
        if self._node.place(dossier) in map(self._judge.profiles.place, changes.pending):
            waits_for = OWN_CHANGE
        is_timed = not changes.asks_again or dossier.id in self.ages
        report = PayeeReport(
            PayeeState.PENDING,
            waits_for or (ASKS_LATER if changes.asks_again else "none"),
            due_ms=turn.now.wall_ms + wait_ms if is_timed else 0,
            needs_owner=changes.asks_again or (owner and self._me not in agreed),
            demands=tuple(sorted(demands_of(rule, roster, agreed), key=lambda it: not it.lacking))[
                :MAX_WORDS
            ],
            cancel=rule.cancel[:MAX_WORDS],
            tiers=tuple(paying_tiers(profile))[:MAX_WORDS] if dossier.kind is Action.ADD else (),
            consents=tuple(sorted(who[:8] for who in dossier.said(yes=True))),
        )
        if self._waits_from_consent(dossier) and self._me not in agreed:
            return replace(report, why=STARTS_WAIT, due_ms=0, needs_owner=True)
        if wait_ms or waits_for or not self._node.is_settled():
            return report
        if not changes.catch_up.may_ripen(rule.cooldown_ms):
            return self._behind(report, rule, turn)
        if changes.asks_again and not any(it.lacking for it in demands_of(rule, roster, agreed | {self._me})):
            return replace(report, why=LAST_APPROVAL)
        return report if lacks_consents(report) else PayeeReport(PayeeState.IN_FORCE)

    def _waits_from_consent(self, dossier: Dossier) -> bool:
        """Return True if an addition rests on this node's owner, so that it waits as her own change would.

        Otherwise a thief could let its cooldown pass, and her mistaken consent would leave no time to cancel.
        """
        place = self._node.place(dossier)
        profile = None if place is None else self._judge.profiles.profile_for(place)
        if profile is None or dossier.kind is not Action.ADD or self._node.changes.is_offline:
            return False
        agreed = self._judge.suspensions.counted(dossier.said(yes=True), dossier.wallet_id)
        return needs_owner(rule_of(profile), self._roster, agreed)

    def _behind(self, report: PayeeReport, rule: ChangeRule, turn: Turn) -> PayeeReport:
        """Return the receipt for a proposal whose cooldown has ended while this node may lack a cancellation."""
        changes = self._node.changes
        if changes.asks_again or lacks_consents(report):
            return report
        if changes.catch_up.is_cut_off:
            left_ms = changes.catch_up.left_ms(rule.cooldown_ms)
            return replace(report, why=CUT_OFF, due_ms=turn.now.wall_ms + left_ms)
        return replace(report, why=CATCHING_UP)

    def _why_unfit(self, dossier: Dossier, report: PayeeReport) -> str:
        """Return the code for why a proposal is turned away when it is first seen, or ""."""
        theirs = {  # repeated removals of one payee count once
            (it.wallet_id, it.addresses) if it.kind is Action.REMOVE else it.id
            for it in self.pending()
            if it.proposer == dossier.proposer
            and self._me in it.reports
            and self._bothers(it.reports[self._me])
        }
        if self._bothers(report) and len(theirs) >= MAX_OPEN:
            return "crowded"
        try:
            if dossier.kind is Action.ADD:
                self._texts_with(dossier, self._node.place(dossier) or NO_WALLET)
        except ValueError:
            return "policy-full"
        return ""

    def _texts_with(self, dossier: Dossier, place: bytes) -> Texts:
        """Return this node's texts with a proposal's payee or amounts. Raise ValueError if they do not fit."""
        if isinstance(dossier.proposal, PayeeProposal):
            return with_proposed(dossier.proposal, place, self._judge.profiles, self._node.editor.with_payee)
        if (texts := self._amounts.edit(dossier, place).texts) is None:
            raise ValueError("the amounts differ")
        return texts

    def _bothers(self, report: PayeeReport) -> bool:
        """Return True if a proposal counts as open. A node that was off may get many that have their consents."""
        return any(it.lacking for it in report.demands) or self._asks_owner(report)

    def _asks_owner(self, report: PayeeReport) -> bool:
        """Return True if this node's receipt asks for its owner now. A phone otherwise asks after the cooldown."""
        return report.needs_owner and (report.why in ASKS_NOW or not self._node.changes.asks_again)

    def _latest_ms(self, turn: Turn) -> int:
        """Return the time by which proposals expire. Setting the wall clock back must not revive one."""
        return max(turn.now.wall_ms, self._judge.budget_time(turn.now))
