"""Decides what a proposed payee or change of amounts waits for at a node, or how it ends there.

It needs the consents and the cooldown of the node's own `change:`, and the node never counts itself as agreed.

An id serves once, so a removed payee cannot be replayed. Dates order nothing: a proposal counts only if it names each
removal or lowering that binds the node. A payee that is listed already needs the same consents, or one device could
give it another supplier's name.

Proposed amounts wait even if they tighten, since a fee cap of 1 sat would stop all payments. The exception is a
lowering, which only lowers the caps of tiers that approve unasked. It never expires, so a node that was off for a
year still takes it.
"""

from __future__ import annotations

from msgspec.structs import replace

from cluster.protocol.board.payee_book import PayeeBook
from cluster.protocol.board.payee_dossier import Dossier
from cluster.protocol.board.payee_ends import Decisions
from cluster.protocol.board.payee_names import payees_named
from cluster.protocol.board.payee_words import (
    AFTER_EARLIER,
    ASKS_LATER,
    ASKS_NOW,
    AT_ONCE,
    AWAITS_POLICY,
    AWAITS_WALLET,
    CATCHING_UP,
    CUT_OFF,
    LAST_APPROVAL,
    ON_CONSENT,
    OTHER_AMOUNTS,
    OWN_CHANGE,
    STARTS_WAIT,
)
from cluster.protocol.board.vetoes import vouched_cancellers
from cluster.protocol.machine.parts import Part
from cluster.protocol.machine.turn import Turn
from cluster.protocol.messages.changes.payees import (
    MAX_PARTIES,
    MAX_UNNAMED,
    MAX_WORDS,
    PayeeReport,
    PayeeState,
    ProposedPayee,
)
from cluster.protocol.records.journal import PolicyRecord
from cluster.protocol.records.log import NO_WALLET
from cluster.protocol.requests.changes.consenters import may_send, roles_of
from cluster.protocol.requests.changes.payee_proposals import (
    DISALLOWED,
    MAX_OPEN,
    NO_PROPOSER,
    UNCHANGED,
    Action,
    demands_of,
    lacks_consents,
    needs_owner,
)
from cluster.protocol.requests.changes.policy_changes import rule_of
from cluster.signer.judge.profiles import Texts, texts_of
from cluster.signer.node.policies.payees.carried_permits import outlasts
from cluster.signer.node.policies.payees.payee_amounts import AmountEdit, AmountEdits
from cluster.signer.node.policies.payees.payee_removals import Removals
from cluster.signer.node.policies.payees.payee_surroundings import Surroundings
from cluster.signer.node.policies.payees.payee_texts import paying_tiers, with_proposed
from cluster.signer.node.policies.payees.policy_past import Tightening
from cluster.signer.peers.ages import Age
from policy.budget.elapsed import Moment
from policy.profile.change_rule import ChangeRule
from policy.profile.named_wallets import NamedWallet
from policy.profile.profile import Profile

TAKEN = PayeeReport(PayeeState.IN_FORCE)
"""The result of an assessment if the node must now change its policy."""


class PayeeRule(Part):
    """The base class of `PayeeHandler`: the assessment of an addition, a change of amounts and a lowering."""

    def __init__(self, node: Surroundings) -> None:
        self._node, self._me, self._roster, self._judge = node, node.me, node.roster, node.judge
        self.book = PayeeBook(node.board, node.judge.profiles.wallets.name_of)
        self.decisions = Decisions(self.book)
        self.timed = self.decisions.timed
        self.ages: dict[bytes, Age] = {}
        """On a phone or an air-gapped signer, the age of each proposal as its peers report it."""
        self._amounts = AmountEdits(node)
        self._removals = Removals(node, self.book, self.decisions)
        self._outlasted: set[tuple[bytes, bytes, bytes]] = set()
        """The id of a proposal, and the digests of the policy before and after a tightening that it outlasts."""

    @property
    def dossiers(self) -> dict[bytes, Dossier]:
        """The dossiers by id."""
        return self.book.dossiers

    def state_of(self, dossier: Dossier) -> str:
        """Return a proposal's state at this node."""
        return dossier.state_at(self._me)

    def pending(self) -> list[Dossier]:
        """Return the proposals that have not ended at this node."""
        return [dossier for dossier in self.dossiers.values() if dossier.is_open_at(self._me)]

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
        """Return how a pending addition, change of amounts or lowering ends now, or else what it waits for."""
        place = self._node.place(dossier)
        profile = None if place is None else self._judge.profiles.profile_for(place)
        rule = ChangeRule() if profile is None else rule_of(profile)
        if dossier.is_lowering:
            return self._assess_lowering(dossier, place, profile, turn)
        if cancelled := self._cancelled(dossier, rule):
            return cancelled
        if dossier.kind is Action.ADD and (removers := self._removals.ending(dossier, rule)):
            by = next(iter(removers.values()))
            return PayeeReport(PayeeState.CANCELLED, DISALLOWED, by, unnamed=tuple(removers)[:MAX_UNNAMED])
        if self._was_tightened_since(dossier, place):
            return PayeeReport(PayeeState.CANCELLED, "tightened", self._me)
        if dossier.has_expired(self._latest_ms(turn)):
            return PayeeReport(PayeeState.EXPIRED)
        faults = {
            "no-policy": profile is None,
            **(self._faults_of_payee(dossier, profile) if profile and dossier.kind is Action.ADD else {}),
            # A restored node no longer knows which ids have served, and a date in the future would outlast that.
            "before-recovery": dossier.made_at_ms <= self._node.past.restored_ms,
            "wrong-date": dossier.is_misdated,
            NO_PROPOSER: not self._judge.suspensions.counted([dossier.proposer], dossier.wallet_id),
        }
        if profile is None or place is None or any(faults.values()):
            return PayeeReport(PayeeState.NOT_TAKEN, next(why for why, holds in faults.items() if holds))
        if dossier.kind is Action.AMOUNTS:
            return self._assess_amounts(dossier, place, profile, turn)
        is_early = any(map(self._is_unfinished, _wallet_ids(dossier)))
        return self._progress(dossier, profile, turn, waits_for=AWAITS_WALLET if is_early else "")

    def _is_unfinished(self, wallet_id: bytes) -> bool:
        """Return True if a wallet lacks acknowledgements here. An air-gapped signer may get them after a proposal."""
        wallet = self._node.wallets.get(wallet_id)
        return wallet is not None and not wallet.may_receive and wallet.holders is None

    def _cancelled(self, dossier: Dossier, rule: ChangeRule) -> PayeeReport | None:
        heeded = self._roster.acting(dossier.said(yes=False), dossier.wallet_id)
        if heeded and not self._owner_loosens(dossier, rule):
            heeded = list(self._judge.suspensions.heeded(heeded, dossier.wallet_id))
        for who in sorted(heeded):
            if who in {self._me, dossier.proposer} or may_send(rule, self._roster, who, yes=False):
                return PayeeReport(PayeeState.CANCELLED, by=who)
        for who in vouched_cancellers(self._node.board, dossier.id, dossier.wallet_id):
            return PayeeReport(PayeeState.CANCELLED, by=who)
        return None

    def _owner_loosens(self, dossier: Dossier, rule: ChangeRule) -> bool:
        """Return True for a loosening that rests on this node's owner.

        A suspended member still cancels that, or a thief at this node would suspend the others first.
        """
        place = self._node.place(dossier)
        if place is None or dossier.is_stop or not needs_owner(rule, self._roster, self._agreed(dossier)):
            return False
        return dossier.kind is Action.ADD or (
            place in self._judge.profiles.kept and self._edit(dossier, place).loosens
        )

    def _was_tightened_since(self, dossier: Dossier, place: bytes | None) -> bool:
        """Return True if a tightening by the owner has ended a permit, while that was pending or withheld.

        Amounts that went up and down again equal the old ones, so a withheld proposal must not outlast that. A
        tightening that is dated after the proposal's arrival, but was stored before, came from a fast clock.
        """
        past, kept = self._node.past, dossier.statement
        if kept is None:
            return False
        may_be_withheld = dossier.kind is Action.AMOUNTS and past.restored_ms < dossier.made_at_ms
        for tightening in past.tightenings.get(place or NO_WALLET, ()):
            if kept.number <= tightening.number:
                if not self._outlasts(dossier, tightening):
                    return True
            elif may_be_withheld and dossier.made_at_ms < tightening.new.at_ms <= kept.stored_ms:
                return True
        return False

    def _outlasts(self, dossier: Dossier, tightening: Tightening) -> bool:
        old, new = tightening.old, tightening.new
        if old is None or old.digest != new.previous:  # a snapshot has archived it
            return False
        key = dossier.id, old.digest, new.digest
        if key not in self._outlasted:
            if not outlasts(dossier, texts_of(old), texts_of(new), self._judge.profiles, self._node.editor):
                return False
            self._outlasted.add(key)
        return True

    def needs_policy(self, policy: PolicyRecord) -> bool:
        """Return True if a start needs an earlier policy, to decide again that a proposal outlasts a tightening."""
        waiting = {dossier.id for dossier in self.pending()}
        return any(key in waiting and policy.digest in digests for key, *digests in self._outlasted)

    def _faults_of_payee(self, dossier: Dossier, profile: Profile) -> dict[str, bool]:
        namesakes = (it for it in payees_named(self._node.board, dossier.name) if self._me in it.listed_at)
        known = self._judge.profiles.wallets
        return {
            "no-list": not rule_of(profile).payees,
            "no-channels": not profile.channel_rules
            and any(address.startswith("offer:") for address in dossier.addresses),
            "not-our-wallet": not all(
                known.name_of(key) or self._is_unfinished(key) for key in _wallet_ids(dossier)
            ),
            "name-taken": any(not dossier.is_same_payee(it.addresses) for it in namesakes),
        }

    def _assess_amounts(self, dossier: Dossier, place: bytes, profile: Profile, turn: Turn) -> PayeeReport:
        rule = rule_of(profile)
        lowerings = (it for it in self.book.unnamed_by(dossier) if self._node.place(it) == place)
        unnamed = tuple(lowering.id for lowering in lowerings if self._binds(lowering, rule))
        if unnamed or self._is_overridden(dossier, rule):
            return PayeeReport(PayeeState.NOT_TAKEN, "overtaken", unnamed=unnamed[-MAX_UNNAMED:])
        edit = self._edit(dossier, place)
        earlier = (self.dossiers.get(key) for key in dossier.after)
        follows_pending = any(it and not it.is_stop and it.is_open_at(self._me) for it in earlier)
        if edit.why != "none" and follows_pending:  # a node that was off gets both
            return self._progress(dossier, profile, turn, waits_for=AFTER_EARLIER)
        if edit.texts is None:
            return _without_edit(edit)
        if not edit.loosens and dossier.replies.get(self._me):
            return TAKEN  # as with `policy set`, only the owner tightens at once
        differs = edit.why == OTHER_AMOUNTS
        report = self._progress(dossier, profile, turn, is_for_owner=differs)
        if report.needs_owner and not edit.loosens:
            return replace(report, why=AT_ONCE)
        return (
            replace(report, why=OTHER_AMOUNTS)
            if report.needs_owner and differs and report.why == "none"
            else report
        )

    def _is_overridden(self, dossier: Dossier, rule: ChangeRule) -> bool:
        """Return True if amounts that name these have taken effect. Up and down, they equal the old ones."""
        later = (self.dossiers.get(kept.id) for kept in self._node.board.naming(dossier.id))
        ended = (it for it in later if it and it.kind is Action.AMOUNTS and not it.is_open_at(self._me))
        return any(
            self._me in it.changed_at()
            or len(self._removals.witnesses(it)) >= 2
            or (self.state_of(it) == PayeeState.IN_FORCE and self._is_agreed(it, rule))
            for it in ended
        )

    def _assess_lowering(
        self, dossier: Dossier, place: bytes | None, profile: Profile | None, turn: Turn
    ) -> PayeeReport:
        if not self._judge.profiles.kept:  # a restored node may yet be given a policy with the higher amount
            return PayeeReport(PayeeState.PENDING, AWAITS_POLICY)
        if place is None or profile is None:
            return PayeeReport(PayeeState.NOT_TAKEN, "no-policy")
        if dossier.subjects <= self.decisions.lifted(dossier, place):
            return PayeeReport(PayeeState.REMOVED)
        edit, rule = self._edit(dossier, place), rule_of(profile)
        if edit.texts is None:
            return _without_edit(edit)
        # No cancellation takes it back, or a thief could keep the higher amount at a node that was off.
        if edit.needs_no_cooldown and self._binds(dossier, rule):
            return TAKEN
        if not edit.loosens and dossier.replies.get(self._me):
            return TAKEN
        if cancelled := self._cancelled(dossier, rule):
            return cancelled
        if not self._agreed(dossier):
            return PayeeReport(PayeeState.NOT_TAKEN, NO_PROPOSER)
        if edit.needs_no_cooldown:
            report = self._waiting(dossier, profile, is_for_owner=False)
            return replace(report, why=AT_ONCE if report.needs_owner else ON_CONSENT)
        # Here it is a permit, and its cancellations may have expired.
        is_recent = (
            self._node.past.restored_ms < dossier.made_at_ms and self._latest_ms(turn) < dossier.expires_at_ms
        )
        return self._progress(dossier, profile, turn, is_for_owner=dossier.is_misdated or not is_recent)

    def _binds(self, lowering: Dossier, rule: ChangeRule) -> bool:
        """Return True if a lowering is a stop here. Two nodes can vouch for consents that do not count here."""
        if self._me in lowering.changed_at() or lowering.replies.get(self._me):
            return True
        counted = self._judge.suspensions.counted(lowering.consenters, lowering.wallet_id)
        lacks_one = not counted.issuperset(lowering.consenters)
        is_vouched = rule.amounts and lacks_one and len(self._removals.witnesses(lowering)) >= 2
        return is_vouched or self._is_agreed(lowering, rule)

    def _is_agreed(self, amounts: Dossier, rule: ChangeRule) -> bool:
        """Return True if amounts have had the consents that this node demands."""
        agreed = self._judge.suspensions.counted(amounts.consenters, amounts.wallet_id)
        is_met = not any(demand.lacking for demand in demands_of(rule, self._roster, agreed))
        return is_met and (
            self._me in agreed or (rule.amounts and not needs_owner(rule, self._roster, agreed))
        )

    def _agreed(self, dossier: Dossier) -> frozenset[bytes]:
        return self._judge.suspensions.counted(dossier.said(yes=True), dossier.wallet_id)

    def _edit(self, dossier: Dossier, place: bytes) -> AmountEdit:
        lifted = self.decisions.lifted(dossier, place) if dossier.is_lowering else frozenset[str]()
        return self._amounts.edit(dossier, place, lifted)

    def _waiting(self, dossier: Dossier, profile: Profile, *, is_for_owner: bool) -> PayeeReport:
        """Return a report of the consents that a proposal has and lacks."""
        rule, agreed = rule_of(profile), self._agreed(dossier)
        is_for_owner |= needs_owner(rule, self._roster, agreed)
        is_for_owner |= dossier.kind is Action.AMOUNTS and not rule.amounts
        demands = sorted(demands_of(rule, self._roster, agreed), key=lambda demand: not demand.lacking)
        return PayeeReport(
            PayeeState.PENDING,
            needs_owner=is_for_owner and self._me not in agreed,
            demands=tuple(demands[:MAX_WORDS]),
            cancel=rule.cancel[:MAX_WORDS],
            tiers=tuple(paying_tiers(profile))[:MAX_WORDS] if dossier.kind is Action.ADD else (),
            consents=tuple(sorted(who[:8] for who in dossier.said(yes=True)))[:MAX_PARTIES],
        )

    def _progress(
        self,
        dossier: Dossier,
        profile: Profile,
        turn: Turn,
        waits_for: str = "",
        *,
        is_for_owner: bool = False,
    ) -> PayeeReport:
        rule, changes, roster = rule_of(profile), self._node.changes, self._roster
        if rule.cooldown_ms >= dossier.expires_at_ms - dossier.made_at_ms and not dossier.is_stop:
            return PayeeReport(PayeeState.NOT_TAKEN, "long-cooldown")
        agreed = self._agreed(dossier)
        # A payee that another node has removed again must not come in unseen at a node that was off.
        removers = self._judge.suspensions.heeded(dossier.nodes_in(PayeeState.REMOVED), dossier.wallet_id)
        report = self._waiting(dossier, profile, is_for_owner=is_for_owner or bool(removers))
        age_ms = self.ages.get(dossier.id, Age(0)).ms if changes.asks_again else self.age_ms(dossier.id, turn)
        wait_ms = max(0, rule.cooldown_ms - (age_ms or 0))
        if self._node.place(dossier) in map(self._judge.profiles.place, changes.pending):
            waits_for = OWN_CHANGE
        is_timed = not changes.asks_again or dossier.id in self.ages
        report = replace(
            report,
            why=waits_for or (ASKS_LATER if changes.asks_again else "none"),
            due_ms=turn.now.wall_ms + wait_ms if is_timed else 0,
            needs_owner=changes.asks_again or report.needs_owner,
        )
        if self._waits_from_consent(dossier) and self._me not in agreed:
            return replace(report, why=STARTS_WAIT, due_ms=0, needs_owner=True)
        if wait_ms or waits_for or not self._node.is_settled():
            return report
        if not changes.catch_up.may_ripen(rule.cooldown_ms):
            return self._behind(report, rule, turn)
        if changes.asks_again and not any(it.lacking for it in demands_of(rule, roster, agreed | {self._me})):
            return replace(report, why=LAST_APPROVAL)
        return report if lacks_consents(report) else TAKEN

    def _waits_from_consent(self, dossier: Dossier) -> bool:
        """Return True if an addition rests on this node's owner, so that it waits as her own change would.

        Otherwise a thief could let its cooldown pass, and her mistaken consent would leave no time to cancel.
        """
        place = self._node.place(dossier)
        profile = None if place is None else self._judge.profiles.profile_for(place)
        if profile is None or dossier.kind is not Action.ADD:
            return False
        rule, agreed = rule_of(profile), self._agreed(dossier)
        lacking = (it for it in demands_of(rule, self._roster, agreed - {self._me}) if it.lacking)
        is_demanded = any(it.of_nodes and it.role in roles_of(self._roster, self._me) for it in lacking)
        return is_demanded or needs_owner(rule, self._roster, agreed)

    def _behind(self, report: PayeeReport, rule: ChangeRule, turn: Turn) -> PayeeReport:
        """Return the report for a proposal whose cooldown has ended while this node may lack a cancellation."""
        changes = self._node.changes
        if changes.asks_again or lacks_consents(report):
            return report
        if changes.catch_up.is_cut_off:
            left_ms = changes.catch_up.left_ms(rule.cooldown_ms)
            return replace(report, why=CUT_OFF, due_ms=turn.now.wall_ms + left_ms)
        return replace(report, why=CATCHING_UP)

    def _why_unfit(self, dossier: Dossier, report: PayeeReport) -> str:
        """Return the code for why a proposal is turned away when it is first seen, or ""."""
        if dossier.is_stop:  # a node that was off may get many before their consents
            return ""
        theirs = (it for it in self.pending() if it.proposer == dossier.proposer and not it.is_stop)
        reports = (it.reports[self._me] for it in theirs if self._me in it.reports)
        if self._bothers(report) and sum(map(self._bothers, reports)) >= MAX_OPEN:
            return "crowded"
        try:
            if dossier.kind is Action.ADD:
                self._texts_with(dossier, self._node.place(dossier) or NO_WALLET)
        except ValueError:
            return "policy-full"
        return ""

    def _texts_with(self, dossier: Dossier, place: bytes) -> Texts:
        """Return this node's texts with a proposal's payee or amounts. Raise ValueError if they do not fit."""
        if dossier.kind is Action.ADD:
            payee = ProposedPayee(dossier.addresses, dossier.name)
            profiles = self._judge.profiles
            return with_proposed(
                payee, texts_of(profiles.kept[place]), profiles, self._node.editor.with_payee
            )
        if (texts := self._edit(dossier, place).texts) is None:
            raise ValueError("the amounts differ")
        return texts

    def _bothers(self, report: PayeeReport) -> bool:
        """Return True if a proposal counts as open. A node that was off may get many that have their consents."""
        return any(it.lacking for it in report.demands) or self._asks_owner(report)

    def _asks_owner(self, report: PayeeReport) -> bool:
        """Return True if this node's report asks for its owner now. A phone otherwise asks after the cooldown."""
        return report.needs_owner and (report.why in ASKS_NOW or not self._node.changes.asks_again)

    def _latest_ms(self, turn: Turn) -> int:
        """Return the time by which proposals expire. Setting the wall clock back must not revive one."""
        return max(turn.now.wall_ms, self._judge.budget_time(turn.now))


def _wallet_ids(addition: Dossier) -> list[bytes]:
    return [wallet.id for wallet in map(NamedWallet.read, addition.addresses) if wallet is not None]


def _without_edit(edit: AmountEdit) -> PayeeReport:
    return PayeeReport(PayeeState.IN_FORCE if edit.why == UNCHANGED else PayeeState.NOT_TAKEN, edit.why)
