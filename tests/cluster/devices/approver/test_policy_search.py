"""An approver reads each node's policy, which a coordinator can withhold but neither read nor forge."""

import pytest
from msgspec.structs import replace
from profiles.shipped import texts
from worlds.evil import EvilCoordinator, resigned
from worlds.members import MemberWorld
from worlds.treasurers import Connection

from assent._client.approver.policies import read_policies
from cluster.errors import ClusterError
from cluster.protocol.messages.changes.policies import MAX_TEXT_BYTES, PolicyQuery, PolicyQueryRelay
from cluster.protocol.messages.codec import MessageSigner, stored_message
from cluster.protocol.messages.kinds import Kind, SignedMessage
from cluster.protocol.requests.changes.policy_answers import (
    ActivePolicy,
    open_policy,
    seal_policy,
    single_use_key,
)

COMPANY = texts("company").text
KINDS = {Kind.POLICY_QUERY, Kind.POLICY_ANSWER, Kind.POLICY_QUERY_RELAY}
SECRET = single_use_key(bytes(32))
KEY = SECRET.point().to_bytes()


class Firm(MemberWorld):
    def __init__(self, coordinators=("coord",)):
        people = dict.fromkeys(("ann", "ben", "cara"), ("treasurer",))
        super().__init__(COMPANY, people=people, coordinators=coordinators)
        self.wallet = self.make_wallet()
        self.sent = []
        self.hook = lambda envelope: self.sent.append(envelope) or [envelope]

    def read(self, who="ann"):
        self.advance(600)
        with pytest.MonkeyPatch.context() as patch:
            patch.setattr("assent._client.approver.policies.now", lambda: self.now)
            return read_policies(Connection(self, who), self.wallet)

    def signed(self, who, kind, body, life_ms=60_000, **ids):
        signer = MessageSigner(self.seats[who].identity, self.roster.cluster_id, bytes(16))
        ids = {"wallet_id": self.wallet.wallet_id} | ids
        return signer.send(kind, self.key("coord"), body, expires_at_ms=self.now.wall_ms + life_ms, **ids)


def missing(result):
    return {entry.node: entry.reason for entry in result.missing}


def code_of(result):
    with pytest.raises(ClusterError) as caught:
        result.require_any()
    return caught.value.code


def opened(envelope):
    return stored_message(SignedMessage(envelope.letter, envelope.signature))


def test_each_policy_is_its_nodes_own_and_the_coordinator_reads_none():
    firm, tighter = Firm(), COMPANY.replace("sent_up_to: 0.5btc", "sent_up_to: 0.4btc")
    firm.propose_policy("node1", tighter)
    result = firm.read()
    assert [policy.text for policy in result.policies] == [COMPANY, tighter, COMPANY]
    assert [[policy.node for policy in group] for group in result.groups()] == [["node0", "node2"], ["node1"]]
    for policy in result.policies:
        assert policy.digest == firm.node(policy.node).judge.digest_for(firm.wallet.wallet_id).hex()
    assert not any(b"sent_up_to" in sent.letter for sent in firm.sent if sent.kind in KINDS)


@pytest.mark.parametrize("lie", ["coord", "node1", "earlier", "other wallet"])
def test_a_forged_or_earlier_answer_is_not_shown(lie):
    firm = Firm()
    firm.read()
    [earlier] = (opened(it) for it in firm.sent if (it.kind, it.sender) == (Kind.POLICY_ANSWER, "node0"))
    queries = []

    def hook(envelope):
        message = opened(envelope)
        if envelope.kind is Kind.POLICY_QUERY and message.body.node == firm.key("node0"):
            queries.append(message.body)
        is_answer = (envelope.kind, envelope.addressee) == (Kind.POLICY_QUERY_RELAY, "ann")
        if not is_answer or message.body.node != firm.key("node0"):
            return [envelope]
        body = seal_policy(ActivePolicy("shown", 1, 0, COMPANY), queries[-1], firm.key("ann"), bytes(32))
        ids = {"request_id": message.header.request_id}
        if lie == "other wallet":
            ids["wallet_id"] = b"w" * 32
        forged = firm.signed(lie if lie in firm.seats else "node0", Kind.POLICY_ANSWER, body, **ids)
        return [resigned(firm, envelope, letter=earlier.signed if lie == "earlier" else forged)]

    firm.hook = hook
    assert missing(firm.read()) == {"node0": "no-answer"}


def test_what_one_coordinator_withholds_comes_through_another():
    firm = Firm(("coord", "relay"))
    firm.hook = lambda sent: [] if (sent.kind, sent.addressee) == (Kind.POLICY_ANSWER, "coord") else [sent]
    assert len(firm.read().policies) == 3


def test_a_node_shows_nothing_to_an_approver_whom_it_has_suspended():
    firm = Firm()
    firm.suspend("ann", "node0")
    assert missing(firm.read()) == {"node0": "refused"} and not firm.read("ben").missing
    firm.suspend("ann", "node1", "node2")
    assert code_of(firm.read()) == "member-suspended"


def test_a_node_answers_only_a_present_approvers_fresh_query_about_its_wallet():
    firm = Firm()
    firm.vote(firm.propose_members("node0", firm.edits(removed=["cara"])), "node1", "node2", "ann", "ben")
    firm.wait(49 * 3_600_000)
    assert firm.node("node0").roster.person(firm.key("cara")) is None
    evil, query = EvilCoordinator(firm), PolicyQuery(firm.key("node0"), KEY)

    def states(who, query=query, pause_ms=600, **more):
        firm.advance(pause_ms)
        relay = PolicyQueryRelay(query.node, firm.signed(who, Kind.POLICY_QUERY, query, **more))
        replies = evil.tell("node0", Kind.POLICY_QUERY_RELAY, relay)
        answers = (reply.body for reply in replies if reply.header.kind is Kind.POLICY_ANSWER)
        return [open_policy(answer, query.node, SECRET).state for answer in answers]

    assert states("ann") == ["shown"]
    assert not states("ann", pause_ms=0)
    assert states("ann", wallet_id=b"w" * 32) == ["no-policy"]
    assert not any(states(who) for who in ("cara", "client", "coord", "node1"))
    assert not states("ann", life_ms=-1)
    assert not states("ann", replace(query, node=firm.key("node1")))
    assert not states("ann", replace(query, key=bytes(33)))
    replies = evil.tell("node0", Kind.POLICY_QUERY_RELAY, PolicyQueryRelay(query.node, None))
    assert Kind.POLICY_ANSWER not in {reply.header.kind for reply in replies}


def test_the_largest_texts_arrive_even_if_they_are_no_policy(monkeypatch):
    huge = ActivePolicy("shown", 1, 0, "[" * MAX_TEXT_BYTES, "x" * MAX_TEXT_BYTES)
    monkeypatch.setattr(
        "cluster.signer.node.policies.policy_queries.PolicyQueryHandler._policy_for", lambda *_: huge
    )
    assert [policy.digest for policy in Firm().read().policies] == [None] * 3
