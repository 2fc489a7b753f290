"""A node's handling of proposals to all nodes, which add a payee, remove one, or change amounts.

The node trusts only signatures, and edits its own text once `PayeeRule` or `Removals` allows it.
Its end of a proposal is stored, so an id serves once.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from contextlib import suppress

from msgspec.structs import replace

from cluster.protocol.machine.step import ApprovalPrompt, Notice, Now
from cluster.protocol.machine.turn import Turn
from cluster.protocol.messages.codec import BadMessage, Message, header_of
from cluster.protocol.messages.payees import PayeeReply, PayeeReport, Payees, PayeeState, Proposal
from cluster.protocol.records.journal import PolicyRecord
from cluster.protocol.records.log import NO_WALLET, Body
from cluster.protocol.records.payees import PayeeStatement, PayeeTimed
from cluster.protocol.requests.consenters import may_send
from cluster.protocol.requests.payee_book import Dossier
from cluster.protocol.requests.payee_drafts import Draft
from cluster.protocol.requests.payee_proposals import UNCHANGED, Action, rule_in, with_uncounted
from cluster.protocol.requests.payee_words import (
    LAST_APPROVAL,
    describe_payee,
    headline,
    removed_before,
    title,
)
from cluster.protocol.requests.precedents import PayeeRemoved, paid_outputs
from cluster.protocol.requests.subject import Subject
from cluster.signer.judge.profiles import texts_of
from cluster.signer.node.policies.payees.payee_rule import PayeeRule
from cluster.signer.node.policies.payees.payee_surroundings import Surroundings
from cluster.signer.node.policies.payees.payee_texts import is_among
from cluster.signer.peers.ages import Age, AgeHandler
from policy.profile.wording import utc_date

_DATE_SLACK_MS = 60_000
"""A receipt is signed again only if the end of its cooldown has moved further than this."""

_ADDED = frozenset({PayeeState.IN_FORCE, PayeeState.REMOVED})


class PayeeHandler(PayeeRule):
    """Stores proposals with their replies, reports on each, and applies those that have met the policy's rule."""

    def __init__(self, node: Surroundings) -> None:
        super().__init__(node)
        self._is_clock_checked = True
        self._asked: set[bytes] = set()
        self._may_lack_payees = False
        self._brought: set[bytes] = set()
        """On an air-gapped signer, the ids of the proposals in the bundle."""

    def apply(self, entry: Body, wallet_id: bytes) -> None:
        """Take a new or replayed record."""
        super().apply(entry, wallet_id)
        self._may_lack_payees |= isinstance(entry, PolicyRecord)
        if isinstance(entry, PayeeStatement):
            self._removals.book_changed()

    def needs(self, entry: Body, wallet_id: bytes) -> bool:
        """Return False for a record of a proposal that expired long ago, unless it has added or removed a payee."""
        return self.sync.book.needs(entry)

    # Queries.

    def ages_for(self, peer: bytes, turn: Turn) -> Iterator[tuple[bytes, int]]:
        """Yield the id and age of each proposal that an air-gapped signer has not ended, the most advanced first."""
        unexpired = (it for it in self.dossiers.values() if it.proposal.expires_at_ms > turn.now.wall_ms)
        for dossier in sorted(unexpired, key=lambda it: self.state_of(it) != PayeeState.IN_FORCE):
            if dossier.is_open_at(peer) and (age_ms := self.age_ms(dossier.id, turn)) is not None:
                yield dossier.id, age_ms

    def removed_among(self, subject: Subject) -> PayeeRemoved | None:
        """Describe the first payee of a request that was removed, and that this node has not listed again."""
        hits = [
            (output, removal)
            for output in paid_outputs(subject.spend)
            for removal in self._removals.of_script(output.payee)
            if self._removals.stands(removal, subject.wallet.wallet_id, output.payee)
        ]
        if not hits:
            return None
        (first, removal), more = hits[0], len({output.payee for output, _ in hits}) - 1
        return PayeeRemoved(first.index, more, removal.proposal.made_at_ms // 1000, removal.proposer[:8])

    def is_asked(self, dossier: Dossier, wall_ms: int) -> bool:
        """Return True if this node or another waits for the consent of this node's owner."""
        own = dossier.reports.get(self._me)
        if own is not None and self._asks_owner(own):
            return True
        return dossier.awaits(self._me, self._roster, wall_ms)

    def rights(self, dossier: Dossier, wall_ms: int) -> list[str]:
        """Return how this node's owner may reply: `consent`, `cancel`, both or none."""
        said, is_pending = dossier.replies.get(self._me), self.state_of(dossier) == PayeeState.PENDING
        if said is False or dossier.proposal.expires_at_ms <= wall_ms:
            return []
        rules = [rule_in(report) for report in dossier.receipts()]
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

    def questions(self, now: Now) -> Iterator[ApprovalPrompt]:
        """Yield a prompt for each proposal that waits for the owner."""
        for dossier in self.dossiers.values():
            if self.is_asked(dossier, now.wall_ms):
                lines = tuple(self.lines(dossier, now.wall_ms))
                yield ApprovalPrompt(
                    dossier.id, self.wallet_name(dossier) or "", lines, dossier.proposal.expires_at_ms
                )

    def lines(self, dossier: Dossier, wall_ms: int, date: Callable[[int], str] = utc_date) -> list[str]:
        """Describe a proposal for the owner."""
        lines = describe_payee(
            dossier, self._roster, self.wallet_name(dossier), wall_ms, date, self._node.wallets.values()
        )
        lines += removed_before(dossier, self.sync.book, self._roster, date)
        if (own := dossier.reports.get(self._me)) is not None and own.why == LAST_APPROVAL:
            witnesses = " and ".join(self.timed_by(dossier))
            lines.append(
                f"{witnesses or 'this device'} timed the cooldown, and the proposal is dated "
                f"{date(dossier.proposal.made_at_ms)}; approve it only if that fits your own calendar"
            )
        return lines

    def timed_by(self, dossier: Dossier) -> list[str]:
        """Return the names of the other nodes that have timed a proposal's cooldown for this one."""
        return list(map(self._roster.name_of, self.ages.get(dossier.id, Age(0)).witnesses))

    def wallet_name(self, dossier: Dossier) -> str | None:
        """Return the name of a proposal's wallet, or None for the default policies."""
        wallet = self._node.wallets.get(dossier.wallet_id)
        unknown = None if dossier.wallet_id == NO_WALLET else dossier.wallet_id.hex()[:16]
        return unknown if wallet is None else wallet.charter.name

    # Owner commands.

    def propose(self, draft: Draft, turn: Turn) -> Dossier:
        """Make the owner's proposal, or consent if the same is pending. Raise UsageError if that is impossible."""
        dossier = self.sync.propose(draft, self._roster, turn)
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
        self.sync.say(dossier, PayeeReply(yes), turn)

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

    def receive(self, message: Message, turn: Turn) -> None:
        """Store what is new and valid in a coordinator's message."""
        assert isinstance(message.body, Payees)
        for packed in message.body.dossiers if self._node.changes.is_offline else ():
            with suppress(BadMessage):
                self._brought.add(header_of(packed.proposal.letter).request_id)
        self.sync.receive(message, self._roster, turn, lambda news: self._take(news, turn))

    def _take(self, news: list[Message], turn: Turn) -> None:
        header, first = news[0].header, news[0].body
        dossier = self.dossiers.get(header.request_id) or Dossier.of(*news)
        is_new = isinstance(first, Proposal)
        is_over = dossier.proposal.expires_at_ms <= self._latest_ms(turn) or self._roster.has_left(
            dossier.proposer
        )
        if is_new and is_over and not dossier.is_lasting(self._roster):
            return
        self.sync.keep([message for message in news if self._believes(message, dossier)], turn)
        if is_new and not is_over:
            wallet = self.wallet_name(dossier)
            turn.notify(Notice(dossier.id, wallet or "", headline(dossier, self._roster, wallet)))

    def _believes(self, message: Message, dossier: Dossier) -> bool:
        """Return False for this node's own report, since only its log says what it has decided.

        A restored node takes back an earlier report that it has the payee, or it could never withdraw that. It adds
        nothing to its policy for it. A removal is applied again instead, since a restored policy may have the payee.
        """
        if not isinstance(message.body, PayeeReport) or message.header.sender != self._me:
            return True
        is_forgotten = message.body.state in _ADDED and dossier.proposal.made_at_ms <= self._restored_ms
        if dossier.kind is Action.REMOVE and message.body.state == PayeeState.IN_FORCE:
            if is_forgotten and message.body.why != UNCHANGED:
                self._removals.applied_earlier.add(dossier.id)
            return False
        is_forgotten &= dossier.kind is not Action.AMOUNTS
        self._may_lack_payees |= is_forgotten
        return is_forgotten

    def tick(self, turn: Turn) -> int | None:
        """Advance each pending proposal, and tell the coordinators. Return the next deadline."""
        self.sync.book.forget(self._judge.budget_time(turn.now), self._is_kept)
        if not self.dossiers and not any(link.holds is not None for link in self.sync.links.values()):
            return None
        # Removals come first, so that none of their additions takes effect. Amounts follow each other by date.
        pending = sorted(
            self.pending(), key=lambda it: (it.kind is not Action.REMOVE, it.proposal.made_at_ms)
        )
        dues = [self._advance(dossier, turn) for dossier in pending]
        if self._may_lack_payees:
            self._note_undone(turn)
        asked = {question.subject: question for question in self.questions(turn.now)}
        for subject in sorted(asked.keys() - self._asked):
            turn.ask(asked[subject])
        self._asked, offered = set(asked), list(self.dossiers.values())
        if self._node.changes.is_offline:  # its answer may travel as QR codes
            wall_ms = turn.now.wall_ms
            offered = [it for it in offered if it.proposal.expires_at_ms > wall_ms or it.id in self._brought]
        dues += [link.send(coordinator, offered, turn) for coordinator, link in self.sync.links.items()]
        return min((due for due in dues if due is not None), default=None)

    def _is_kept(self, dossier: Dossier) -> bool:
        # An undone one is kept too, since a coordinator that has missed that would go on giving out the name.
        has_changed = self._me in dossier.changed_at() or self.state_of(dossier) == PayeeState.REMOVED
        return (has_changed and dossier.kind is not Action.AMOUNTS) or dossier.is_lasting(self._roster)

    def _advance(self, dossier: Dossier, turn: Turn) -> int | None:
        earlier = dossier.reports.get(self._me)
        if dossier.kind is Action.REMOVE:
            report = self._removals.advance(dossier, self._restored_ms, self._latest_ms(turn), turn)
        else:
            if dossier.id not in self.timed and self._is_clock_checked:
                self._start_cooldown(dossier, turn)
            report = self._assess(dossier, turn)
        if (
            earlier is None
            and report.state == PayeeState.PENDING
            and (why := self._why_unfit(dossier, report))
        ):
            report = PayeeReport(PayeeState.NOT_TAKEN, why)
        if report.state == PayeeState.PENDING:
            report = with_uncounted(report, self._judge.suspensions.keys)
        if report == PayeeReport(PayeeState.IN_FORCE) and dossier.kind is not Action.REMOVE:
            self._apply(dossier, turn)
        elif earlier is None or not _says_the_same(earlier, report, turn.now.wall_ms):
            serial = max(turn.now.wall_ms, 0 if earlier is None else earlier.serial + 1)
            self.sync.say(dossier, replace(report, serial=serial), turn)
            if dossier.kind is Action.REMOVE and report.state != PayeeState.PENDING:
                self._node.judge_again(turn)  # the verdicts of waiting requests now warn of the payee
        wait_ms = report.due_ms - turn.now.wall_ms
        return turn.now.monotonic_ms + wait_ms if wait_ms > 0 else None

    def _apply(self, dossier: Dossier, turn: Turn) -> None:
        place = self._node.place(dossier)
        assert place is not None  # `_assess` has checked it
        try:
            texts = self._texts_with(dossier, place)
        except ValueError:
            self.sync.say(dossier, PayeeReport(PayeeState.NOT_TAKEN, "policy-full"), turn)
            return
        self.sync.say(dossier, PayeeReport(PayeeState.IN_FORCE), turn)
        if texts != texts_of(self._judge.profiles.kept[place]):  # a listed payee gains only its name
            self._node.changes.adopt(texts, place, turn)
            self._node.judge_again(turn)

    def _note_undone(self, turn: Turn) -> None:
        """Report the added payees that the policy no longer lists, and the removed ones that it lists again.

        No client then learns the name of the former, and no restored node removes the latter.
        """
        self._may_lack_payees = False
        listed = dict[bytes, frozenset[bytes]]()
        for dossier in (it for it in self.dossiers.values() if self.state_of(it) == PayeeState.IN_FORCE):
            if (profile := self._judge.profiles.profile_for(dossier.wallet_id)) is None:
                continue
            if profile.digest not in listed:
                listed[profile.digest] = profile.listed_scripts
            if dossier.kind is Action.REMOVE and self._removals.is_undone(dossier):
                self.sync.say(dossier, PayeeReport(PayeeState.REMOVED), turn)
            elif dossier.kind is Action.ADD and not is_among(
                dossier.addresses, profile, listed[profile.digest]
            ):
                self.sync.say(dossier, PayeeReport(PayeeState.REMOVED), turn)
                payee = " ".join(filter(None, (*dossier.addresses, dossier.name)))
                text = f"this node's new policy no longer lists the payee {payee}, which a proposal had added"
                turn.notify(Notice(dossier.id, self.wallet_name(dossier) or "", text))


def _says_the_same(earlier: PayeeReport, report: PayeeReport, wall_ms: int) -> bool:
    if replace(earlier, serial=0, due_ms=0) != replace(report, due_ms=0):
        return False
    has_passed = 0 < earlier.due_ms <= wall_ms and 0 < report.due_ms <= wall_ms
    return abs(earlier.due_ms - report.due_ms) <= _DATE_SLACK_MS or has_passed
