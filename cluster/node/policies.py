"""A node's desk for policies: its own profiles and their changes, and what it hears of the other nodes'."""

from __future__ import annotations

from collections.abc import Mapping

from cluster.judge.judgement import Judge
from cluster.judge.profiles import Profiles, Texts
from cluster.machine.step import Question
from cluster.machine.turn import Turn
from cluster.messages.codec import Message
from cluster.messages.kinds import Kind, WalletState
from cluster.node.own_changes import Changes
from cluster.node.peer_changes import HeardChanges
from cluster.node.plans import Plan
from cluster.records.log import NO_WALLET, Body
from cluster.requests.approvals import open_carried
from cluster.requests.policy_changes import hopeless, rule_of
from cluster.roster.roster import Roster
from cluster.wallets.wallet import Wallet

_CARRIED = frozenset({Kind.POLICY_CHANGE, Kind.POLICY_CONSENT, Kind.POLICY_ENDED})


class PolicyHandler:
    """What is in force here, what waits to be, and what the others are about to change."""

    def __init__(self, roster: Roster, me: bytes, judge: Judge, wallets: Mapping[bytes, Wallet]) -> None:
        self._roster = roster
        self._judge = judge
        self._wallets = wallets
        self.own = Changes(roster, me, judge)
        self.heard = HeardChanges(roster, me, judge, wallets)

    @property
    def profiles(self) -> Profiles:
        """The profiles in force."""
        return self._judge.profiles

    def state_of(self, plan: Plan) -> WalletState:
        """What a greeting says of a wallet: how far it is made, and the policy in force for it."""
        wallet_id = plan.charter.wallet_id
        digest, version = self._judge.digest_for(wallet_id), self.profiles.version_for(wallet_id)
        return WalletState(wallet_id, plan.stage, digest, version)

    def apply(self, entry: Body, wallet_id: bytes) -> None:
        """Change the state by one record: as it is noted, and again when a restart reads it."""
        self.own.apply(entry, wallet_id)
        self.heard.apply(entry, wallet_id)

    def propose(self, texts: Texts, wallet_id: bytes, turn: Turn) -> bool:
        """The owner's profile: in force now (True), or a pending change; ValueError when it can be neither."""
        if wallet_id != NO_WALLET and wallet_id not in self._wallets:
            raise ValueError("no such wallet exists here")
        missing = hopeless(rule_of(self.profiles.read(texts)), self._roster)
        if missing:
            raise ValueError(
                f"under its `change:` nothing could ever be loosened again: the roster lacks {missing}; "
                "name roles of the roster"
            )
        return self.own.propose(texts, wallet_id, turn)

    def knows(self, subject: bytes) -> bool:
        """Whether this is the id of a change."""
        return self.own.find(subject) is not None or subject in self.own.ended or subject in self.heard.heard

    def answer(self, change_id: bytes, yes: bool, turn: Turn) -> None:
        """The owner's yes or no to a change; a no to one's own takes it back. ValueError when it is too late."""
        if change_id in self.heard.heard:
            self.heard.answer(change_id, yes, turn)
        elif change_id in self.own.ended:
            raise ValueError(
                f"the change is {self.own.ended[change_id].code}: there is nothing left to answer"
            )
        elif yes:
            raise ValueError("it is this node's own change: proposing it was its owner's yes")
        else:
            self.own.cancel(change_id, turn)

    def receive(self, message: Message, turn: Turn) -> None:
        """What the coordinator carries: a letter of another node or a person about a change."""
        inner = open_carried(message.body, _CARRIED, "about a policy")
        if inner.header.kind is Kind.POLICY_CHANGE:
            self.heard.receive_change(inner, turn)
        elif inner.header.kind is Kind.POLICY_CONSENT:
            self.own.receive(inner, turn)
        else:
            self.heard.receive_ended(inner, turn)

    def greeted(self, message: Message, turn: Turn) -> None:
        """The coordinator says that it is there."""
        self.own.greeted(message.header.sender, message.header.boot_id, turn)

    def tick(self, turn: Turn) -> bool:
        """What time brings; whether the policy changed."""
        return self.own.tick(turn)

    def due(self, turn: Turn) -> int | None:
        """When to come again, on the monotonic clock."""
        return self.own.due(turn)

    def questions(self, wall_ms: int) -> tuple[Question, ...]:
        """Every change that waits for this node's owner."""
        return self.heard.questions(wall_ms)
