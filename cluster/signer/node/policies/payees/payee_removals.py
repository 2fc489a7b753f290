"""Removes a payee from a node's policies at once, or says whom the removal waits for.

A party that may cancel changes at the node needs nobody else, but only for the list of `change.payees`, for a few
payees a day, and if the policy gets provably tighter. Anything else is for the node's owner.

Those bounds keep a thief from lifting a deny rule or emptying the list. A removal never expires and no reply takes it
back, or a thief could keep the payee at a node that was off. So a restored node may apply one that the others have
since lifted, which `assent status` reports as `stop-lifted`.
"""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import suppress
from dataclasses import dataclass

from msgspec.structs import replace

from cluster.protocol.board.payee_book import PayeeBook
from cluster.protocol.board.payee_dossier import Dossier
from cluster.protocol.board.payee_ends import Decisions
from cluster.protocol.board.payee_names import added_payees
from cluster.protocol.board.payee_words import AWAITS_POLICY, DAILY_LIMIT, LOOSENS, OWNER_ONLY
from cluster.protocol.machine.turn import Turn
from cluster.protocol.messages.changes.payees import MAX_PARTIES, MAX_WORDS, PayeeReport, PayeeState
from cluster.protocol.records.journal import GrantRevoked
from cluster.protocol.records.log import NO_WALLET
from cluster.protocol.records.signer.payees import PayeeTimed
from cluster.protocol.requests.changes.consenters import may_send
from cluster.protocol.requests.changes.payee_proposals import (
    MAX_REMOVED_A_DAY,
    NEEDS_PARTY,
    NO_PROPOSER,
    UNCHANGED,
    Action,
    demands_of,
)
from cluster.protocol.requests.changes.policy_changes import rule_of
from cluster.signer.judge.grants import ActiveGrant
from cluster.signer.judge.profiles import Texts, texts_of
from cluster.signer.node.policies.own_changes import DAY_MS
from cluster.signer.node.policies.payees.payee_surroundings import Surroundings
from cluster.signer.node.policies.payees.payee_texts import (
    is_in_growing_list,
    is_payee,
    removed_scripts,
    without_removed,
)
from policy.budget.elapsed import Moment
from policy.profile.change_rule import ChangeRule
from policy.profile.profile import Profile

_MAX_CACHED = 1_024


@dataclass(frozen=True, slots=True)
class _Edit:
    """A policy's texts without the payee. `is_whole` is False if a tier still names it."""

    texts: Texts
    loosens: bool
    is_whole: bool


@dataclass(frozen=True, slots=True)
class _Target:
    """One policy from which a removal takes `addresses`, which stand for `scripts`."""

    dossier: Dossier
    addresses: tuple[str, ...]
    scripts: frozenset[bytes]
    place: bytes


class Removals:
    """Applies removals. A removal's `PayeeTimed` record says when it last changed something at this node."""

    def __init__(self, node: Surroundings, book: PayeeBook, decisions: Decisions) -> None:
        self._node, self._book, self._decisions = node, book, decisions
        self._me, self._judge, self._timed = node.me, node.judge, decisions.timed
        self._edits: dict[tuple[tuple[str, ...], bytes, int, bool], _Edit | None] = {}

    # Queries.

    def ending(self, addition: Dossier, rule: ChangeRule) -> dict[bytes, bytes]:
        """Map each removal that an addition fails to name, and that ends it here, to a party that may cancel it."""
        removers = (
            (it.id, self._who_ends(it, addition, rule)) for it in reversed(self._book.unnamed_by(addition))
        )
        return {key: who for key, who in removers if who is not None}

    def _who_ends(self, removal: Dossier, addition: Dossier, rule: ChangeRule) -> bytes | None:
        if self._me in removal.changed_at() or len(self.witnesses(removal)) >= 2:
            return removal.proposer
        for who in sorted(self._parties(removal, addition.wallet_id)):
            if who in {self._me, addition.proposer} or may_send(rule, self._node.roster, who, yes=False):
                return who
        return None

    def witnesses(self, dossier: Dossier) -> frozenset[bytes]:
        """Return the other nodes that report a proposal in force, and that count here."""
        return self._judge.suspensions.heeded(dossier.changed_at(), dossier.wallet_id) - {self._me}

    def is_undone(self, dossier: Dossier) -> bool:
        """Return True if each policy has all the addresses of an applied removal again."""
        targets = self._targets(dossier)
        return bool(targets) and all(
            target.scripts <= self._profile(target.place).listed_scripts
            and all(self._is_listed(self._target(dossier, (it,), target.place)) for it in target.addresses)
            for target in targets
        )

    def stands(self, removal: Dossier, wallet_id: bytes, script: bytes, witnesses: int) -> bool:
        """Return True if a removal keeps a wallet from paying one of its scripts unasked.

        One for another wallet does so too, unless this wallet lists the payee itself. One by a party without the
        right counts once `witnesses` other nodes have applied it.
        """
        if removal.wallet_id not in {NO_WALLET, wallet_id}:
            return not self._pays(wallet_id, script) and self.stands(
                removal, removal.wallet_id, script, witnesses
            )
        if removal.state_at(self._me) in {PayeeState.REMOVED, PayeeState.CANCELLED}:
            return False
        places = {wallet_id, removal.wallet_id}
        if removal.state_at(self._me) == PayeeState.IN_FORCE and any(self._pays(it, script) for it in places):
            return False  # this part of it was added again
        profile = self._judge.profiles.profile_for(wallet_id)
        rule = ChangeRule() if profile is None else rule_of(profile)
        parties = self._parties(removal, wallet_id)
        may_remove = any(
            who == self._me or may_send(rule, self._node.roster, who, yes=False) for who in parties
        )
        return may_remove or self._me in removal.changed_at() or len(self.witnesses(removal)) >= witnesses

    def _pays(self, wallet_id: bytes, script: bytes) -> bool:
        profile, scripts = self._judge.profiles.profile_for(wallet_id), frozenset({script})
        return profile is not None and (is_payee(scripts, profile) or is_in_growing_list(scripts, profile))

    # Steps.

    def advance(self, dossier: Dossier, turn: Turn) -> PayeeReport:
        """Remove what may be removed now, and return this node's report."""
        if not self._judge.profiles.kept:  # a restored node may yet be given a policy with the payee
            return PayeeReport(PayeeState.PENDING, AWAITS_POLICY)
        if not self._is_vouched(dossier, [], turn) and not self._parties(dossier, dossier.wallet_id):
            return PayeeReport(PayeeState.NOT_TAKEN, NO_PROPOSER)
        if not (targets := self._targets(dossier)):
            return PayeeReport(PayeeState.NOT_TAKEN, "no-policy")
        if not (targets := list(self._not_added_again(targets))):
            return PayeeReport(PayeeState.REMOVED)
        is_vouched = self._is_vouched(dossier, targets, turn)
        for target in targets:
            self._remove(target, turn, is_vouched=is_vouched)
        left = [it for it in targets if self._is_listed(it) or self._grants(it, turn) or self._is_coming(it)]
        if not left:
            return PayeeReport(PayeeState.IN_FORCE, "none" if dossier.id in self._timed else UNCHANGED)
        return self._end(left, turn) or self._receipt(left[0], turn)

    def _is_vouched(self, dossier: Dossier, targets: list[_Target], turn: Turn) -> bool:
        """Return True if two other nodes' reports stand for a proposer who has left, or lift the daily limit.

        A node that was restored, or off for a month, gets many removals at once. The proposer chooses the date, so
        that must not outweigh this node's rule or its suspensions.
        """
        is_forgotten = dossier.made_at_ms <= self._node.past.restored_ms
        is_forgotten &= dossier.proposer not in self._judge.suspensions.keys
        was_missed = dossier.expires_at_ms <= turn.now.wall_ms and any(map(self._removers, targets))
        is_old = is_forgotten or was_missed or self._node.roster.standing(dossier.proposer).is_gone
        return is_old and len(self.witnesses(dossier)) >= 2

    def _remove(self, target: _Target, turn: Turn, *, is_vouched: bool) -> None:
        dossier, removers = target.dossier, self._removers(target)
        by_owner = dossier.replies.get(self._me, False)
        for change_id in self._own_changes(target) if by_owner or is_vouched or removers else ():
            by = self._me if by_owner else min(removers, default=dossier.proposer)
            self._node.changes.cancel(change_id, turn, by)
        is_allowed = is_vouched or bool(removers - {dossier.proposer})  # a second party lifts the daily limit
        is_allowed = is_allowed or (bool(removers) and not self._wait_ms(dossier, turn))
        if not by_owner and not (is_allowed and rule_of(self._profile(target.place)).payees):
            return
        for active in self._grants(target, turn):
            self._stamp(dossier, turn)
            turn.store(GrantRevoked(turn.now.wall_ms, active.grant.id), active.wallet_id)
            self._node.judge_again(turn)
        for for_owner in (False, True) if by_owner else (False,):
            edit = self._edit(target, for_owner=for_owner) if self._is_listed(target) else None
            if edit is not None and not edit.loosens:
                self._stamp(dossier, turn)  # directly before the policy, so that other proposals keep waiting
                self._node.changes.adopt(edit.texts, target.place, turn)
                self._node.judge_again(turn)

    def _stamp(self, dossier: Dossier, turn: Turn) -> None:
        since = self._judge.moment(turn.now)
        turn.store(PayeeTimed(turn.now.wall_ms, dossier.id, since.policy_ms, since.sure))

    def _end(self, left: list[_Target], turn: Turn) -> PayeeReport | None:
        """Return how a removal ends that has left the payee in these policies, or None if it waits."""
        dossier = left[0].dossier
        for who in (self._me, dossier.proposer):
            if dossier.replies.get(who) is False:
                return PayeeReport(PayeeState.CANCELLED, by=who)
        if not dossier.replies.get(self._me) and self._is_rationed(left[0], turn):
            return None
        edits = [(target, self._edit(target, for_owner=True)) for target in left if self._is_listed(target)]
        if not dossier.replies.get(self._me):
            is_hopeless = len(edits) == len(left) and all(edit is None for _, edit in edits)
            return PayeeReport(PayeeState.NOT_TAKEN, "cannot-edit") if is_hopeless else None
        try:
            for target, edit in edits:
                if edit is None or not edit.is_whole:
                    raise ValueError("a tier still names the payee")
                self._node.changes.propose(edit.texts, target.place, turn)
        except ValueError:
            return PayeeReport(PayeeState.NOT_TAKEN, "cannot-edit")
        return PayeeReport(PayeeState.NOT_TAKEN, "became-change")

    def _receipt(self, target: _Target, turn: Turn) -> PayeeReport:
        dossier, rule = target.dossier, rule_of(self._profile(target.place))
        roles = (replace(demand, lacking=0) for demand in demands_of(rule, self._node.roster, ()))
        receipt = PayeeReport(
            PayeeState.PENDING,
            demands=tuple(roles)[:MAX_WORDS],
            cancel=rule.cancel[:MAX_WORDS],
            consents=tuple(sorted(who[:8] for who in dossier.said(yes=True)))[:MAX_PARTIES],
        )
        if self._is_rationed(target, turn):
            return replace(receipt, why=DAILY_LIMIT, due_ms=turn.now.wall_ms + self._wait_ms(dossier, turn))
        by_party, by_owner = (self._edit(target, for_owner=for_owner) for for_owner in (False, True))
        if (by_party is not None and not by_party.loosens) or self._is_coming(target):
            return replace(receipt, why=NEEDS_PARTY, needs_owner=True)
        return replace(
            receipt, why=LOOSENS if by_owner and by_owner.loosens else OWNER_ONLY, needs_owner=True
        )

    # Who may remove, and how often.

    def _parties(self, dossier: Dossier, wallet_id: bytes) -> frozenset[bytes]:
        """Return who wants a removal and counts. A thief of the proposer's device must not take it back later."""
        return self._judge.suspensions.counted(dossier.consenters, wallet_id)

    def _removers(self, target: _Target) -> set[bytes]:
        rule = rule_of(self._profile(target.place))
        parties = self._parties(target.dossier, target.place)
        return {who for who in parties if may_send(rule, self._node.roster, who, yes=False)}

    def _is_rationed(self, target: _Target, turn: Turn) -> bool:
        is_alone = self._removers(target) == {target.dossier.proposer}
        may_remove = is_alone and bool(rule_of(self._profile(target.place)).payees)
        return may_remove and self._wait_ms(target.dossier, turn) > 0

    def _wait_ms(self, dossier: Dossier, turn: Turn) -> int:
        """Return how long a removal must wait, because its proposer has removed too many payees within a day."""
        if dossier.id in self._timed:
            return 0
        room = MAX_REMOVED_A_DAY - self._payee_count(dossier)
        for age_ms, earlier in sorted(self._removed_lately(dossier.proposer, turn), key=lambda pair: pair[0]):
            room -= self._payee_count(earlier)
            if room < 0:
                return DAY_MS - age_ms
        return 0

    def _removed_lately(self, proposer: bytes, turn: Turn) -> Iterator[tuple[int, Dossier]]:
        now_ms = self._judge.budget_time(turn.now)
        for key, timed in self._timed.items():
            dossier = self._book.dossiers.get(key)
            if dossier is not None and dossier.proposer == proposer and dossier.kind is Action.REMOVE:
                age_ms = self._judge.corrections.elapsed_ms(Moment(timed.since_ms, timed.sure), now_ms)
                if age_ms < DAY_MS:
                    yield age_ms, dossier

    def _payee_count(self, removal: Dossier) -> int:
        """Count the addresses of a removal, or 1 if they were added here as one payee."""
        if len(removal.addresses) == 1:
            return 1
        is_one = any(
            set(removal.addresses) <= set(payee.addresses) and self._me in payee.listed_at | payee.dropped_at
            for payee in added_payees(self._node.board)
        )
        return 1 if is_one else len(removal.addresses)

    # What is removed.

    def _not_added_again(self, targets: list[_Target]) -> Iterator[_Target]:
        """Yield the targets without what additions that name the removal have brought back."""
        for target in targets:
            added = self._decisions.lifted(target.dossier, target.place)
            if addresses := tuple(address for address in target.addresses if address not in added):
                yield self._target(target.dossier, addresses, target.place)

    def _targets(self, dossier: Dossier) -> list[_Target]:
        places = self._judge.profiles.kept if dossier.wallet_id == NO_WALLET else [self._node.place(dossier)]
        try:
            return [self._target(dossier, dossier.addresses, it) for it in places if it is not None]
        except ValueError:  # a descriptor with too few addresses
            return []

    def _target(self, dossier: Dossier, addresses: tuple[str, ...], place: bytes) -> _Target:
        return _Target(dossier, addresses, removed_scripts(addresses, self._profile(place)), place)

    def _is_coming(self, target: _Target) -> bool:
        """Return True if a change or an addition still waits that would list the payee."""
        rule = rule_of(self._profile(target.place))
        return bool(self._own_changes(target)) or any(
            addition.is_open_at(self._me)
            and self._node.place(addition) == target.place
            and not addition.scripts.isdisjoint(target.dossier.scripts)
            and target.dossier in self._book.unnamed_by(addition)
            and not self.ending(addition, rule)
            for addition in self._book.of_kind(Action.ADD)
        )

    def _own_changes(self, target: _Target) -> list[bytes]:
        """Return the waiting changes that would add the payee. One that only keeps it is overtaken by the removal."""
        profiles, ids = self._judge.profiles, list[bytes]()
        for wallet_id, pending in self._node.changes.pending.items():
            with suppress(ValueError):  # it no longer loads, so it will not take effect
                is_concerned = profiles.place(wallet_id) == target.place and not self._is_listed(target)
                if is_concerned and is_payee(target.scripts, profiles.read(pending.texts)):
                    ids.append(pending.terms.id)
        return ids

    def _profile(self, place: bytes) -> Profile:
        profile = self._judge.profiles.profile_for(place)
        assert profile is not None
        return profile

    def _is_listed(self, target: _Target) -> bool:
        profile = self._profile(target.place)
        return is_payee(target.scripts, profile) or is_in_growing_list(target.scripts, profile)

    def _grants(self, target: _Target, turn: Turn) -> list[ActiveGrant]:
        """Return the grants to the payee, which would go on paying it unasked."""
        return [
            active
            for active in self._judge.grants.all
            if active.grant.script in target.scripts
            and self._judge.profiles.place(active.wallet_id) == target.place
            and turn.now.wall_ms < active.grant.until_ms
        ]

    def _edit(self, target: _Target, *, for_owner: bool) -> _Edit | None:
        """Return a policy without the payee, or None if it is in no list that may and can be edited."""
        key = target.addresses, target.place, self._judge.profiles.version_for(target.place), for_owner
        if key not in self._edits:
            if len(self._edits) >= _MAX_CACHED:
                self._edits.clear()
            self._edits[key] = self._make_edit(target, for_owner=for_owner)
        return self._edits[key]

    def _make_edit(self, target: _Target, *, for_owner: bool) -> _Edit | None:
        profiles = self._judge.profiles
        if not for_owner and not rule_of(self._profile(target.place)).payees:
            return None
        try:
            texts = without_removed(
                target.addresses, target.place, profiles, self._node.editor, for_owner=for_owner
            )
            if texts == texts_of(profiles.kept[target.place]):
                return None
            is_whole = not is_payee(target.scripts, profiles.read_whole(texts))
            return _Edit(texts, profiles.weigh(texts, target.place).loosens, is_whole)
        except ValueError:
            return None
