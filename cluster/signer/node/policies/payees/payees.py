"""A node's handling of proposals to all nodes, which add a payee, remove one, or change amounts.

The node trusts only signatures, and edits its own text once `PayeeRule` or `Removals` allows it.
Its end of a proposal is stored, so an id serves once.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable, Iterable, Iterator
from contextlib import suppress

from msgspec.structs import replace

from cluster.protocol.board.payee_dossier import Dossier
from cluster.protocol.board.payee_drafts import Draft, propose
from cluster.protocol.board.payee_ends import report_of
from cluster.protocol.board.payee_names import sign_name
from cluster.protocol.board.payee_words import (
    LAST_APPROVAL,
    OTHER_AMOUNTS,
    PARTLY,
    amount_line,
    describe_payee,
    headline,
    shape_of,
    stopped_before,
    title,
)
from cluster.protocol.board.statements import Kept
from cluster.protocol.board.vetoes import vouch
from cluster.protocol.machine.step import ApprovalPrompt, Notice, Now
from cluster.protocol.machine.turn import Turn
from cluster.protocol.messages.changes.board import StatementKind
from cluster.protocol.messages.changes.payees import MAX_WORDS, PayeeName, PayeeReport, PayeeState
from cluster.protocol.messages.spending.signing import MAX_TOLD_SECONDS, PayeeRemoved
from cluster.protocol.records.journal import PolicyRecord, WalletRecord
from cluster.protocol.records.log import NO_WALLET, Body
from cluster.protocol.records.signer.payees import LIFE_MS, PayeeTimed
from cluster.protocol.requests.changes.amount_changes import amount_changes
from cluster.protocol.requests.changes.consenters import may_send
from cluster.protocol.requests.changes.payee_proposals import MAX_OPEN, NO_PROPOSER, Action, rule_in
from cluster.protocol.requests.changes.policy_changes import rule_of
from cluster.protocol.requests.precedents import paid_outputs
from cluster.protocol.requests.subject import Subject
from cluster.signer.judge.profiles import texts_of
from cluster.signer.node.policies.payees.payee_rule import TAKEN, PayeeRule
from cluster.signer.node.policies.payees.payee_surroundings import Surroundings
from cluster.signer.node.policies.payees.payee_texts import is_among
from cluster.signer.node.policies.payees.stop_queue import TURN_MS, StopQueue
from cluster.signer.peers.ages import Age, AgeHandler
from policy.profile.named_wallets import NamedWallet
from policy.profile.wording import utc_date

_FORGET_EVERY_MS = 3_600_000


class PayeeHandler(PayeeRule):
    """Reports on each proposal on the board, and applies those that have met the policy's rule."""

    def __init__(self, node: Surroundings) -> None:
        super().__init__(node)
        self._is_clock_checked = True
        self._asked: set[bytes] = set()
        self._open: dict[bytes, None] = {}
        """The ids of the pending proposals, the least recently assessed first."""
        self._queue = StopQueue(self._is_backed)
        self._may_be_undone = True
        self._forgotten_ms: int | None = None
        node.board.watch([StatementKind.PAYEE_NAME], lambda stored, turn: self._check_again())

    def _check_again(self) -> None:
        self._may_be_undone = True

    def apply(self, entry: Body, wallet_id: bytes) -> None:
        """Take a new or replayed record."""
        self.decisions.apply(entry, wallet_id)
        self._may_be_undone |= isinstance(entry, PolicyRecord)
        if isinstance(entry, WalletRecord):  # a newcomer may have had the wallet's stops first
            waited = (key for key, end in self.decisions.ends.items() if end.why == "no-policy")
            self.book.touched.update(dict.fromkeys(waited))

    def needs(self, entry: Body, wallet_id: bytes) -> bool:
        """Return False for a record of a proposal that expired long ago."""
        return self.decisions.needs(entry)

    # Queries.

    def ages_for(self, peer: bytes, turn: Turn) -> Iterator[tuple[bytes, int]]:
        """Yield the id and age of each proposal that an air-gapped signer has not ended, the most advanced first.

        Its owner's consent to a payee has an age too.
        """
        now_ms = self._judge.budget_time(turn.now)
        unexpired = (it for it in self.dossiers.values() if it.expires_at_ms > turn.now.wall_ms)
        for dossier in sorted(unexpired, key=lambda it: self.state_of(it) != PayeeState.IN_FORCE):
            if dossier.is_open_at(peer) and (age_ms := self.age_ms(dossier.id, turn)) is not None:
                yield dossier.id, age_ms
                if dossier.kind is Action.ADD and (consent := self._consent(dossier, peer)):
                    yield consent.id, self._judge.corrections.elapsed_ms(consent.since, now_ms)

    def waits_since(self, dossier: Dossier) -> bytes:
        """Return the id of the statement with which a proposal's cooldown begins at this air-gapped signer."""
        consent = self._consent(dossier, self._me) if self._waits_from_consent(dossier) else None
        return dossier.id if consent is None else consent.id

    def _consent(self, dossier: Dossier, node: bytes) -> Kept | None:
        """Return a node's consent. If a restore has made it sign two, every machine picks the same."""
        consents = (it for it in self._node.board.on(StatementKind.CONSENT, dossier.id) if it.author == node)
        return min(consents, key=lambda it: it.id, default=None)

    def removals_of(
        self, wallet_id: bytes, payees: Iterable[bytes], witnesses: int = 2
    ) -> dict[bytes, Dossier]:
        """Return each payee that was removed for a wallet and is not listed again, with its latest removal."""
        if not self.book.has_removals:
            return {}
        wallets = self._node.judge.profiles.wallets
        placeholders = {key: NamedWallet(key).placeholder for key in wallets.wallets}
        removed_wallets = {
            key: script for key, script in placeholders.items() if self.book.removals_of([script])
        }

        def listed_as(payee: bytes) -> list[bytes]:
            return [
                *(it for key, it in removed_wallets.items() if wallets.has(key, payee) is not False),
                payee,
            ]

        return {
            payee: removal
            for payee in payees
            for script in listed_as(payee)
            for removal in self.book.removals_of([script])
            if self._removals.stands(removal, wallet_id, script, witnesses)
        }

    def removed_among(self, subject: Subject) -> PayeeRemoved | None:
        """Describe the first of a request's payees that was removed. One other node's word is enough to warn."""
        payees = [output.payee for output in paid_outputs(subject.spend)]
        removals = self.removals_of(subject.wallet.wallet_id, payees, witnesses=1)
        for output in (it for it in paid_outputs(subject.spend) if it.payee in removals):
            removal = removals[output.payee]
            at_s = min(removal.made_at_ms // 1000, MAX_TOLD_SECONDS)
            return PayeeRemoved(output.index, len(removals) - 1, at_s, removal.proposer[:8])
        return None

    def is_asked(self, dossier: Dossier, wall_ms: int) -> bool:
        """Return True if this node or another waits for the consent of this node's owner."""
        own = dossier.reports.get(self._me)
        if own is not None and self._asks_owner(own):
            return True
        return dossier.awaits(self._me, self._roster, wall_ms)

    def rights(self, dossier: Dossier, wall_ms: int) -> list[str]:
        """Return how this node's owner may reply: `consent`, `cancel`, both or none."""
        said, is_pending = dossier.replies.get(self._me), self.state_of(dossier) == PayeeState.PENDING
        if said is False or dossier.has_expired(wall_ms):
            return []
        rules = [rule_in(report) for report in dossier.waiting().values()]
        may_consent = self.is_asked(dossier, wall_ms) or (is_pending and said is None)
        if dossier.kind is Action.REMOVE:  # only a node's owner and the proposer can stop one that waits
            is_own = self._me == dossier.proposer and bool(rules)
            may_confirm = said is None and any(
                dossier.is_open_at(node.identity) for node in self._roster.nodes
            )
            return ["consent"] * (may_consent or may_confirm) + ["cancel"] * (is_pending or is_own)
        may_cancel = any(
            self._me == dossier.proposer or may_send(it, self._roster, self._me, False) for it in rules
        )
        return ["consent"] * may_consent + ["cancel"] * (is_pending or may_cancel)

    def asked(self, wall_ms: int) -> list[Dossier]:
        """Return the proposals that wait for the owner. Of one proposer's stops, only a few at a time do."""
        stops = defaultdict[bytes, set[object]](set)
        asked = []
        for dossier in (it for it in self.dossiers.values() if self.is_asked(it, wall_ms)):
            theirs, content = stops[dossier.proposer], (dossier.wallet_id, dossier.addresses, dossier.parts)
            if not dossier.is_stop:
                asked.append(dossier)
            elif len(theirs) < MAX_OPEN and content not in theirs:
                theirs.add(content)
                asked.append(dossier)
        return asked

    def questions(self, now: Now) -> Iterator[ApprovalPrompt]:
        """Yield a prompt for each proposal that waits for the owner."""
        return (self._question(dossier, now.wall_ms) for dossier in self.asked(now.wall_ms))

    def _question(self, dossier: Dossier, wall_ms: int) -> ApprovalPrompt:
        until_ms = wall_ms + LIFE_MS if dossier.is_stop else dossier.expires_at_ms
        return ApprovalPrompt(
            dossier.id, self.wallet_name(dossier) or "", tuple(self.lines(dossier, wall_ms)), until_ms
        )

    def lines(self, dossier: Dossier, wall_ms: int, date: Callable[[int], str] = utc_date) -> list[str]:
        """Describe a proposal for the owner."""
        lines = describe_payee(
            dossier, self._roster, self.wallet_name(dossier), wall_ms, date, self._node.wallets.values()
        )
        lines += [*stopped_before(dossier, self.book, date), *self.own_amounts(dossier)]
        if (own := dossier.reports.get(self._me)) is not None and own.why == LAST_APPROVAL:
            witnesses = " and ".join(self.timed_by(dossier))
            lines.append(
                f"{witnesses or 'this device'} timed the cooldown, and the proposal is dated "
                f"{date(dossier.made_at_ms)}; approve it only if that fits your own calendar"
            )
        return lines

    def own_amounts(self, dossier: Dossier) -> list[str]:
        """Describe what pending amounts do only here: end a waiting policy, or replace other amounts than they show."""
        place = self._node.place(dossier)
        if dossier.kind is not Action.AMOUNTS or place is None or not dossier.is_open_at(self._me):
            return []
        if (edit := self._edit(dossier, place)).texts is None:
            return []
        ended = [
            f"this ends the looser policy {change.terms.id.hex()[:16]} that waits on this node; propose it again later"
            for change in self._node.changes.ended_by(edit.texts, place)
        ]
        if edit.why != OTHER_AMOUNTS:
            return ended
        changes = amount_changes(edit.parts, shape_of(dossier.wallet_id, self._node.wallets.values()))
        return [*ended, *(f"this node has other amounts; here, {amount_line(change)}" for change in changes)]

    def lifted_elsewhere(self) -> list[Dossier]:
        """Return the stops that this node obeys and most of the others have lifted, unless a permit for that waits."""
        mended = {key for dossier in self.pending() for key in dossier.after}
        stops = []
        for stop in (it for it in self.dossiers.values() if it.is_stop and it.id not in mended):
            lifters = self._judge.suspensions.heeded(stop.nodes_in(PayeeState.REMOVED), stop.wallet_id)
            if self._me in stop.changed_at() and len(lifters) > len(self._removals.witnesses(stop)):
                stops.append(stop)
        return stops

    def timed_by(self, dossier: Dossier) -> list[str]:
        """Return the names of the other nodes that have timed a proposal's cooldown for this one."""
        return list(map(self._roster.name_of, self.ages.get(dossier.id, Age(0)).witnesses))

    def wallet_name(self, dossier: Dossier) -> str | None:
        """Return the name of a proposal's wallet, or None for the default policies."""
        return self._wallet_name(dossier.wallet_id)

    def _wallet_name(self, wallet_id: bytes) -> str | None:
        wallet = self._node.wallets.get(wallet_id)
        unknown = None if wallet_id == NO_WALLET else wallet_id.hex()[:16]
        return unknown if wallet is None else wallet.charter.name

    # Owner commands.

    def propose(self, draft: Draft, turn: Turn) -> Dossier:
        """Make the owner's proposal, or consent if the same is pending. Raise UsageError if that is impossible."""
        dossier = propose(draft, self.book, turn)
        if "consent" in self.rights(dossier, turn.now.wall_ms):
            self._reply(dossier, True, turn)
        return dossier

    def answer(self, proposal_id: bytes, yes: bool, turn: Turn) -> None:
        """Store the owner's consent or cancellation. Raise ValueError if it is too late."""
        dossier, wall_ms = self.dossiers[proposal_id], turn.now.wall_ms
        is_repeat = dossier.replies.get(self._me) is yes and self.state_of(dossier) == (
            PayeeState.PENDING if yes else PayeeState.CANCELLED
        )
        if not is_repeat and ("consent" if yes else "cancel") not in self.rights(dossier, wall_ms):
            state = self.state_of(dossier).replace("-", " ")
            raise ValueError(
                f"{title(dossier.kind, dossier.id.hex())} is {state} here, so it can no longer be answered"
            )
        was_shown_ripe = (own := dossier.reports.get(self._me)) is not None and own.why == LAST_APPROVAL
        self._reply(dossier, yes, turn)
        if yes and was_shown_ripe and self._assess(dossier, turn).why == LAST_APPROVAL:
            self._apply(dossier, turn)

    def _reply(self, dossier: Dossier, yes: bool, turn: Turn) -> None:
        is_first_consent = yes and self._me not in dossier.replies
        if is_first_consent and dossier.id in self.timed and self._waits_from_consent(dossier):
            self._start_cooldown(dossier, turn)
            self.ages.pop(dossier.id, None)
        self.book.reply(dossier, yes, turn)

    def _start_cooldown(self, dossier: Dossier, turn: Turn) -> None:
        since, earlier = self._judge.moment(turn.now), self.timed.get(dossier.id)
        at_ms = max(
            turn.now.wall_ms, 0 if earlier is None else earlier.at_ms
        )  # a phone's clock can be set back
        turn.store(PayeeTimed(at_ms, dossier.id, since.policy_ms, since.sure))

    # Messages and timers.

    def time_on_phone(self, peers: AgeHandler, is_clock_checked: bool, turn: Turn) -> None:
        """Take the ages from the peers. A thief can set the wall clock, so it counts only if a coordinator's agrees."""
        self._is_clock_checked, self.ages = is_clock_checked, {}
        for dossier in (it for it in self.pending() if it.id in self.timed):
            own_ms = turn.now.wall_ms - self.timed[dossier.id].at_ms
            if age := peers.age_of(dossier.id, own_ms, own_ms if is_clock_checked else None):
                self.ages[dossier.id] = age

    def tick(self, turn: Turn) -> int | None:
        """Advance each pending proposal, and report on it. Return the next deadline."""
        has_news = self._take_news(turn)
        if self._may_be_undone:
            self._note_undone(turn)
        # Stops come first, so that no permit which fails to name them takes effect.
        due = sorted(
            self._due(has_news, turn),
            key=lambda it: (not it.is_stop, it.statement.number if it.statement else 0),
        )
        for dossier in due:
            self._advance(dossier, turn)
        if any(it.kind is Action.REMOVE and not it.is_open_at(self._me) for it in due):
            self._node.judge_again(turn)  # the verdicts of waiting requests now warn of the payee
        if self._may_be_undone:
            self._note_undone(turn)
        if due or has_news:
            self._ask(turn)
        if self._forgotten_ms is None or turn.now.monotonic_ms - self._forgotten_ms >= _FORGET_EVERY_MS:
            self._forgotten_ms = turn.now.monotonic_ms
            self.decisions.forget(self._judge.budget_time(turn.now))
        waits_ms = [self.dossiers[key].reports[self._me].due_ms - turn.now.wall_ms for key in self._open]
        if self._queue.unread:
            waits_ms.append(TURN_MS)
        return min((turn.now.monotonic_ms + wait_ms for wait_ms in waits_ms if wait_ms > 0), default=None)

    def _take_news(self, turn: Turn) -> set[bytes]:
        """Return the ids of the dossiers with new statements. Those that have not ended for good are now open."""
        self.book.refresh()
        touched = [self.dossiers[key] for key in self.book.touched if key in self.dossiers]
        self.book.touched.clear()
        for dossier in touched:
            end = self.decisions.ends.get(dossier.id)
            if end is not None:
                dossier.reports[self._me] = report_of(end)
            if dossier.statement is None:
                self._upgrade(dossier, turn)
            end = self.decisions.ends.get(dossier.id)
            if end is None or not (end.is_final or self._stays_void(dossier, end.why)):
                self._open[dossier.id] = None
            else:
                self._publish(dossier, turn)
        return {dossier.id for dossier in touched}

    def _stays_void(self, stop: Dossier, why: str) -> bool:
        """Return True if only a party that was suspended wants a stop. Resuming it must not revive a thief's."""
        is_gone = self._roster.standing(stop.proposer).is_gone
        return why == NO_PROPOSER and len(stop.consenters) == 1 and not is_gone

    def _upgrade(self, dossier: Dossier, turn: Turn) -> None:
        """End a permit from before the board, whose cancellations no longer travel, or sign the name that it gave."""
        if dossier.is_stop:
            return
        if dossier.is_open_at(self._me):
            self.decisions.end(dossier, PayeeReport(PayeeState.UPGRADED), turn)
            self._tell(dossier, "; the upgrade has ended that, so propose it again", turn)
        elif dossier.kind is Action.ADD and self.state_of(dossier) == PayeeState.IN_FORCE:
            self._name(dossier.wallet_id, PayeeName(dossier.addresses, dossier.name, True), turn)

    def _due(self, has_news: set[bytes], turn: Turn) -> list[Dossier]:
        dossiers = self.dossiers
        self._queue.unread |= has_news
        due = self._queue.due([dossiers[key] for key in self._open], turn.now.monotonic_ms)
        for dossier in due:
            self._open[dossier.id] = self._open.pop(dossier.id)
        for key in has_news & self._queue.unread:
            dossiers[key].reports.setdefault(self._me, PayeeReport(PayeeState.PENDING))
        return due

    def _is_backed(self, stop: Dossier) -> bool:
        """Return True if this node's owner or a second party wants a stop, or if two other nodes have applied it."""
        if len(stop.consenters) > 1 or self._me in stop.consenters:
            return True
        return len(stop.reports) >= 2 and len(self._removals.witnesses(stop)) >= 2

    def _ask(self, turn: Turn) -> None:
        asked = self.asked(turn.now.wall_ms)
        for dossier in asked:
            if dossier.id not in self._asked:
                turn.ask(self._question(dossier, turn.now.wall_ms))
        self._asked = {dossier.id for dossier in asked}

    def _tell(self, dossier: Dossier, ending: str, turn: Turn) -> None:
        wallet = self.wallet_name(dossier)
        turn.notify(Notice(dossier.id, wallet or "", headline(dossier, self._roster, wallet) + ending))

    def _advance(self, dossier: Dossier, turn: Turn) -> None:
        earlier = dossier.reports.get(self._me)
        if earlier is None and turn.now.wall_ms < dossier.expires_at_ms and not self._was_reported(dossier):
            self._tell(dossier, "", turn)
        if dossier.kind is Action.REMOVE:
            report = self._removals.advance(dossier, turn)
        else:
            if dossier.id not in self.timed and self._is_clock_checked:
                self._start_cooldown(dossier, turn)
            report = self._assess(dossier, turn)
        is_pending = report.state == PayeeState.PENDING
        if earlier is None and is_pending and (why := self._why_unfit(dossier, report)):
            report = PayeeReport(PayeeState.NOT_TAKEN, why)
        if report == TAKEN and dossier.kind is not Action.REMOVE:
            self._apply(dossier, turn)
        elif report.state == PayeeState.PENDING:
            dossier.reports[self._me] = report
            self._publish(dossier, turn)
        else:
            self._end(dossier, report, turn)
            self._end_raises(dossier, turn)
            if report.why == "tightened":
                self._tell(dossier, "; your tighter policy has ended that at this node", turn)

    def _publish(self, dossier: Dossier, turn: Turn) -> None:
        """Sign this node's report. That of a lowering of the default policy names the wallets that it misses."""
        end = self.decisions.ends.get(dossier.id)
        if dossier.is_lowering and dossier.wallet_id == NO_WALLET and end and end.is_final:
            missed = () if end.state == PayeeState.REMOVED else self._amounts.missed(dossier)
            dossier.reports[self._me] = replace(dossier.reports[self._me], missed=missed[:MAX_WORDS])
        self.decisions.publish(dossier, turn)

    def _was_reported(self, dossier: Dossier) -> bool:
        reports = self._node.board.on(StatementKind.REPORT, dossier.id)
        return dossier.statement is None or any(kept.author == self._me for kept in reports)

    def _end(self, dossier: Dossier, report: PayeeReport, turn: Turn) -> None:
        self.decisions.end(dossier, report, turn, is_final=self._is_final(dossier, report))
        # What only its proposer wanted ends when she leaves.
        if report.state == PayeeState.CANCELLED and report.by and dossier.consenters != {report.by}:
            vouch(self._node.board, dossier.id, report.by, dossier.until_ms, turn)
        self._open.pop(dossier.id, None)
        self._publish(dossier, turn)

    def _is_final(self, dossier: Dossier, report: PayeeReport) -> bool:
        """Return False for the end of a stop whose consents, witnesses or wallet may yet come."""
        if not dossier.is_stop or report.state == PayeeState.REMOVED:
            return True
        if report.why in {NO_PROPOSER, "no-policy"}:
            return False
        if not dossier.is_lowering:
            return True
        profile = self._judge.profiles.profile_for(dossier.wallet_id)
        return profile is not None and self._binds(dossier, rule_of(profile))

    def _apply(self, dossier: Dossier, turn: Turn) -> None:
        place = self._node.place(dossier)
        assert place is not None  # `_assess` has checked it
        try:
            texts = self._texts_with(dossier, place)
        except ValueError:
            self._end(dossier, PayeeReport(PayeeState.NOT_TAKEN, "policy-full"), turn)
            return
        is_partial = dossier.is_lowering and self._edit(dossier, place).why == PARTLY
        if not dossier.is_stop:
            self.decisions.lift(dossier, place, turn)
        self.decisions.end(dossier, replace(TAKEN, why=PARTLY) if is_partial else TAKEN, turn)
        if texts != texts_of(self._judge.profiles.kept[place]):  # a listed payee gains only its name
            self._node.changes.adopt(texts, place, turn)
            self._node.judge_again(turn)
        self._end_raises(dossier, turn)
        if dossier.kind is Action.ADD:
            self._name(dossier.wallet_id, PayeeName(dossier.addresses, dossier.name, True), turn)
        self._open.pop(dossier.id, None)
        self._publish(dossier, turn)

    def _end_raises(self, dossier: Dossier, turn: Turn) -> None:
        """End the waiting changes that would undo a lowering, also where this node's amount was low already."""
        end, place, changes = self.decisions.ends[dossier.id], self._node.place(dossier), self._node.changes
        if not dossier.is_lowering or place is None or end.state != PayeeState.IN_FORCE or not end.is_final:
            return
        lifted = self.decisions.lifted(dossier, place)
        for wallet_id, pending in list(changes.pending.items()):
            with suppress(ValueError):  # it no longer loads, so it will not take effect
                is_concerned = self._judge.profiles.place(wallet_id) == place
                if is_concerned and self._amounts.is_above(dossier, pending.texts, lifted):
                    changes.overtake(pending, turn)

    def _name(self, wallet_id: bytes, name: PayeeName, turn: Turn) -> None:
        with suppress(ValueError):  # with a full quota, the payee is paid by its address
            sign_name(self._node.board, wallet_id, name, turn)

    def _note_undone(self, turn: Turn) -> None:
        """Report the added payees that the policy no longer lists, and the stops that it no longer obeys.

        No client then learns the name of the former, and a node that obeys the latter says so.
        """
        for dossier in [it for it in self.dossiers.values() if self.state_of(it) == PayeeState.IN_FORCE]:
            if self.decisions.ends[dossier.id].is_final and self._is_undone(dossier):
                self._end(dossier, PayeeReport(PayeeState.REMOVED), turn)
        for kept in self._node.board.of_kind(StatementKind.PAYEE_NAME, self._me):
            name, wallet_id = kept.read(PayeeName), kept.statement.wallet_id
            if name.is_listed and self._lacks(name.addresses, wallet_id):
                is_removed = self._removed_addresses().issuperset(name.addresses)
                self._name(wallet_id, replace(name, is_listed=False, is_removed=is_removed), turn)
                payee = " ".join(filter(None, (*name.addresses, name.name)))
                text = f"this node's new policy no longer lists the payee {payee}, which a proposal had added"
                turn.notify(Notice(kept.subject, self._wallet_name(wallet_id) or "", text))
        self._may_be_undone = False

    def _removed_addresses(self) -> set[str]:
        ended = {PayeeState.REMOVED, PayeeState.CANCELLED}
        removals = (it for it in self.book.of_kind(Action.REMOVE) if it.state_at(self._me) not in ended)
        return {address for removal in removals for address in removal.addresses}

    def _is_undone(self, dossier: Dossier) -> bool:
        if dossier.kind is Action.ADD:
            return self._lacks(dossier.addresses, dossier.wallet_id)
        if dossier.kind is Action.REMOVE:
            return self._removals.is_undone(dossier)
        place = self._node.place(dossier)
        if not dossier.is_lowering or place is None:
            return False
        return self._amounts.is_above(dossier, texts_of(self._judge.profiles.kept[place]))

    def _lacks(self, addresses: tuple[str, ...], wallet_id: bytes) -> bool:
        profiles = self._judge.profiles
        profile = profiles.profile_for(wallet_id)
        return profile is not None and not is_among(addresses, profile, profiles.listed_since(wallet_id))
