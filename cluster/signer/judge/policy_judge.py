"""The production `Judge`, which applies the stateless `policy` package to a node's profiles, budgets and clock.

The active profile comes from a record, never from a file. A wallet without its own profile uses the default
one, and a node without any profile refuses everything.
"""

from __future__ import annotations

import dataclasses
from collections.abc import Callable, Mapping, Sequence
from copy import copy
from typing import TYPE_CHECKING, Self

from msgspec.structs import replace

from cluster.protocol.machine.step import Now
from cluster.protocol.messages.kinds import NO_ID, Decision
from cluster.protocol.records.channel.channels import BookingRecord
from cluster.protocol.records.journal import GrantRecord, GrantRevoked, PolicyRecord, SignedRecord
from cluster.protocol.records.log import Body
from cluster.protocol.records.members import LinkRecord
from cluster.protocol.records.past import RecordLog
from cluster.protocol.records.signer.clocks import RecoveredRecord, SpendsMoved
from cluster.protocol.records.signer.sources import UnrequestedSpend
from cluster.protocol.records.snapshots import SnapshotRecord
from cluster.protocol.requests.bad_request import VOID_REQUESTS
from cluster.protocol.requests.intents import intended
from cluster.protocol.requests.precedents import BINDS_MS
from cluster.protocol.requests.subject import Subject
from cluster.protocol.roster.roster import Roster
from cluster.protocol.wallets.channel_wallet import channel_quorum
from cluster.protocol.wallets.routes import Route
from cluster.protocol.wallets.wallet import Wallet
from cluster.signer.judge.asking import asking
from cluster.signer.judge.books import Books
from cluster.signer.judge.chain_report import MEMPOOL_EXPIRY_MS, ChainReport, facts_for
from cluster.signer.judge.frozen import Holds
from cluster.signer.judge.grants import Grants
from cluster.signer.judge.judgement import (
    NO_REPLIES,
    PROOFS_UNSUPPORTED,
    ChannelGate,
    Gated,
    Judgement,
    OracleLookup,
    ProofRules,
    Replies,
    WaitStart,
)
from cluster.signer.judge.listed import ShiftedDates
from cluster.signer.judge.profiles import Profiles, ReadPolicy, Texts
from cluster.signer.judge.replies import approvers_said, binding, owner_said
from cluster.signer.judge.reporting import judgement_of
from cluster.signer.judge.restored import RestoredHolds
from cluster.signer.judge.shadow import Shadow
from cluster.signer.judge.suspensions import Suspensions
from cluster.signer.judge.swaps import NodeSwaps
from cluster.signer.judge.timekeeper import Timekeeper
from policy.budget.book import Book
from policy.budget.clock import ClockReading
from policy.budget.elapsed import Correction, Corrections
from policy.judging import tags
from policy.judging.facts import (
    AgeFacts,
    ChainFacts,
    ChainUnknown,
    Facts,
    PersonSaid,
    WalletFacts,
    WayFacts,
)
from policy.judging.granting import GrantLeft, left_of
from policy.judging.grants import Grant
from policy.judging.intents import Intent
from policy.judging.judge import judge
from policy.judging.opening_hours import judge_open
from policy.judging.rescuing import is_rescue
from policy.profile.profile import Profile
from policy.verdict import NOT_CAUGHT_UP, Outcome
from policy.verdict import Judgement as PolicyJudgement
from taproot import Network, OutPoint

if TYPE_CHECKING:
    from cluster.signer.judge.paid import PaidByChannel

_DUMMY_ID = b"\xff" * 32
"""The id and txid of a hypothetical payment, distinct from any real one."""

NO_RESCUE = "request-no-rescue"
"""The refusal code for a node's own request, unless the policy allows it as a rescue (emergency sweep)."""

_BEHIND = f"{tags.NODE_BEHIND}: the policy allows this, but {NOT_CAUGHT_UP}"


class PolicyJudge(Timekeeper):
    """Judges requests by the active profile, with one node's budgets, clock and freezes."""

    def __init__(self, roster: Roster, me: bytes, read: ReadPolicy, chain: RecordLog) -> None:
        """Create the judge of the node with identity key `me`. `read` parses profiles, and `chain` is the
        record log.
        """
        super().__init__()
        self._roster = roster
        self._me = me
        self._roles = {node.identity: node.role for node in roster.nodes}
        self.profiles = Profiles(read, roster.network, roster.later_roles)
        self._books = Books(chain)
        self.swaps = NodeSwaps(chain)
        self.grants = Grants(me)
        self.shadow = Shadow(lambda *texts: self.profiles.read_whole(Texts(*texts)))
        self.holds = Holds(roster)
        self.restored = RestoredHolds()
        self.suspensions = Suspensions(roster)
        self.chain_report: ChainReport | None = None
        self.channel_gates: dict[bytes, ChannelGate] = {}
        self._oracles: OracleLookup | None = None
        self._proof_rules: ProofRules | None = None
        self._log = chain
        self.paid: PaidByChannel | None = None
        self.removed_payees: Callable[[bytes, Sequence[bytes]], frozenset[bytes]]
        self.removed_payees = lambda wallet_id, payees: frozenset(payees)

    def with_payments(self) -> PaidByChannel:
        """Return `paid`, which is created on the first call."""
        if self.paid is None:
            from cluster.signer.judge.paid import PaidByChannel  # imported late: most nodes have no channels

            self.paid = PaidByChannel(self._log)
        return self.paid

    # Records.

    def apply(self, entry: Body, wallet_id: bytes) -> None:
        """Update the judge's state from one log record, live or during replay."""
        self.shadow.apply(entry, wallet_id)
        self.holds.apply(entry, wallet_id)
        self.restored.apply(entry, wallet_id)
        self.suspensions.apply(entry)
        self.swaps.apply(entry, wallet_id)
        self._apply_to_clock(entry)
        if self.paid is not None or isinstance(entry, BookingRecord):
            self.with_payments().apply(entry, wallet_id)
        match entry:
            case PolicyRecord():
                self.profiles.apply(entry, wallet_id)
            case UnrequestedSpend():
                self._books.add_unheard(entry, wallet_id)
            case SpendsMoved():
                self._books.move(entry)
            case LinkRecord(link=link):
                for holders in self._roster.shares:
                    if holders.key_id == link.proposal.author:
                        self._books.note_resharing(holders.wallet_id, link.proposal.body)
            case GrantRecord() | GrantRevoked():
                self.grants.apply(entry, wallet_id)
            case SnapshotRecord():
                self._books.put_away(entry.booked)
            case _:
                pass

    def once_dated(self, now: Now) -> Self:
        """Return a copy that judges as this one will once the owner has confirmed the date. Only read from it."""
        before_ms = self.budget_time(now)
        dated = copy(self)
        dated.confirm_clock(now)
        dated.corrections = Corrections()
        dated.corrections.all = [*self.corrections.all, Correction(before_ms, dated.budget_time(now), False)]
        if dated._pending_move is not None:
            dated._books = self._books.after(dated._pending_move)
        if self.is_undated:  # its windows begin only now, and later still if the owner does not act
            dated._apply_to_clock(RecoveredRecord(dated.budget_time(now), confirmed=False))
        return dated

    # Delays.

    def _waiting_since_ms(self, wait: WaitStart) -> int:
        """Return the wall time from which a request's delay counts."""
        return self.corrections.corrected(wait.moment).policy_ms - self._ahead_ms

    def _age(self, replies: Replies, now: Now) -> AgeFacts:
        """Return how long a request has waited for other nodes. A node counts by its own clock, and takes no report."""
        wait, peers = replies.wait, replies.peers
        age_ms = 0 if wait is None else self.corrections.elapsed_ms(wait.moment, self.budget_time(now))
        return AgeFacts(age_ms, False, peers.refused, peers.refused_before, may_end=peers.are_known)

    def _judge_again_at_ms(self, result: PolicyJudgement, facts: Facts, now: Now) -> int | None:
        """Return the time on the policy clock at which the next of a judgement's delays or refusals ends, or None."""
        ends = [ms + self._ahead_ms for ms in (result.wait_until_ms, result.again_ms) if ms is not None]
        if result.role_wait is not None and result.role_wait.left_ms:
            ends.append(self.budget_time(now) + result.role_wait.left_ms)
        if result.outcome is Outcome.ASK:
            awaited = (refuser for refuser in facts.refusers if refuser.name in result.awaited_people)
            ends += (refuser.at_ms + self._ahead_ms + BINDS_MS for refuser in awaited)
        return min(ends, default=None)

    # Judging.

    def see_chain(self, news: ChainReport | None) -> None:
        """Use this blockchain report from now on. None means that there is no trusted report."""
        self.chain_report = news

    def use_oracles(self, lookup: OracleLookup) -> None:
        """Get the blockchain facts from `lookup` for wallets whose profile names oracles."""
        self._oracles = lookup

    def use_proofs(self, rules: ProofRules) -> None:
        """Judge proofs by these rules. Until then, all are refused."""
        self._proof_rules = rules

    def _chain(self, subject: Subject, book: Book, now: Now) -> ChainFacts | ChainUnknown | None:
        wallet_id, news = subject.wallet.wallet_id, self.chain_report
        profile = self.profiles.profile_for(wallet_id)
        if profile is None or profile.oracles is None:
            return None if news is None else facts_for(news, wallet_id, subject.spend, subject.spend_id, book)
        if self._oracles is None:
            return ChainUnknown(tags.CHAIN_QUORUM, "the oracles have not been asked yet", is_pending=True)
        return self._oracles(subject, now)

    def digest_for(self, wallet_id: bytes) -> bytes:
        """Return the digest (32 bytes) of the wallet's active policy, or zeros if it has none."""
        return self.profiles.digest_for(wallet_id)

    def frozen(self, wallet_id: bytes) -> str:
        """Return why the wallet is frozen at this node, or "" if it is not."""
        return self.holds.why(wallet_id, None if self._clock is None else self._clock.now_ms)

    def judge(self, subject: Subject, replies: Replies, now: Now) -> Judgement:
        """Judge a request by the policy. While the node is behind, an approval needs the owner's too, or waits."""
        judgement = self.judge_by_policy(subject, replies, now)
        has_owner = replies.owner is not None and replies.owner.yes
        if not replies.is_behind or not judgement.approves or has_owner:
            return judgement
        wallet_id = subject.wallet.wallet_id
        if _is_urgent(self.profiles.profile_for(wallet_id), subject, self.book_of(wallet_id)):
            return judgement
        return replace(judgement, decision=Decision.WAIT, codes=(tags.NODE_BEHIND,), reasons=(_BEHIND,))

    def judge_by_policy(self, subject: Subject, replies: Replies, now: Now) -> Judgement:
        """Judge a request with the current policy, budgets and clock. A node without a profile refuses.

        The `policy` package works in wall time, so policy clock times are converted on the way in and out.
        """
        profile = self.profiles.profile_for(subject.wallet.wallet_id)
        if profile is None:
            return Judgement(
                Decision.REFUSE,
                ("policy-none",),
                NO_ID,
                ("this node has no policy; run `assent policy set FILE`",),
            )
        if fault := self.suspensions.fault(subject.client, subject.wallet.wallet_id):
            text = f"{fault}: {self._roster.name_of(subject.client)} {VOID_REQUESTS[fault]}"
            return Judgement(Decision.REFUSE, (fault,), profile.digest, (text,))
        if self._roster.client(subject.client) is None and not is_rescue(profile, subject.spend):
            # A node may request only a rescue, and the policy may have changed since it did.
            text = f"{NO_RESCUE}: a node may request only a spend that the active policy defines as a rescue"
            return Judgement(Decision.REFUSE, (NO_RESCUE,), profile.digest, (text,))
        facts = self.facts(subject, replies, now)
        if subject.proof is not None:
            return self._if_outdated(self._judge_proof(profile, facts, replies, now), subject, replies)
        if subject.is_channel_payment:
            from cluster.signer.judge.gated import waiting_payment

            if (waiting := waiting_payment(profile, facts)) is not None:
                return waiting
        result = self.with_channels(judge_open(profile, facts, replies.open_until_ms), subject)
        if result.outcome is Outcome.REFUSE and _may_pass_later(profile, facts, replies, now):
            text = f"{tags.CHAIN_FRESH}: this node's clock is not confirmed yet; see `assent status`"
            return Judgement(Decision.WAIT, (tags.CHAIN_FRESH,), profile.digest, (text,))
        decision = Decision(int(result.outcome))
        again_at_ms = self._judge_again_at_ms(result, facts, now)
        shadow = self.shadow.look(
            subject.request_id, subject.wallet.wallet_id, decision, facts, replies.open_until_ms
        )
        lag_ms = now.wall_ms + self._ahead_ms - self.budget_time(now)
        judgement = judgement_of(result, profile, facts, shadow, again_at_ms=again_at_ms, lag_ms=lag_ms)
        return self._if_outdated(judgement, subject, replies)

    def _if_outdated(self, judgement: Judgement, subject: Subject, replies: Replies) -> Judgement:
        """Ask the owner instead of approving, if this restored node lacks a policy that they have set."""
        wallet_id = subject.wallet.wallet_id
        missed = self.restored.missed_policies(wallet_id)
        if not missed or not judgement.approves or (replies.owner is not None and replies.owner.yes):
            return judgement
        profile = self.profiles.profile_for(wallet_id)
        if subject.proof is None and _is_urgent(profile, subject, self.book_of(wallet_id)):
            return judgement
        return asking(
            judgement, "the policy allows this, but this restored node lacks a later policy that you set"
        )

    def _judge_proof(self, profile: Profile, facts: Facts, replies: Replies, now: Now) -> Judgement:
        if self._proof_rules is None:
            text = f"{PROOFS_UNSUPPORTED}: this node has not loaded the code for proofs; restart it"
            return Judgement(Decision.REFUSE, (PROOFS_UNSUPPORTED,), profile.digest, (text,))
        since_ms = self.budget_time(now) - BINDS_MS
        has_refused = any(it.identity == self._me and it.policy_ms > since_ms for it in replies.refusals)
        result = self._proof_rules(profile, replace(facts, has_owner_refused_text=has_refused))
        again_at_ms = self._judge_again_at_ms(result, facts, now)
        lag_ms = now.wall_ms + self._ahead_ms - self.budget_time(now)
        return judgement_of(result, profile, facts, None, again_at_ms=again_at_ms, lag_ms=lag_ms)

    def with_channels(self, result: PolicyJudgement, subject: Subject) -> PolicyJudgement:
        """Add what a channel wallet's channels demand of a spend to the profile's judgement of it."""
        if subject.wallet.wallet_id not in self.channel_gates:
            return result
        from cluster.signer.judge.gated import with_gate  # imported late: most wallets have no channels

        return with_gate(result, self._gated(subject))

    def _gated(self, subject: Subject) -> Gated:
        gate = self.channel_gates.get(subject.wallet.wallet_id)
        if subject.is_channel_payment:
            return Gated(need_nodes=channel_quorum(subject.wallet.charter))
        return Gated() if gate is None else gate.check(subject)

    def fits_again(self, subject: Subject, now: Now) -> bool:
        """Return True if a second payment like this one, from other UTXOs, would get no stricter a verdict."""
        profile = self.profiles.profile_for(subject.wallet.wallet_id)
        if profile is None:
            return False
        facts = self.facts(subject, NO_REPLIES, now)
        assert facts.book is not None  # `facts` always sets it
        first = judge(profile, facts)
        booking = first.booking or facts.booking(0 if facts.clock is None else facts.clock.now_ms)
        other = replace(booking, spend_id=_DUMMY_ID, outpoints=(OutPoint(_DUMMY_ID, 0),))
        second = judge(profile, replace(facts, book=facts.book.supposing(other)))
        return int(second.outcome) <= int(first.outcome)

    def facts(self, subject: Subject, replies: Replies, now: Now) -> Facts:
        """Return everything that the policy would use to judge the request now."""
        wallet = subject.wallet
        self.see_clock(now)
        ahead_ms, wait = self._ahead_ms, replies.wait
        initiator = self._roster.person_of(subject.client)
        book = self.book_of(wallet.wallet_id)
        chain = self._chain(subject, book, now) if subject.proof is None else None
        profile = self.profiles.profile_for(wallet.wallet_id)
        facts = Facts(
            spend=subject.spend,
            spend_id=subject.spend_id,
            wallet=replace(self.wallet_facts(wallet), way=self._route_facts(wallet, subject.route)),
            # The sender may also be a node requesting a rescue, which belongs to no approver.
            initiator=self._roster.name_of(subject.client) if self._roster.role_of(subject.client) else "",
            initiator_person=initiator.name if initiator is not None else "",
            initiator_roles=initiator.roles if initiator is not None else (),
            clock=self._clock.reading if self._clock is not None else None,
            book=book,
            chain=chain if isinstance(chain, ChainFacts) else None,
            chain_unknown=chain if isinstance(chain, ChainUnknown) else None,
            owner_said=owner_said(replies.owner, ahead_ms),
            people=tuple(approvers_said(replies, subject, self._roster, self.suspensions, profile, ahead_ms)),
            refusers=self._refusers(subject, replies, book, now),
            waiting_since_ms=None if wait is None else self._waiting_since_ms(wait),
            first_delayed_ms=None if wait is None else wait.wall_ms,
            age=self._age(replies, now),
            may_ripen=replies.may_ripen or _is_urgent(profile, subject, book),
            frozen=self.frozen(wallet.wallet_id),
            grants=self.grants.of(wallet.wallet_id),
            needs_grant=self._needs_grant(subject),
            intent=self._intent(subject),
            listed_since_ms=self._listed_since(wallet.wallet_id),
            wallet_has=self.profiles.wallets.has,
            listed_wallets=() if profile is None else profile.listed_wallets,
            lockups=self.swaps.lockups_for(subject.spend),
            open_swaps=self.swaps.open_of(wallet.wallet_id),
            removed=self.removed_payees(
                subject.wallet.wallet_id, [it.payee for it in subject.spend.outputs_to_others]
            ),
            funds_channel=bool(self._gated(subject).funding),
        )
        return facts if self.paid is None else self.paid.known_of(facts, subject, now)

    def _needs_grant(self, subject: Subject) -> str:
        """Return why no tier alone may pay this offer. Otherwise revoking or losing a grant would lift its limit."""
        payment, wallet_id = subject.spend.channel_payment, subject.wallet.wallet_id
        if payment is None or not payment.invoice.offer_id:
            return ""
        if payment.invoice.policy_payee in self.grants.offers:
            return "this offer's grant was revoked, or is another wallet's"
        gate, policy = self.channel_gates.get(wallet_id), self.profiles.kept.get(wallet_id)
        lost_ms = max(self.grants.lost_ms(wallet_id), (gate.came_back_ms or 0) if gate else 0)
        if not lost_ms or (policy and policy.at_ms > lost_ms):
            return ""
        return (
            "this restored node may have lost a grant, so offers ask until the wallet's policy is next edited"
        )

    def _listed_since(self, wallet_id: bytes) -> Mapping[bytes, int]:
        listed, ahead_ms = self.profiles.listed_since(wallet_id), self._ahead_ms
        return ShiftedDates(listed, ahead_ms) if ahead_ms else listed

    def _intent(self, subject: Subject) -> Intent | None:
        if subject.intent is None:
            return None
        intent = intended(subject.intent, self._roster)
        is_void = self.suspensions.fault(subject.intent.device, subject.wallet.wallet_id)
        return dataclasses.replace(intent, device="") if is_void else intent

    def _refusers(self, subject: Subject, replies: Replies, book: Book, now: Now) -> tuple[PersonSaid, ...]:
        """Return the rejections of the request's payees that bind it. None binds a rescue, or outlasts a suspension."""
        wallet_id, ahead_ms = subject.wallet.wallet_id, self._ahead_ms
        counted = [one for one in replies.refusals if not self.suspensions.fault(one.identity, wallet_id)]
        profile = self.profiles.profile_for(wallet_id)
        if not counted or profile is None or is_rescue(profile, subject.spend):
            return ()
        return tuple(
            binding(counted, subject, self._roster, book, self.budget_time(now) - ahead_ms, ahead_ms)
        )

    def wallet_facts(self, wallet: Wallet) -> WalletFacts:
        """Return the facts about a wallet that the policy uses."""
        charter = wallet.charter
        return WalletFacts(
            known=wallet.may_sign,
            name=charter.name,
            network=Network(charter.network),
            n=charter.n,
            t=wallet.routes[""].approvals,
            gap_limit=wallet.public.gap_limit,
            roles=tuple(self._role(member.identity) for member in charter.members),
            me=self._role(self._me),
            leaves=tuple((name, route.approvals) for name, route in wallet.routes.items() if name),
            earlier=self._books.earlier_thresholds(wallet.holders, self._ahead_ms),
            w=channel_quorum(charter),
        )

    def _route_facts(self, wallet: Wallet, route: Route) -> WayFacts:
        """Return the facts about a spending path: the approvals that it needs, and its participants."""
        charter = wallet.charter
        names = [outsider.name for outsider in charter.outsiders]
        return WayFacts(
            leaf=route.name,
            approvals=route.approvals,
            most=route.most,
            roles=tuple(self._role(charter.members[i].identity) for i in sorted(route.nodes)),
            outsiders=tuple(names[i - charter.n] for i in sorted(route.outsiders)),
        )

    def left_of(self, grant: Grant, wallet: Wallet) -> GrantLeft | None:
        """Return the unused part of a grant (pre-approval), or None if the wallet has no policy."""
        profile = self.profiles.profile_for(wallet.wallet_id)
        if profile is None:
            return None
        return left_of(grant, profile, self.wallet_facts(wallet), self.book_of(wallet.wallet_id))

    def _role(self, identity: bytes) -> str:
        return self._roles.get(identity, "")

    # Budgets.

    def book_of(self, wallet_id: bytes) -> Book:
        """Return the wallet's ledger of signed spends, dated by the wall clock, for checking budgets."""
        since_ms = self._window_start(wallet_id)
        book = self._books.of(wallet_id, since_ms, self._ahead_ms)
        if self.paid is not None and wallet_id in self.channel_gates:
            book = dataclasses.replace(book, payments=self.paid.tally(wallet_id, since_ms, self._ahead_ms))
        # Peers that confirm a node's records have not heard of its newest payments through channels.
        if (gate := self.channel_gates.get(wallet_id)) is not None and gate.came_back_ms is not None:
            book = book.exhausted(gate.came_back_ms)
        if self._exhausted_ms is None:
            return book
        return book.exhausted(self._exhausted_ms - self._ahead_ms, self._rebuilt_at_ms)

    def choose(self, now: Now) -> Mapping[bytes, int]:
        """Decide which spends stay in memory when the log is archived. Return each wallet's keep-since time."""
        grants = frozenset(active.grant.id for active in self.grants.all)
        since = self._books.choose(self._window_start, grants, self.budget_time(now))
        return since if self.paid is None else self.paid.choose(self._window_start, grants) | since

    def needs(self, record: SignedRecord, wallet_id: bytes) -> bool:
        """Return True if this signed spend must not be archived, as budgets still need it. Call `choose` first."""
        return self._books.needs(record, wallet_id)

    def _window_start(self, wallet_id: bytes) -> int:
        """Return the earliest time at which a spend still counts against a budget or the balance."""
        now_ms = self._clock.now_ms if self._clock is not None else self._last_ms or 0
        profiles = (self.profiles.profile_for(wallet_id), self.shadow.draft_for(wallet_id))
        windows = [window for profile in profiles if profile is not None for window in profile.windows]
        starts = [window.start_ms(now_ms, in_doubt=True) for window in windows]
        if any(profile is not None and profile.reads_balance for profile in profiles):
            starts.append(now_ms - MEMPOOL_EXPIRY_MS)
        return min(starts, default=now_ms)

    def book(self, record: SignedRecord, wallet_id: bytes) -> None:
        """Charge a signed spend to the budgets. Each spend counts once."""
        self._books.add(record, wallet_id)


def _is_urgent(profile: Profile | None, subject: Subject, book: Book) -> bool:
    """Return True for a rescue, a refund or a payment's cancellation, which never wait for the node to catch up."""
    spend = subject.spend
    if profile is not None and is_rescue(profile, spend):
        return True
    if spend.outputs_to_others:
        return False
    return spend.is_refund or bool(book.conflicting(coin.outpoint for coin in spend.inputs))


def _may_pass_later(profile: Profile, facts: Facts, replies: Replies, now: Now) -> bool:
    """Return True if only an untrusted clock makes the policy refuse. A refusal would outlast the restart."""
    if not replies.open_until_ms or facts.clock is None or not facts.clock.in_doubt:
        return False
    confirmed = ClockReading(max(facts.clock.now_ms, now.wall_ms), in_doubt=False)
    later = judge_open(profile, replace(facts, clock=confirmed), replies.open_until_ms)
    return later.outcome is not Outcome.REFUSE
