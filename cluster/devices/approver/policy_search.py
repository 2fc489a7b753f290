"""Fetches the active policy of each of a wallet's nodes for an approver."""

from __future__ import annotations

from cluster.devices.greetings import Greetings
from cluster.protocol.machine.turn import Topic, Turn
from cluster.protocol.messages.changes.policies import PolicyAnswer, PolicyQuery, PolicyQueryRelay
from cluster.protocol.messages.codec import BadMessage, Message, open_inner
from cluster.protocol.messages.kinds import Kind
from cluster.protocol.requests.changes.policy_answers import ActivePolicy, open_policy, single_use_key
from cluster.protocol.wallets.wallet import Wallet


class PolicySearch:
    """One query to every node. `answers` has only what the nodes have signed for this query, by identity key."""

    def __init__(self, wallet: Wallet, greetings: Greetings, turn: Turn) -> None:
        self.nodes = tuple(member.identity for member in wallet.charter.members)
        self.answers: dict[bytes, ActivePolicy] = {}
        self._greetings = greetings
        self._topic = Topic(wallet.wallet_id, turn.random())
        self._secret = single_use_key(turn.random())
        self._absent: set[tuple[bytes, bytes]] = set()

    @property
    def is_complete(self) -> bool:
        """True once every node has answered."""
        return len(self.answers) == len(self.nodes)

    def awaited(self, coordinator: bytes) -> list[bytes]:
        """Return the nodes whose answers may still come through a coordinator."""
        if self._greetings.is_refused(coordinator):
            return []
        missing = (node for node in self.nodes if node not in self.answers)
        return [node for node in missing if (coordinator, node) not in self._absent]

    def ask(self, coordinator: bytes, turn: Turn) -> None:
        """Send the query to each awaited node, once the coordinator has named its release."""
        if self._greetings.has_greeted(coordinator):
            for node in self.awaited(coordinator):
                query = PolicyQuery(node, self._secret.point().to_bytes())
                turn.send_about(self._topic, Kind.POLICY_QUERY, coordinator, query)

    def receive(self, message: Message) -> None:
        """Note a relayed answer. Raise BadMessage unless its node has signed it for this query."""
        relay = message.body
        assert isinstance(relay, PolicyQueryRelay)
        if message.header.request_id != self._topic.request_id or relay.node not in self.nodes:
            return
        if relay.letter is None:
            self._absent.add((message.header.sender, relay.node))
            return
        inner = open_inner(relay.letter, Kind.POLICY_ANSWER)
        header = inner.header
        assert isinstance(inner.body, PolicyAnswer)
        # Another approver could ask about another wallet with this query's key.
        if header.sender != relay.node or Topic(header.wallet_id, header.request_id) != self._topic:
            raise BadMessage("request-id", "the policy is not this node's answer to this query")
        self.answers.setdefault(relay.node, open_policy(inner.body, relay.node, self._secret))
