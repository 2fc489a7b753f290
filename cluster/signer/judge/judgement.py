"""The interface through which a node evaluates requests against its policy (`Judge`), and the result type.

`cluster.signer.judge.policy_judge` implements the interface with the `policy` package. Tests may substitute their own.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from typing import TYPE_CHECKING, Protocol

from msgspec import Struct

from cluster.protocol.machine.step import Now
from cluster.protocol.machine.turn import Turn
from cluster.protocol.messages.kinds import NO_ID, Decision
from cluster.protocol.messages.spending.signing import NO_REPORT, Report, SignerWait
from cluster.protocol.records.journal import SignedRecord
from cluster.protocol.records.log import Body
from cluster.protocol.records.signer.clocks import RecoveredRecord
from cluster.protocol.requests.precedents import EarlierRefusal
from cluster.protocol.requests.subject import Subject
from cluster.protocol.wallets.wallet import Wallet
from cluster.signer.judge.chain_report import ChainReport
from cluster.signer.judge.frozen import Holds
from cluster.signer.judge.grants import Grants
from cluster.signer.judge.profiles import Profiles
from cluster.signer.judge.restored import RestoredHolds
from cluster.signer.judge.shadow import ShadowVerdict
from cluster.signer.judge.suspensions import Suspensions
from cluster.signer.judge.swaps import NodeSwaps
from policy.budget.book import Book
from policy.budget.clock import ClockReading
from policy.budget.elapsed import Corrections, Moment
from policy.budget.used_up import UsedUp
from policy.judging.facts import ChainFacts, ChainUnknown, Facts, WalletFacts
from policy.judging.granting import GrantLeft
from policy.judging.grants import Grant
from policy.profile.profile import Profile
from policy.quorum import NO_DEMANDS, Conditions, RoleWait, Seat
from policy.verdict import Judgement as PolicyJudgement
from policy.verdict import Reason

if TYPE_CHECKING:
    from cluster.signer.judge.paid import PaidByChannel


class Judgement(Struct, frozen=True):
    """This node's current decision on one request.

    Attributes:
        codes: the tags of the policy rules behind the decision, which may be sent to peers.
        reasons: explanations for the owner, which never leave the node.
        conditions: requirements on the signing quorum.
        question: the lines of the approval prompt for the owner.
        asks_owner: the owner's approval is missing.
        number: the approval must include the number shown on the requesting device.
        unlocked: the owner may approve without the passphrase, after `assent unlock`.
        wait_until_ms: when to judge a delayed spend again, on the policy clock.
        notices: notifications for the owner.
        freezes: the wallet must be frozen at this node.
        grant: the id (32 bytes) of the grant (pre-approval) that a signature would use, or empty.
        intent: the id (32 bytes) of the signed payment intent that a signature would use, or empty.
        asked: windows with `counts: unasked` would leave a signature out.
        height: the block height known when the request was judged.
        shadow: the decision of a draft policy run beside the active one, if it differs and is not yet recorded.
        chain: the blockchain facts that were used, if the node has a chain backend.
        role_wait: the wait after which fewer roles must sign (`quorum.or_after`), if the policy has one.
        owner_within_ms: how long an approval by the owner counts, if the policy limits that.
        owner_ends_ms: the wall time at which the approval that the owner has given then stops counting.
        is_rescue: the policy defines the approved spend as a rescue.
        report: what screens are shown.
        used_up: the budget because of which the policy demands more than it otherwise would.
    """

    decision: Decision
    codes: tuple[str, ...]
    policy_digest: bytes
    reasons: tuple[str, ...] = ()
    conditions: Conditions = NO_DEMANDS
    question: tuple[str, ...] = ()
    asks_owner: bool = False
    number: bool = False
    unlocked: bool = False
    wait_until_ms: int | None = None
    notices: tuple[str, ...] = ()
    freezes: bool = False
    grant: bytes = b""
    intent: bytes = b""
    height: int | None = None
    shadow: ShadowVerdict | None = None
    chain: ChainFacts | None = None
    role_wait: RoleWait | None = None
    asked: bool = False
    is_rescue: bool = False
    report: Report = NO_REPORT
    used_up: UsedUp | None = None
    owner_within_ms: int | None = None
    owner_ends_ms: int | None = None

    @classmethod
    def nothing_yet(cls) -> Judgement:
        """Return the placeholder for a request that has not been judged yet. The placeholder refuses."""
        return cls(Decision.REFUSE, ("not-judged",), NO_ID)

    @classmethod
    def refusal(cls, codes: tuple[str, ...], policy_digest: bytes) -> Judgement:
        """Return a refusal with these codes."""
        return cls(Decision.REFUSE, codes, policy_digest)

    @property
    def approves(self) -> bool:
        """True if this node may sign, provided that the quorum meets `conditions`."""
        return self.decision is Decision.APPROVE

    @property
    def has_ripened(self) -> bool:
        """True if this is an approval that no longer waits for any role. A lost connection does not undo that."""
        wait = self.role_wait
        return self.approves and (wait is None or not set(wait.roles).issubset(self.conditions.roles))

    @property
    def signer_wait(self) -> SignerWait | None:
        """The wait for other nodes, as a verdict reports it."""
        if (wait := self.role_wait) is None:
            return None
        return SignerWait(wait.age_ms // 1000, wait.delay_ms // 1000, wait.is_reported)

    def same_as(self, other: Judgement) -> bool:
        """Return True if both judgements have the same decision, codes and policy."""
        return (self.decision, self.codes, self.policy_digest) == (
            other.decision,
            other.codes,
            other.policy_digest,
        )

    def lacks(self, quorum: tuple[Seat, ...]) -> tuple[str, ...]:
        """Check the proposed signers against the policy's co-signer rules. Return the codes of the rules broken."""
        return tuple(tag for tag, _ in self.conditions.faults(quorum))


class OwnerReply(Struct, frozen=True):
    """The node owner's approval or rejection of a spend, given at `at_ms` on the policy clock.

    `matched` is True if the owner entered the number shown on the requesting device. `unlocked` is True if the
    reply came without the passphrase, after `assent unlock`. `is_contested` is True if this node has since learned
    that another node's owner refused the spend.
    """

    yes: bool
    at_ms: int
    matched: bool = False
    unlocked: bool = False
    is_contested: bool = False


class PersonReply(Struct, frozen=True):
    """An approver's approval or rejection of a spend. `identity` is the approver's public key."""

    identity: bytes
    yes: bool
    at_ms: int


class WaitStart(Struct, frozen=True):
    """When a request's delay began, on the policy clock and on the wall clock."""

    moment: Moment
    wall_ms: int


class PeerReplies(Struct, frozen=True):
    """What the other nodes have said about a request, for a policy that waits for some of them.

    `are_known` is True once a coordinator has shown this run of the node their verdicts. `waits` has the waits that
    their unexpired verdicts report. The roles in `refused` refused this request, and those in `refused_before` any
    request for the same transaction.
    """

    are_known: bool = False
    waits: tuple[SignerWait, ...] = ()
    refused: frozenset[str] = frozenset()
    refused_before: frozenset[str] = frozenset()


class Replies(Struct, frozen=True):
    """The owner's and approvers' answers about one spend, plus the start of any delay that the policy imposed."""

    owner: OwnerReply | None = None
    people: tuple[PersonReply, ...] = ()
    wait: WaitStart | None = None
    peers: PeerReplies = PeerReplies()
    refusals: tuple[EarlierRefusal, ...] = ()
    """The rejections of any request to a payee of this spend."""
    open_until_ms: int = 0
    """When the request expires, if the node has judged it before and it is still open."""
    may_ripen: bool = True
    """False while the node may have missed a reply, so that no delay may end."""
    is_behind: bool = False
    """True while the node may have missed a stop, so that it signs only what its owner has approved."""


NO_REPLIES = Replies()
"""The value for a spend with no replies and no delay."""


OracleLookup = Callable[[Subject, Now], ChainFacts | ChainUnknown]
"""Returns the blockchain facts about a spend from a wallet whose profile names oracles, or why there are none."""


ProofRules = Callable[[Profile, Facts], PolicyJudgement]
"""Judges a request for a proof (`cluster.features.proofs.signer.part`)."""

PROOFS_UNSUPPORTED = "proof-unsupported"
"""The refusal code of a node that lacks the code for proofs, or must be restarted to load it."""


class Gated(Struct, frozen=True):
    """What a wallet's channels demand of a spend. If it funds a channel, `funding` says so for the owner.

    `funded` has that channel's size in satoshis and its peer.
    """

    reasons: tuple[Reason, ...] = ()
    need_nodes: int = 0
    funding: str = ""
    funded: tuple[int, bytes] | None = None


class ChannelGate(Protocol):
    """The rules that a channel wallet adds to every spend (`cluster.features.channels.signer.funding_gate`)."""

    def check(self, subject: Subject) -> Gated:
        """Return what the wallet's channels demand of a spend."""

    @property
    def came_back_ms(self) -> int | None:
        """The wall time before which the node may have forgotten the wallet's payments through channels, or None."""

    def note_signed(self, subject: Subject, turn: Turn) -> None:
        """Store that a spend is signed."""


class Judge(Protocol):
    """Judges one node's requests, and tracks the state that its judgements depend on."""

    removed_payees: Callable[[bytes, Sequence[bytes]], frozenset[bytes]]
    """Finds which of some payees were removed for a wallet. Until a node sets it, every payee counts as removed."""

    @property
    def profiles(self) -> Profiles:
        """The active profiles."""

    def judge(self, subject: Subject, replies: Replies, now: Now) -> Judgement:
        """Judge a request with the current policy, budgets and clock. Any failure gives a refusal."""

    def facts(self, subject: Subject, replies: Replies, now: Now) -> Facts:
        """Return everything that the policy would use to judge the request now."""

    @property
    def swaps(self) -> NodeSwaps:
        """The Lightning swaps (on-chain payments of invoices) that this node has stored."""

    def fits_again(self, subject: Subject, now: Now) -> bool:
        """Return True if a second payment like this one, from other UTXOs, would get no stricter a verdict."""

    def book(self, record: SignedRecord, wallet_id: bytes) -> None:
        """Charge a signed spend to the budgets. Each spend counts once."""

    def budget_time(self, now: Now) -> int:
        """Return the current time in ms on the policy clock, the tamper-resistant clock that budgets use."""

    @property
    def suspensions(self) -> Suspensions:
        """Whose requests and approvals are void at this node."""

    @property
    def corrections(self) -> Corrections:
        """The confirmations of the clock, which tell how much time has safely passed since a `moment`."""

    def moment(self, now: Now) -> Moment:
        """Return the present moment, to be stored as the start of a cooldown or delay."""

    def see_clock(self, now: Now) -> None:
        """Advance the tamper-resistant clock that budgets use, given the current system time `now`."""

    def see_chain(self, news: ChainReport | None) -> None:
        """Use this blockchain report from now on. None means that there is no trusted report."""

    @property
    def chain_report(self) -> ChainReport | None:
        """The trusted report of this node's own chain backend, or None."""

    @property
    def channel_gates(self) -> dict[bytes, ChannelGate]:
        """The gate of each channel wallet, by wallet id."""

    @property
    def paid(self) -> PaidByChannel | None:
        """The payments through channels that this node has approved, or None if it has no channel wallet."""

    def with_payments(self) -> PaidByChannel:
        """Return `paid`, which is created on the first call."""

    def use_oracles(self, lookup: OracleLookup) -> None:
        """Get the blockchain facts from `lookup` for wallets whose profile names oracles."""

    def use_proofs(self, rules: ProofRules) -> None:
        """Judge proofs by these rules. Until then, all are refused."""

    def book_of(self, wallet_id: bytes) -> Book:
        """Return the wallet's ledger of signed spends."""

    def wallet_facts(self, wallet: Wallet) -> WalletFacts:
        """Return the facts about a wallet that the policy uses."""

    def reading(self, now: Now) -> ClockReading:
        """Return the current time as the policy sees it."""

    @property
    def clock_in_doubt(self) -> bool:
        """True if the system time is untrusted: nobody has confirmed it since a jump or a restart."""

    @property
    def is_undated(self) -> bool:
        """True if the node is new or was restored, and its budgets' windows wait for a confirmed date."""

    @property
    def clock_vouched(self) -> bool:
        """True if peers have confirmed the wall clock, and it has not jumped since."""

    def frozen(self, wallet_id: bytes) -> str:
        """Return why the wallet is frozen at this node, or "" if it is not."""

    @property
    def holds(self) -> Holds:
        """The spending freezes on this node's wallets."""

    @property
    def restored(self) -> RestoredHolds:
        """The owner's decisions that this node had lost in a restore, and has got back."""

    @property
    def grants(self) -> Grants:
        """The grants (pre-approvals of payments) that this node's owner has signed."""

    def left_of(self, grant: Grant, wallet: Wallet) -> GrantLeft | None:
        """Return the unused part of a grant (pre-approval), or None if the wallet has no policy."""

    def choose(self, now: Now) -> Mapping[bytes, int]:
        """Decide which spends stay in memory when the log is archived. Return each wallet's keep-since time."""

    def needs(self, record: SignedRecord, wallet_id: bytes) -> bool:
        """Return True if this signed spend must not be archived, as budgets still need it. Call `choose` first."""

    def apply(self, entry: Body, wallet_id: bytes) -> None:
        """Update the judge's state from one log record, live or during replay."""

    def digest_for(self, wallet_id: bytes) -> bytes:
        """Return the digest (32 bytes) of the wallet's active policy."""

    def clock_entry(self, now: Now) -> Body | None:
        """Return the next record needed to restore the budget clock after a restart, or None if all are stored."""

    def recovery_entry(self, now: Now) -> RecoveredRecord | None:
        """Return a record that dates this node's restore, once its clock is trusted. Budgets refill from then."""

    def with_channels(self, result: PolicyJudgement, subject: Subject) -> PolicyJudgement:
        """Add what a channel wallet's channels demand of a spend to the profile's judgement of it."""

    def once_dated(self, now: Now) -> Judge:
        """Return a copy that judges as this one will once the owner has confirmed the date. Only read from it."""

    def confirm_clock(self, now: Now, *, by_peers: bool = False) -> None:
        """Trust the current system time. `by_peers` is True if other nodes confirmed it, False if the owner did."""
