"""A phone answers changes of members, follows them, finds a new coordinator, and joins as a newcomer."""

import asyncio

import pytest
from worlds.forging import Forger
from worlds.members import DAY_MS, MemberWorld
from worlds.pairings import raises_code
from worlds.phone_owner import READY
from worlds.policed import FRIENDS
from worlds.rivals import rival_links
from worlds.seated_phone import SECRET, InvitedHost, SeatedPhone, rings
from worlds.spends import STRANGER, payment

from cluster.errors import AuthenticationError, ClusterError, PeerError, Refused, UsageError
from cluster.features.pairing.protocol.admission.inviter import Vacancy
from cluster.features.pairing.protocol.admission.messages import Seat
from cluster.features.phone.device.phone import Phone
from cluster.protocol.members.describing import fingerprint
from cluster.protocol.requests.service.phone_requests import write_result
from cluster.protocol.requests.service.wallet_payloads import GetToken, Token
from cluster.protocol.requests.subject import request_number

POLICY = FRIENDS + "change: {cooldown: 48h}\n"
TREASURER = ("treasurer",)


@pytest.fixture
def seated(monkeypatch):
    phones = []

    def seat(name, policy=POLICY, **more):
        world = MemberWorld(policy, **more)
        phones.append(phone := SeatedPhone(world, name, monkeypatch))
        world.wallet = world.make_wallet()
        phone.open()
        return world, phone

    yield seat
    for phone in phones:
        phone.close()


def test_a_phone_signs_at_its_second_approval_and_goes_on_without_an_unlock(seated):
    world, phone = seated("node1")
    change = world.propose_members("node0", world.edits(world.newcomer("ann", "person", roles=TREASURER)))
    first_ring = rings(world, "node1")
    assert first_ring
    review = phone.asks("review-members", id=change.hex())
    assert tuple(review["words"]) == fingerprint(change, world.roster_digest)
    with pytest.raises(AuthenticationError):
        phone.asks("answer-members", id=change.hex(), yes=True)
    phone.asks("answer-members", id=change.hex(), yes=True, proven=True)
    assert not rings(world, "node1")

    world.stop("node1")
    world.wait(2 * DAY_MS)
    assert rings(world, "node1") - first_ring
    phone.open()
    assert (world.epochs(), phone.asks("members")["changes"][0]["needs_answer"]) == ({1}, True)
    phone.asks("answer-members", id=change.hex(), yes=True, proven=True)
    unlocks = phone.unlocks
    assert world.roster_store("node0").history.final.number == phone.asks("members")["epoch"] == 2
    assert phone.unlocks == unlocks


def test_the_passkey_frees_a_phone_that_acknowledged_a_loser(seated):
    world, phone = seated("node1")
    world.stop("node0")
    world.stop("node2")
    for link in rival_links(world, ["node0", "node2"]):
        Forger(world, []).deliver("node1", [link])
        world.settle()
    shown = phone.asks("members")
    assert shown["bound_to_rival"] == ("node1",)
    with pytest.raises(AuthenticationError):
        phone.asks("acknowledge-epoch", id=shown["epoch_id"])
    assert "node1" not in phone.asks("acknowledge-epoch", id=shown["epoch_id"], proven=True)["unacknowledged"]


def test_a_rebuilt_phone_signs_for_a_new_client_until_it_suspends_it(seated):
    world, phone = seated("node1")
    dora = world.newcomer("dora", "client")
    world.vote(world.propose_members("node0", world.edits(dora)), "node2")
    world.admit_client("dora", dora)
    world.stop("node2")

    def asks(label):
        view = world.request(world.wallet, payment(world.wallet, script=STRANGER, label=label))
        world.settle()
        return view

    view = asks("first")
    request_id = view.subject.request_id
    phone.asks("answer", id=request_id.hex(), yes=True, number=request_number(request_id), proven=True)
    assert world.run(lambda: view.final is not None)
    assert phone.asks("suspend-member", member=dora.identity.hex(), proven=True)["suspended"] == ("dora",)
    asks("second")
    assert not phone.asks("pending")["pending"]


def test_a_phone_does_not_approve_a_change_that_leaves_no_way_to_pay(seated):
    policy = FRIENDS[: FRIENDS.index("tiers:")]
    policy += "tiers: [{name: all, when: {pays_only: anyone}, then: {ask: {people: {treasurer: 1}}}}]\n"
    policy += "change: {people: {treasurer: 1}, cooldown: 48h}\n"
    world, phone = seated("node1", policy, t=2, n=2, people={"ann": TREASURER})
    change = world.propose_members("node0", world.edits(removed=["ann"]))
    with raises_code(Refused, "no-way-to-pay"):
        phone.asks("answer-members", id=change.hex(), yes=True, proven=True)
    assert phone.asks("members")["suspended"] == ()


def test_an_approvers_phone_votes_only_with_the_passkey(seated):
    world, phone = seated("ann", people={"ann": TREASURER})
    change = world.propose_members("node0", world.edits(world.newcomer("ben", "person", roles=TREASURER)))
    with raises_code(AuthenticationError, "passkey-required"):
        phone.asks("answer-members", id=change.hex(), yes=True)
    phone.asks("answer-members", id=change.hex(), yes=False)
    assert world.roster_store("node0").votes(change)[world.key("ann")].body.answer.name == "NO"
    phone.asks("answer-members", id=change.hex(), yes=True, proven=True)
    assert world.roster_store("node0").votes(change)[world.key("ann")].body.answer.name == "YES"


@pytest.mark.parametrize(("seat", "was_away"), [("node1", False), ("node1", True), ("ann", False)])
def test_a_phone_reaches_a_new_coordinator_by_its_link(seated, seat, was_away):
    world, phone = seated(seat, people={"ann": TREASURER})
    if was_away:
        world.stop(seat)
    successor = world.newcomer("coord2", "coordinator", replaces="coord")
    world.vote(world.propose_members("node0", world.edits(successor)), "node2")
    world.settle(6_000)
    world.admit("coord2", successor)
    if not was_away:
        assert phone.asks("members")["cut_off"]
        with raises_code(PeerError, "first-device-replaced"):
            phone.does(phone.phone.keep())
        with raises_code(UsageError, "invalid-link"):
            phone.does(phone.phone.move("#d=coord:1", SECRET))
    world.stop("coord")
    phone.open()
    phone.does(phone.phone.move("#d=coord2:1", SECRET))
    shown = phone.asks("members")
    assert (shown["epoch"], shown["cut_off"], shown["delivered"]) == (2, False, True)
    phone.open()
    assert phone.asks("members")["delivered"]


def test_a_newcomers_phone_joins_as_an_approver_once_the_change_is_made():
    world = MemberWorld(POLICY)
    world.settle()
    host, link = (
        InvitedHost(world, Vacancy((Seat("person", "cara", TREASURER),))),
        f"#j={InvitedHost.invitation}",
    )
    phone = Phone(host, [], {}, READY)
    assert asyncio.run(phone.look(link))["offer"] == {
        "name": "cara",
        "roles": ["treasurer"],
        "kind": "person",
    }
    asyncio.run(phone.create(SECRET, b"passkey", "cara", "person"))
    codes = asyncio.run(phone.admit(link, SECRET))
    inviter_code = " ".join(host.inviter.step(0).own_code)
    assert host.inviter.enter_code(" ".join(codes["own"]))
    assert asyncio.run(phone.admit_code("zoo zoo", SECRET))["wrong"]
    assert not host.change
    assert not asyncio.run(phone.admit_code(inviter_code, SECRET))["wrong"]

    phone = Phone(host, host.records, host.things, READY)  # the page is opened again
    waiting = asyncio.run(phone.admitted())
    assert (phone.state()["stage"], phone.state()["admission"]) == ("joining", True)
    assert tuple(waiting["words"]) == fingerprint(host.change, world.roster_digest)
    world.vote(host.change, "node1")
    world.wait(2 * DAY_MS)
    assert asyncio.run(phone.admitted()) == {"admitted": True}
    asyncio.run(phone.live(SECRET))
    shown = asyncio.run(phone.ask({"do": "members"}, None))
    assert (phone.state()["stage"], shown["me"], shown["epoch"], shown["cut_off"]) == (
        "member",
        "cara",
        2,
        False,
    )


def test_a_phone_does_not_take_a_computers_invitation():
    host = InvitedHost(MemberWorld(POLICY), Vacancy((Seat("client", "dora"),)))
    with raises_code(ClusterError, "wrong-role"):
        asyncio.run(Phone(host, [], {}, READY).look(f"#j={host.invitation}"))


def test_a_phone_believes_another_client_only_once_its_owner_has_named_it(seated):
    world, phone = seated("node1", FRIENDS)
    world.vote(world.propose_members("node0", world.edits(world.newcomer("web", "client"))), "node2")
    world.settle(6_000)

    def answered_by(client):
        async def carry(question):
            return write_result(Token(bytes(16)), question, world.seats[client].identity)

        service = phone.phone.paying._first
        assert service.running.roster.client(world.key(client))
        service.carry = carry
        return phone.does(service.ask(world.wallet, GetToken(), Token))[0]

    with pytest.raises(ClusterError):
        phone.does(phone.phone.use_client("web", b""))
    for believed, other in (("client", "web"), ("web", "client")):
        assert answered_by(believed) == world.key(believed)
        with raises_code(PeerError, "malformed-reply"):
            answered_by(other)
        assert phone.does(phone.phone.use_client(other, SECRET)) == {"client": other}
        phone.open()
