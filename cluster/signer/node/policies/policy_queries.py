"""Shows a node's active policy to the approvers who count in the wallet."""

from __future__ import annotations

from collections.abc import Container

from cluster.protocol.machine.turn import Turn
from cluster.protocol.messages.changes.policies import PolicyQuery, PolicyQueryRelay
from cluster.protocol.messages.codec import BadMessage, Message, open_inner
from cluster.protocol.messages.kinds import Kind
from cluster.protocol.requests.changes.policy_answers import ActivePolicy, seal_policy
from cluster.protocol.roster.roster import Roster
from cluster.signer.judge.judgement import Judge

ANSWER_EVERY_MS = 500
"""The pause between answers to one approver through one coordinator, whose replays thus delay no other's query."""


class PolicyQueryHandler:
    """Answers relayed queries. It stores nothing."""

    def __init__(self, roster: Roster, me: bytes, judge: Judge, wallets: Container[bytes]) -> None:
        self._roster = roster
        self._me = me
        self._judge = judge
        self._wallets = wallets
        self._next_ms: dict[tuple[bytes, bytes], int] = {}

    def receive(self, message: Message, turn: Turn) -> None:
        """Answer an approver's query. Raise BadMessage if the relay has none for this node."""
        assert isinstance(message.body, PolicyQueryRelay)
        if message.body.letter is None:
            raise BadMessage("letter-form", "the relay has no query")
        inner = open_inner(message.body.letter, Kind.POLICY_QUERY)
        header, query = inner.header, inner.body
        assert isinstance(query, PolicyQuery)
        if header.cluster_id != self._roster.cluster_id or query.node != self._me:
            raise BadMessage("request-stranger", "the query is for another cluster or node")
        # An honest coordinator may know another roster, so an unknown sender is no reason to complain.
        if self._roster.person(header.sender) is None or header.expires_at_ms < turn.now.wall_ms:
            return
        route = (message.header.sender, header.sender)
        if turn.now.monotonic_ms < self._next_ms.get(route, 0):
            return
        self._next_ms[route] = turn.now.monotonic_ms + ANSWER_EVERY_MS
        policy = self._policy_for(header.sender, header.wallet_id)
        answer = seal_policy(policy, query, header.sender, turn.random())
        turn.send_about(header, Kind.POLICY_ANSWER, message.header.sender, answer)

    def _policy_for(self, person: bytes, wallet_id: bytes) -> ActivePolicy:
        if self._judge.suspensions.fault(person, wallet_id):
            return ActivePolicy("refused")
        # An invented wallet excludes nobody, and would have the default policy.
        record = self._judge.profiles.in_force(wallet_id) if wallet_id in self._wallets else None
        if record is None:
            return ActivePolicy("no-policy")
        return ActivePolicy("shown", record.version, record.policy_ms, record.text, record.base)
