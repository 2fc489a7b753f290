"""A device's call reaches one client's wallet service through any coordinator, and only that client answers it."""

import os
from contextlib import suppress
from functools import partial
from types import SimpleNamespace

import pytest
from msgspec.structs import replace
from worlds.members import MemberWorld
from worlds.pairings import raises_code
from worlds.policed import FRIENDS
from worlds.world import World

from assent._client.client_device import first_client
from assent._client.settings.chosen_client import choose_client, relay_failure, serving_client
from cluster.admin.control.requests import GetWalletCall, StartWalletCall
from cluster.admin.wallet_relay import ANSWER_MS, NodeCalls
from cluster.coordinator.remote_services import MAX_SERVICES, OFFER_LIFE_MS
from cluster.devices.call_taker import MAX_OPEN, CallTaker
from cluster.errors import AuthenticationError, PeerError, StateError
from cluster.io.storage.datadir import DataDir
from cluster.process import service_router
from cluster.process.service_replies import reply_of
from cluster.protocol.messages.codec import encode
from cluster.protocol.messages.kinds import NO_ID
from cluster.protocol.messages.wallet_relay import (
    MAX_RELAYED_BYTES,
    OFFER_EVERY_MS,
    ServiceOffer,
    WalletRelayReply,
)
from cluster.protocol.requests.service.phone_requests import (
    PhoneRequest,
    open_result,
    write_phone_request,
    write_result,
)
from cluster.protocol.requests.service.wallet_payloads import ConfirmDraft, Failed, GetOverview, Token

FIRST, HOME, WEB = "node0-coordinator", "node0-client", "web"
READ, CONFIRM = GetOverview(0), ConfirmDraft(bytes(16))
DONE, STALE = Token(bytes(16)), Failed("state", "stale-draft", "stale-draft")


class Paired(MemberWorld):
    """Two coordinators and four clients. `services` are further processes of the clients."""

    clients = (WEB, HOME, "node1-client", "client")

    def __init__(self):
        self.services = []
        super().__init__(FRIENDS, coordinators=(FIRST, "relay"), people={"ann": ("treasurer",)})
        self.run(ms=200)

    def deliver(self, envelope):
        World.deliver(self, envelope)
        for name, taker in self.services:
            if name == envelope.addressee:
                self.does(
                    name,
                    partial(taker.receive, self.key(envelope.sender), envelope.letter, envelope.signature),
                )

    def does(self, name, act):
        self.perform(name, act(self.now, self.entropy()))

    def serve(self, name=HOME, writers=0, host=""):
        taker = CallTaker(
            self.roster,
            self.roster_digest,
            self.seats[name].identity,
            self.entropy()[:16],
            ServiceOffer(writers, self.now.wall_ms, host),
        )
        self.services.append((name, taker))
        taker.connected(self.key("relay"))
        taker.connected(self.key(FIRST))
        self.does(name, taker.tick)
        self.run(ms=100)
        return taker

    def remote(self, coordinator="relay"):
        return self.seats[coordinator].machine.remote_services

    def offered(self, coordinator="relay"):
        return self.remote(coordinator).offered(self.key(HOME), self.now.monotonic_ms)

    def question(self, wish=READ, client=HOME, device="node1", wallet_id=NO_ID):
        request = PhoneRequest(wallet_id, self.entropy()[:16], wish, client)
        return write_phone_request(request, self.seats[device].identity, self.roster)

    def pass_on(self, question, coordinator="relay"):
        """Send a call to the newest service, and return the list that gets its replies."""
        replies, service = [], self.offered(coordinator)[0]
        send = partial(self.remote(coordinator).send, service, self.entropy(), question, replies.append)
        self.does(coordinator, partial(self.seats[coordinator].machine.visited, send))
        self.run(ms=50)
        return replies


@pytest.fixture
def world():
    return Paired()


class Router:
    """The router of `relay`. `asked` lists the services that got a call, and `local` is the client beside it."""

    def __init__(self, world, patch, folder):
        self.world, self.asked, self.local, self.answer = world, [], HOME, b"remote"
        patch.setattr(service_router, "time", SimpleNamespace(sleep=lambda _: None))
        patch.setattr(service_router, "ACKNOWLEDGE_S", 0)
        patch.setattr(service_router, "system_clock", lambda: world.now)
        patch.setattr(service_router, "own_identity_beside", lambda _: world.key(self.local))
        patch.setattr(service_router, "_call_local", lambda *_: self.asked.append("local") or b"local")
        self.call = service_router.ServiceRouter(
            world.seats["relay"].machine, DataDir(folder / "coordinator", "regtest"), self._run
        ).call

    def _run(self, act):
        world = self.world
        world.does("relay", partial(world.seats["relay"].machine.visited, act))
        world.run(ms=50)
        for name, taker in world.services:
            for call in taker.take_new():
                self.asked.append(taker)
                world.does(name, partial(taker.finish, call, WalletRelayReply("answered", self.answer)))
        world.run(ms=50)


@pytest.fixture
def router(world, monkeypatch, tmp_path):
    return Router(world, monkeypatch, tmp_path)


def test_another_client_gets_no_call_that_is_not_meant_for_it(world, router):
    web, router.local = world.serve(WEB), WEB
    with raises_code(StateError, "not-running"):
        router.call(world.question())
    assert router.asked == []
    router.call(world.question(client=WEB))
    assert router.asked == [web]


def test_a_call_waits_for_a_service_that_is_still_connecting(world, router):
    router.local = WEB
    service_router.time.sleep = lambda _: world.serve()
    assert router.call(world.question()) == b"remote"


def test_after_a_takeover_only_the_new_writer_gets_calls(world, router):
    assert router.call(world.question()) == b"local"
    old, new = world.serve(), world.serve()
    world.run(ms=OFFER_EVERY_MS)
    world.does(HOME, old.tick)
    world.restart(HOME)  # a command with the same key
    world.run(ms=100)
    router.answer = os.urandom(MAX_RELAYED_BYTES)
    assert router.call(world.question(CONFIRM)) == router.answer
    assert (router.asked, world.seats[HOME].machine.trouble) == (["local", new], "")


def test_an_old_writer_that_starts_again_takes_no_calls_from_the_new_one(world, router):
    new = world.serve(writers=2)
    world.serve(writers=1)
    router.call(world.question())
    assert router.asked == [new]


def test_a_client_whose_files_the_sandbox_hides_is_still_called(world, router, monkeypatch, tmp_path):
    monkeypatch.setattr(service_router, "own_identity_beside", lambda _: b"")
    client = DataDir(tmp_path, "regtest")
    client.path.mkdir()
    client.control_socket.touch()
    assert router.call(world.question()) == b"local"


def test_a_read_passes_a_dead_service_but_a_confirmation_goes_to_no_second_one(world, router):
    world.serve()
    world.services.clear()
    with raises_code(StateError, "not-running"):
        router.call(world.question(CONFIRM))
    assert (router.asked, world.offered()) == ([], [])
    world.serve()
    world.services.clear()
    assert router.call(world.question()) == b"local"


def test_unreadable_bytes_are_carried_out_nowhere(world, router):
    world.serve()
    forged = world.question()[:-64] + bytes(64)
    for request in (b"", b"\x91" * 5_000, bytes(MAX_RELAYED_BYTES + 1)):
        with pytest.raises(AuthenticationError):
            router.call(request)
    assert (router.asked, world.pass_on(forged)) == ([], [WalletRelayReply("unreadable")])


def test_offers_are_bounded_and_lapse_and_are_no_restart_of_the_client(world):
    takers = [world.serve() for _ in range(MAX_SERVICES + 1)]
    assert len(world.offered()) == MAX_SERVICES
    world.run(ms=OFFER_EVERY_MS)
    presence = world.seats["relay"].machine.presence
    before = presence.boot_id(world.key(HOME))
    world.does(HOME, takers[1].tick)
    world.run(ms=50)
    assert presence.boot_id(world.key(HOME)) == before
    assert world.remote().offered(world.key(HOME), world.now.monotonic_ms + OFFER_LIFE_MS + 1) == []


def test_only_a_client_offers_and_only_the_called_service_replies(world):
    home, web = world.serve(), world.serve(WEB)
    world.serve("ann")
    assert world.remote().offered(world.key("ann"), world.now.monotonic_ms) == []
    replies = world.pass_on(world.question())
    [call] = home.take_new()
    world.does(WEB, partial(web.finish, call, WalletRelayReply("answered", b"false")))
    world.does(HOME, partial(home.finish, call, WalletRelayReply("forwarded")))
    world.run(ms=50)
    assert replies == [WalletRelayReply("forwarded")]


def test_no_device_or_coordinator_uses_up_the_calls_of_another(world):
    world.serve()
    states = [world.pass_on(world.question())[0].state for _ in range(MAX_OPEN + 1)]
    assert states == ["forwarded"] * MAX_OPEN + ["busy"]
    assert world.pass_on(world.question(device="ann"))[0].state == "forwarded"
    assert world.pass_on(world.question(), FIRST)[0].state == "forwarded"


class Caller:
    """One call of node1."""

    def __init__(self, world, wish=READ, calls=None):
        self.world, self.calls = world, calls or NodeCalls(world.node("node1"))
        request = StartWalletCall(encode(PhoneRequest(NO_ID, bytes(16), wish, HOME)))
        self.started = self._ask(self.calls.start, request)
        self.question = bytes.fromhex(self.started.data)

    def _ask(self, verb, request):
        reply, step = verb(request, self.world.now, self.world.entropy())
        if step is not None:
            self.world.perform("node1", step)
        self.world.run(ms=50)
        return reply

    def poll(self):
        return self._ask(self.calls.poll, GetWalletCall(bytes.fromhex(self.started.id))).state

    def reply(self, coordinator, result, client=HOME):
        world, machine = self.world, self.world.seats[coordinator].machine
        [message] = machine.wallet_requests.take_new()
        assert message.body.request == self.question
        if isinstance(result, str):
            reply = WalletRelayReply(result)
        else:
            reply = WalletRelayReply(
                "answered", write_result(result, self.question, world.seats[client].identity)
            )
        world.does(coordinator, partial(machine.answer_wallet_request, message, reply))
        world.run(ms=50)
        return self.poll()


@pytest.mark.parametrize("first", ["dead", "stalling", "no-service", "another client"])
def test_a_node_turns_to_the_next_coordinator_and_stays_there(world, first):
    if first == "dead":
        world.stop(FIRST)
    call = Caller(world)
    if first in {"dead", "stalling"}:
        world.run(ms=ANSWER_MS)
        call.poll()
    else:
        assert call.reply(FIRST, first if first == "no-service" else DONE, WEB) == "forwarded"
    assert call.reply("relay", DONE) == "answered"
    assert Caller(world, calls=call.calls).reply("relay", DONE) == "answered"
    assert world.node("node1").wallet_calls == {}


@pytest.mark.parametrize(("second", "state"), [(STALE, "timeout"), (DONE, "answered")])
def test_a_retried_confirmation_is_not_called_refused_while_the_first_try_is_in_doubt(world, second, state):
    call = Caller(world, CONFIRM)
    call.reply(FIRST, "no-service")
    assert call.reply("relay", second) == state
    assert Caller(world, CONFIRM).reply(FIRST, STALE) == "answered"


def test_a_treasurer_also_asks_a_coordinator_that_she_has_not_greeted(world):
    call, step = world.person("ann").call_service(world.question(device="ann"), world.now, world.entropy())
    world.perform("ann", step)
    world.run(ms=50)
    assert call.replies.keys() == {world.key(FIRST), world.key("relay")}


@pytest.mark.parametrize("asked", [HOME, WEB])
def test_only_the_client_that_was_asked_is_believed(world, asked):
    question = world.question(client=asked)
    for name, seat in world.seats.items():
        opening = partial(open_result, write_result(DONE, question, seat.identity), question, world.roster)
        if name == asked:
            assert opening() == (world.key(name), DONE)
            continue
        with raises_code(PeerError, "malformed-reply"):
            opening()


def changed(world, edits):
    world.vote(world.propose_members("node0", edits), "node1")
    assert world.epochs() == {2}
    return world.roster_store("node1").roster


def test_removing_the_first_coordinator_changes_no_devices_client(world):
    roster = changed(world, world.edits(removed=[FIRST]))
    assert first_client(roster).identity == world.key(HOME)
    text = str(relay_failure("no-service", HOME, roster))
    assert "on node0;" in text
    assert text.index("client take-over") < text.index("assent recover") < text.index("client use")
    assert "client enable" not in text
    assert "node1" not in text and WEB not in text
    assert str(relay_failure("sent", HOME, roster)).startswith("cannot reach relay;")


def test_no_other_client_is_asked_once_the_named_one_is_removed(world, monkeypatch, tmp_path):
    question = world.question()
    changed(world, world.edits(removed=[HOME]))
    router = Router(world, monkeypatch, tmp_path)
    router.local = WEB
    with raises_code(StateError, "not-running"):
        router.call(question)
    assert not router.asked


def test_a_successor_is_believed_in_place_of_the_client_that_it_replaces(world):
    roster = changed(world, world.edits(world.newcomer("heir", "client", name=HOME, replaces=HOME)))
    question = world.question()
    assert (
        open_result(write_result(DONE, question, world.seats["heir"].identity), question, roster)[1] == DONE
    )
    with raises_code(PeerError, "malformed-reply"):
        open_result(write_result(DONE, question, world.seats[HOME].identity), question, roster)


@pytest.fixture
def half_replaced(world):
    """Replace the client in the first wallet, while a 3-of-3 keeps its old key. Return both wallets' ids."""
    hot = world.make_wallet().wallet_id
    world.t = 3
    cold = world.make_wallet(1, "cold").wallet_id
    changed(world, world.edits(world.newcomer("heir", "client", name=HOME, replaces=HOME)))
    assert [world.node("node1").roster.standing(world.key(HOME), each).may_act for each in (hot, cold)] == [
        False,
        True,
    ]
    return hot, cold


def test_a_replaced_key_is_believed_only_in_the_wallet_that_keeps_it(world, half_replaced):
    def believed(wallet_id, wish):
        question = world.question(wish, wallet_id=wallet_id)
        for seat in (HOME, "heir"):
            with suppress(PeerError):
                answer = write_result(STALE, question, world.seats[seat].identity)
                open_result(answer, question, world.node("node1").roster)
                yield seat

    hot, cold = half_replaced
    assert [*believed(hot, READ)] == [*believed(hot, CONFIRM)] == ["heir"]
    assert ([*believed(cold, READ)], [*believed(cold, CONFIRM)]) == ([HOME, "heir"], [HOME])


def test_a_replaced_key_gets_only_the_calls_of_the_wallet_that_keeps_it(world, half_replaced, router):
    world.serve()
    router.local = "heir"
    for wish in (READ, CONFIRM):
        answers = [router.call(world.question(wish, wallet_id=each)) for each in half_replaced]
        assert answers == [b"local", b"remote"]


def test_only_its_owner_turns_a_device_to_another_client(world, tmp_path):
    datadir = DataDir(tmp_path, "regtest")
    datadir.path.mkdir(0o700)
    by_hand = replace(world.roster, coordinators=world.roster.coordinators[1:])
    rosters = (by_hand, changed(world, world.edits(removed=[HOME])))
    for roster in rosters:
        with raises_code(PeerError, "no-serving-client"):
            serving_client(datadir, roster)
    choose_client(datadir, WEB)
    assert [serving_client(datadir, roster) for roster in rosters] == [WEB, WEB]


def test_a_writer_that_has_stopped_answering_is_named_until_the_first_device_is_back(world, router):
    def advice():
        reply = reply_of(partial(router.call, world.question(CONFIRM)))
        return str(relay_failure(reply.state, HOME, world.roster, reply.host))

    world.serve(writers=2, host="office")
    world.serve(writers=1, host="former")
    world.services.clear()
    router.local = WEB
    for _ in range(3):  # also once the offers are gone
        assert "the wallet service on office; run `assent run` there, or if" in advice()
    router.local = HOME
    assert router.call(world.question()) == b"local"
    router.local = WEB
    assert "on node0; run `assent run` there or on a standby that has taken over" in advice()
