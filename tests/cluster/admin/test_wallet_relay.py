# tier: quick
"""A node's owner reaches the wallet service through the node and the coordinator, and neither waits for it."""

import select
import threading
from functools import partial

import pytest
from worlds.other_release import greet_as
from worlds.terminals import ask_sessions
from worlds.world import World

from cluster.admin.control.requests import GetWalletCall, StartWalletCall, Unlock
from cluster.admin.node_handler import NodeHandler, proof_of
from cluster.admin.sessions import Sessions, token_digest
from cluster.coordinator.wallet_relay import MAX_OPEN
from cluster.errors import AuthenticationError, PeerError, StateError, UsageError, Waiting
from cluster.process.service_calls import ServiceCalls
from cluster.protocol.messages.codec import encode
from cluster.protocol.messages.kinds import NO_ID
from cluster.protocol.messages.release import RELEASE
from cluster.protocol.messages.wallet_relay import MAX_RELAYED_BYTES
from cluster.protocol.requests.service.phone_requests import PhoneRequest, read_phone_request
from cluster.protocol.requests.service.wallet_payloads import ConfirmDraft, GetOverview


class Relay:
    """A node, a coordinator and its calls to `service`."""

    def __init__(self, service):
        self.world = world = World()
        world.run(ms=200)
        self.node = world.node("node1")
        self.sessions = Sessions(self.node.me)
        self.handler = NodeHandler(self.node, b"", world.watch.judges["node1"], sessions=self.sessions)
        self.calls = ServiceCalls(world.coordinator, service)

    def handle(self, request):
        reply, step = self.handler.handle(request, self.world.now, self.world.entropy())
        if step is not None:
            self.world.perform("node1", step)
            self.world.run(ms=200)
            self.calls.start_new()
        return reply

    def start(self, wish=GetOverview(0), token=None, signer=None):  # noqa: B008
        request = StartWalletCall(encode(PhoneRequest(NO_ID, bytes(16), wish, "client")), token).to_json()
        if signer is not None:
            request = proof_of({**request, "challenge": self.handle({"do": "challenge"}).challenge}, signer)
        return self.handle(request)

    def state(self, call):
        return self.handle(GetWalletCall(bytes.fromhex(call.id)).to_json())

    def deliver(self):
        assert select.select(self.calls.pollables(), [], [], 60)[0]
        self.calls.deliver(lambda act: self.world.perform("coord", act(self.world.now, self.world.entropy())))
        self.world.run(ms=200)

    def unlock(self, token):
        ask = partial(ask_sessions, self.sessions, now=self.world.now, entropy=self.world.entropy())
        request = {
            **Unlock(token_digest(token), 60_000).to_json(),
            "challenge": ask({"do": "session-challenge"}).challenge,
        }
        ask(proof_of(request, self.node.identity.sign))


@pytest.fixture
def relay():
    made = []

    def make(service=lambda question: b""):
        made.append(Relay(service))
        return made[-1]

    yield make
    for one in made:
        one.calls.close()


def test_a_slow_service_holds_up_neither_the_node_nor_the_coordinator(relay):
    may_answer = threading.Event()
    at = relay(lambda question: may_answer.wait(60) and question[::-1])
    call = at.start()
    assert read_phone_request(bytes.fromhex(call.data), at.world.roster)[0] == at.node.me
    assert at.state(call).state == "forwarded"
    at.world.make_wallet()
    may_answer.set()
    at.deliver()
    answered = at.state(call)
    assert (answered.state, bytes.fromhex(answered.data)) == ("answered", bytes.fromhex(call.data)[::-1])


def test_a_node_has_a_limited_number_of_calls_open(relay):
    may_answer = threading.Event()
    at = relay(lambda question: may_answer.wait(60) and b"")
    calls = [at.start() for _ in range(MAX_OPEN + 1)]
    assert [at.state(call).state for call in calls] == ["forwarded"] * MAX_OPEN + ["busy"]
    may_answer.set()


@pytest.mark.parametrize(
    ("outcome", "state"),
    [
        (StateError("not running"), "no-service"),
        (Waiting("syncing"), "timeout"),
        (AuthenticationError("unknown request"), "unreadable"),
        (None, "unreadable"),
    ],
)
def test_a_failure_of_the_service_is_reported(relay, outcome, state):
    def service(question):
        if outcome is not None:
            raise outcome
        return bytes(MAX_RELAYED_BYTES + 1)

    at = relay(service)
    call = at.start()
    at.deliver()
    assert at.state(call).state == state


def test_only_the_owner_has_an_instruction_signed(relay):
    at, wish = relay(), ConfirmDraft(bytes(16))
    for wrong in ({}, {"token": b"guess"}, {"signer": at.world.seats["node0"].identity.sign}):
        with pytest.raises(AuthenticationError):
            at.start(wish, **wrong)
    assert at.node.wallet_calls == {}
    at.unlock(b"token")
    assert (
        at.start(wish, token=b"token").state == at.start(wish, signer=at.node.identity.sign).state == "sent"
    )


def test_the_node_signs_nothing_but_a_wallet_request(relay):
    with pytest.raises(UsageError):
        relay().handle(StartWalletCall(b"anything").to_json())


@pytest.mark.parametrize(("is_older", "code"), [(True, "upgrade-needed"), (False, "coordinator-unreachable")])
def test_nothing_is_sent_to_a_coordinator_that_may_not_read_it(relay, is_older, code):
    at = relay()
    world = at.world
    greet_as(world, "coord", release=RELEASE - 1) if is_older else world.stop("coord")
    world.restart("node1")
    world.run(ms=200)
    node = world.node("node1")
    at.handler = NodeHandler(node, b"", world.watch.judges["node1"])
    with pytest.raises(PeerError) as raised:
        at.start()
    assert (raised.value.code, node.wallet_calls) == (code, {})
