"""A node's handler for policies: its own profiles and their changes, and the changes that other nodes announce."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from functools import partial
from typing import TYPE_CHECKING

from cluster.protocol.board.board import Board
from cluster.protocol.board.moves import is_moved
from cluster.protocol.machine.clock_skew import PeerClocks
from cluster.protocol.machine.step import ApprovalPrompt, Now
from cluster.protocol.machine.turn import Turn
from cluster.protocol.messages.changes.board import StatementKind
from cluster.protocol.messages.codec import Message
from cluster.protocol.messages.kinds import Hello, WalletState
from cluster.protocol.messages.types import MESSAGE_LIFE_MS
from cluster.protocol.payees.known_wallets import KnownWallets
from cluster.protocol.records.changes import ChangeDelayed, ChangeEnded
from cluster.protocol.records.log import NO_WALLET, Body
from cluster.protocol.requests.changes.policy_changes import impossible_consents, rule_of
from cluster.protocol.roster.roster import Roster
from cluster.protocol.wallets.wallet import Wallet
from cluster.signer.judge.judgement import Judge
from cluster.signer.judge.profiles import Profiles, Texts
from cluster.signer.node.owner_commands import Answer
from cluster.signer.node.policies.own_changes import Changes, Pending
from cluster.signer.node.policies.payees.payee_gate import PayeeGate
from cluster.signer.node.policies.peer_changes import PeerChanges
from cluster.signer.node.wallets.wallet_proposals import WalletProposal
from cluster.signer.peers.ages import Age, AgeHandler
from cluster.signer.peers.catch_up import CatchUp

if TYPE_CHECKING:
    from cluster.signer.node.policies.payees.payees import PayeeHandler


class PolicyHandler:
    """Handles policy changes. `own` manages this node's changes, and `heard` those announced by other nodes."""

    def __init__(
        self,
        roster: Roster,
        board: Board,
        judge: Judge,
        wallets: Mapping[bytes, Wallet],
        ages: AgeHandler,
        catch_up: CatchUp,
    ) -> None:
        self._roster = roster
        self._board = board
        self._judge = judge
        self._wallets = wallets
        judge.profiles.wallets = KnownWallets(
            wallets, roster, judge.suspensions.keys, partial(is_moved, board)
        )
        judge.removed_payees = self._removed_payees
        self.own = Changes(roster, board, judge, catch_up)
        self.heard = PeerChanges(roster, board, judge, wallets)
        self.payee_gate: PayeeGate | None = None
        """Set by the feature, which gives the handler a way to edit a policy's text."""
        self._ages = ages
        ages.sources += (self.heard.age_ms, self.payee_age_ms)
        self._coordinator_clocks = PeerClocks()
        self._checked_at_ms: dict[bytes, int] = {}
        """On a phone, the wall time at which a coordinator's clock first agreed with it during each change."""

    def run_on_phone(self) -> None:
        """Take the age of this node's changes from its online peers, and time no peer's change by running time."""
        self.own.is_phone = self.heard.is_phone = True
        self._ages.sources.clear()

    @property
    def profiles(self) -> Profiles:
        """The active profiles."""
        return self._judge.profiles

    @property
    def payees(self) -> PayeeHandler | None:
        """The handler of proposed payees, or None until this node has had a proposal."""
        return None if self.payee_gate is None else self.payee_gate.handler

    def _removed_payees(self, wallet_id: bytes, payees: Sequence[bytes]) -> frozenset[bytes]:
        if self.payees is not None:
            return frozenset(self.payees.removals_of(wallet_id, payees))
        # A removal that this node lacks the code to read may name any payee.
        lacks_code = self.payee_gate is None or self.payee_gate.has_failed
        return frozenset(payees if lacks_code and self._board.of_kind(StatementKind.REMOVAL) else ())

    def payee_age_ms(self, proposal_id: bytes, turn: Turn) -> int | None:
        """Return how long this node has known a proposed payee, or None."""
        return None if self.payees is None else self.payees.age_ms(proposal_id, turn)

    def state_of(self, plan: WalletProposal) -> WalletState:
        """Return the wallet status that this node reports to coordinators: set-up stage, policy hash and version."""
        wallet_id = plan.charter.wallet_id
        digest, version = self._judge.digest_for(wallet_id), self.profiles.version_for(wallet_id)
        return WalletState(wallet_id, plan.stage, digest, version)

    def apply(self, entry: Body, wallet_id: bytes) -> None:
        """Update the pending policy changes, this node's and its peers', from a new or replayed log record."""
        self.own.apply(entry, wallet_id)
        self.heard.apply(entry, wallet_id)
        if isinstance(entry, ChangeDelayed) and self.own.find(entry.change_id) is not None:
            self._checked_at_ms[entry.change_id] = entry.at_ms
        elif isinstance(entry, ChangeEnded):
            self._checked_at_ms.pop(entry.change_id, None)

    def propose(self, texts: Texts, wallet_id: bytes, turn: Turn) -> bool:
        """Propose a new profile. Return True if it is now active, or False if it is looser and must wait.

        Raises ValueError if the profile is invalid.
        """
        if wallet_id != NO_WALLET and wallet_id not in self._wallets:
            raise ValueError("this node has no such wallet")
        texts = self.profiles.with_wallet_ids(texts)
        missing = impossible_consents(rule_of(self.profiles.read(texts)), self._roster)
        old = self.profiles.profile_for(wallet_id)
        # A role that has become vacant must not keep the owner from tightening the policy.
        if missing and (old is None or missing != impossible_consents(rule_of(old), self._roster)):
            raise ValueError(
                f"this profile could never be loosened again, because the cluster lacks some who must consent "
                f"({missing}); use roles from the cluster under `change:`"
            )
        return self.own.propose(texts, wallet_id, turn)

    def knows(self, subject: bytes) -> bool:
        """Return True if `subject` is the id of a known policy change or proposed payee."""
        if self.payees is not None and subject in self.payees.dossiers:
            return True
        return self.own.find(subject) is not None or subject in self.own.ended or subject in self.heard.heard

    def answer(self, answer: Answer, turn: Turn) -> bool:
        """Apply the owner's consent to, or rejection of, a policy change. Rejecting this node's own change cancels it.

        Return True if the policy has changed. Raises ValueError if the reply is too late or not allowed.
        """
        change_id, yes = answer.subject, answer.yes
        if self.payees is not None and change_id in self.payees.dossiers:
            self.payees.answer(change_id, yes, turn)
        elif change_id in self.heard.heard:
            self.heard.answer(answer, turn)
        elif change_id in self.own.ended:
            raise ValueError(
                f"the change is {self.own.ended[change_id].code}, so it can no longer be approved or cancelled"
            )
        elif yes:
            self.own.approve(change_id, turn)
            return True
        else:
            self.own.cancel(change_id, turn)
        return False

    def greeted(self, message: Message, turn: Turn) -> None:
        """Note the clock in a coordinator's Hello message."""
        assert isinstance(message.body, Hello)
        self._coordinator_clocks.receive(message.header.sender, message.body.clock_ms, turn.now)

    def tick(self, turn: Turn) -> bool:
        """Run the timers of pending changes, and return True if the policy changed."""
        self.heard.tick(turn)
        if self.own.is_phone:
            pending = self.own.pending.values()
            proposed = [] if self.payees is None else [dossier.id for dossier in self.payees.pending()]
            self._ages.ask([*(change.terms.id for change in pending), *proposed], turn)
            if self.payees is not None:
                self.payees.time_on_phone(self._ages, self._is_clock_checked(turn), turn)
            self.own.ages = {
                change.terms.id: age for change in pending if (age := self._age_on_phone(change, turn))
            }
        return self.own.tick(turn)

    def _is_clock_checked(self, turn: Turn) -> bool:
        offsets_ms = self._coordinator_clocks.ahead_ms(turn.now).values()
        return any(abs(offset_ms) <= MESSAGE_LIFE_MS for offset_ms in offsets_ms)

    def _age_on_phone(self, change: Pending, turn: Turn) -> Age | None:
        """Return a change's age. A thief can set the wall clock, so a coordinator's must agree with it."""
        terms, now_ms = change.terms, turn.now.wall_ms
        is_checked = self._is_clock_checked(turn)
        if is_checked and terms.id not in self._checked_at_ms:
            since = change.since
            turn.store(ChangeDelayed(now_ms, terms.id, since.policy_ms, since.sure), terms.wallet_id)
        checked_ms = now_ms - self._checked_at_ms[terms.id] if is_checked else None
        return self._ages.age_of(terms.id, now_ms - change.at_ms, checked_ms)

    def due(self, turn: Turn) -> int | None:
        """Return the next deadline on the monotonic clock, or None."""
        return min((ms for ms in (self.own.due(turn), self._ages.due()) if ms is not None), default=None)

    def questions(self, now: Now) -> tuple[ApprovalPrompt, ...]:
        """Return a prompt for each policy change that awaits the consent of this node's owner."""
        payees = () if self.payees is None else self.payees.questions(now)
        return (*self.own.questions(now), *self.heard.questions(now.wall_ms), *payees)
