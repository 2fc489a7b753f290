"""A machine of another release is refused and named, and is welcome again once it is upgraded."""

from functools import partial
from types import SimpleNamespace

import pytest
from msgspec import msgpack
from worlds.changing import OWNER_ALONE, ChangingWorld, looser
from worlds.members import MemberWorld
from worlds.other_release import greet_as, restart_as
from worlds.policed import FRIENDS, PolicedWorld
from worlds.spends import payment
from worlds.suppliers import DAY_MS
from worlds.wire import Envelope
from worlds.world import World

from assent._client.members.news import member_news
from assent._client.signing.errors import outcome_error
from assent._client.signing.verdicts import Verdicts
from assent._device.checks.doctor import _check_links
from assent._device.monitoring import checks
from assent._device.monitoring.readings import Reading, Role
from cluster.admin.members.member_views import members_shown
from cluster.admin.node_handler import NodeHandler
from cluster.features.pairing.process.pending_coordinator import _PendingCoordinator
from cluster.io.transport.connector import LinkState
from cluster.main.serving_node import _link_states
from cluster.protocol.machine.pacing import FIRST_PAUSE_MS
from cluster.protocol.members.roster_store import RosterStore
from cluster.protocol.messages.codec import header_of
from cluster.protocol.messages.kinds import Kind
from cluster.protocol.messages.release import RELEASE, mismatch_text

NEWER = RELEASE + 1
BY_ANN = FRIENDS.replace("then: approve", "then: {ask: {people: {treasurer: 1}}}")


@pytest.fixture
def world():
    world = World()
    world.wallet = world.make_wallet()
    return world


def upgrade(world, name):
    greet_as(world)
    world.restart(name)
    world.run(ms=6_000)


def named_at(world, name):
    return [notice.text for notice in world.seats[name].told if notice.code == "version-mismatch"]


def news_at(world, name):
    """Return the findings about members that `assent status` and `assent doctor` show at a node."""
    members = world.node(name).members
    return [news.text for news in member_news(members_shown(members.roster_store, members.sync))]


def is_signed(world, view):
    return world.run(lambda: view.final is not None, ms=30_000)


def complaints(world):
    return [record for seat in world.seats.values() for record in seat.disk if record.kind == "complaint"]


def lose_greetings(world, name):
    world.hook = lambda sent: [] if (sent.sender, sent.kind) == (name, Kind.HELLO) else [sent]


@pytest.mark.parametrize("release", [10, NEWER])
def test_a_node_of_another_release_signs_nothing_until_it_is_upgraded(world, release):
    world.stop("node1")
    restart_as(world, "node2", release=release)
    view = world.request(world.wallet, payment(world.wallet))
    assert not is_signed(world, view) and not world.node("node2").signing.tickets.whole
    assert view.nodes[world.node("node2").me].reach == "version-mismatch"
    line = mismatch_text("node2", release, "coord")
    assert named_at(world, "coord") == news_at(world, "node0") == [line]
    assert line in str(outcome_error(view, Verdicts(world.roster), "", heard=True))

    upgrade(world, "node2")
    assert is_signed(world, view) and not news_at(world, "node0") and not complaints(world)


def test_a_node_that_was_upgraded_while_the_coordinator_was_stopped_is_no_longer_named(world):
    restart_as(world, "node2")
    assert news_at(world, "node0")
    world.stop("coord")
    upgrade(world, "node2")
    upgrade(world, "coord")
    assert not news_at(world, "node0")


def test_nothing_is_signed_for_a_client_of_another_release(world):
    restart_as(world, "client")
    assert not is_signed(world, world.request(world.wallet, payment(world.wallet)))
    assert not world.coordinator.signing.jobs.whole
    assert news_at(world, "node0") == [mismatch_text("client", NEWER, "coord")]

    upgrade(world, "client")
    assert is_signed(world, world.request(world.wallet, payment(world.wallet, label="later")))


@pytest.mark.parametrize("refused", ["node2", "coord"])
def test_a_refused_machine_is_sent_only_greetings(world, refused):
    restart_as(world, refused)
    kinds = set()
    world.hook = lambda sent: (sent.addressee == refused and kinds.add(sent.kind)) or [sent]
    world.request(world.wallet, payment(world.wallet))
    world.run(ms=10_000)
    assert kinds == {Kind.HELLO}


def test_a_restarted_coordinator_takes_no_request_before_the_clients_greeting(world):
    lose_greetings(world, "client")
    world.restart("coord")
    view = world.request(world.wallet, payment(world.wallet))
    assert not is_signed(world, view) and not world.coordinator.signing.jobs.whole
    world.hook = lambda sent: [sent]
    assert is_signed(world, view) and not complaints(world)


def test_a_client_sends_no_request_before_the_coordinators_greeting(world):
    lose_greetings(world, "coord")
    world.restart("client")
    view = world.request(world.wallet, payment(world.wallet))
    assert not is_signed(world, view) and not world.coordinator.signing.jobs.whole
    world.hook = lambda sent: [sent]
    assert is_signed(world, view)


def test_an_approval_that_was_signed_during_a_refusal_counts_after_the_upgrade():
    world = PolicedWorld(BY_ANN, people={"ann": ("treasurer",)})
    wallet = world.make_wallet()
    view = world.request(wallet, payment(wallet))
    ann = world.person("ann")
    assert world.run(lambda: world.coordinator.signing.jobs.whole)
    world.perform("ann", ann.look(None, world.now, world.entropy()))
    assert world.run(lambda: view.subject.request_id in ann.views)
    restart_as(world, "coord")
    world.perform("ann", ann.says(view.subject.request_id, True, world.now, world.entropy()))
    assert not is_signed(world, view)
    upgrade(world, "coord")
    assert is_signed(world, view)


def test_a_node_that_claims_another_release_pauses_no_cooldown():
    world = ChangingWorld()
    world.propose_policy("node0", looser(OWNER_ALONE))
    restart_as(world, "node2")
    world.wait(2 * DAY_MS)
    assert world.limit() == "60_000sat"


def test_a_node_reads_nothing_before_the_coordinators_greeting(world):
    lose_greetings(world, "coord")
    world.restart("node0")
    assert is_signed(world, world.request(world.wallet, payment(world.wallet)))
    assert not world.node("node0").signing.tickets.whole


def test_nobody_obeys_a_coordinator_of_another_release(world):
    restart_as(world, "coord")
    view = world.request(world.wallet, payment(world.wallet))
    assert not is_signed(world, view) and not world.node("node0").routers
    assert world.client.trouble == mismatch_text("coord", NEWER, "client")
    assert named_at(world, "node0") == news_at(world, "node0") == [mismatch_text("coord", NEWER, "node0")]

    upgrade(world, "coord")
    assert is_signed(world, view) and not news_at(world, "node0") and world.node("node0").routers


def test_a_link_to_a_coordinator_of_another_release_shows_as_refused(world):
    endpoints = {world.roster.coordinators[0].identity: SimpleNamespace(state=LinkState.CONNECTED)}
    restart_as(world, "coord")
    status = SimpleNamespace(
        links=_link_states(world.node("node0"), endpoints), other_releases=news_at(world, "node0")
    )
    assert status.links == {"coord": "refused"}
    assert [problem.do for problem in _check_links(None, status)] == [mismatch_text("coord", NEWER, "node0")]
    upgrade(world, "coord")
    assert _link_states(world.node("node0"), endpoints) == {"coord": "connected"}


@pytest.mark.parametrize(("other", "faults"), [("coord", ["coordinator-unreachable"]), ("node2", [])])
def test_health_names_a_refused_machine_and_fails_only_without_a_coordinator(
    world, monkeypatch, other, faults
):
    def read_parties(*_, **__):
        node = world.node("node0")
        status, _ = NodeHandler(node, b"", node.judge).handle({"do": "status"}, world.now, b"")
        return [Reading(None, Role.NODE, "node0", status=status)]

    monkeypatch.setattr(checks, "read_parties", read_parties)
    restart_as(world, other)
    health = checks.health([], with_names=True)
    assert [reason.code for reason in health.reasons] == faults
    assert list(health.other_releases) == news_at(world, "node0") != []
    assert not checks.health([]).other_releases
    upgrade(world, other)
    assert checks.health([], with_names=True) == checks.Health(True, ())


@pytest.mark.parametrize(
    ("sender", "addressee"), [("node0", "coord"), ("coord", "node0"), ("coord", "client")]
)
def test_the_signed_header_alone_states_the_release(world, sender, addressee):
    """These bytes may never change: every release reads them from every other."""
    author, reader = world.seats[sender].identity, world.seats[addressee].identity

    def send(kind, signer=author):
        ids = (world.roster.cluster_id, bytes(32), bytes(32), (99).to_bytes(32), author.public, reader.public)
        header = b"\x9b\x01" + bytes([kind]) + b"".join(b"\xc4\x20" + key for key in ids)
        letter = b"\x92" + header + b"\xc4\x10" + bytes(16) + b"\x01\x01" + msgpack.encode({"any": "body"})
        world.deliver(Envelope(sender, addressee, letter, signer.sign(b"assent/letter/v1\x00" + letter)))

    send(1, signer=reader)
    assert not named_at(world, addressee)
    stored = len(world.seats[addressee].disk)
    send(1)
    send(127)  # a kind that this release lacks
    members = world.seats[addressee].machine.members
    [line] = getattr(members, "sync", members).mismatches().values()
    assert line == f"{addressee} runs 0.{RELEASE} and {sender} runs 0.99; upgrade {addressee}"
    assert len(world.seats[addressee].disk) == stored


def test_a_withdrawal_during_a_refusal_arrives_after_the_upgrade():
    world = PolicedWorld(FRIENDS.replace("then: approve", "then: {wait: {delay: 1h}}"))
    wallet = world.make_wallet()
    request_id = world.request(wallet, payment(wallet)).subject.request_id
    world.run(ms=3_000)
    restart_as(world, "coord")
    withdrawal = world.client.close_requests(wallet.wallet_id, [request_id], world.now, world.entropy())
    world.perform("client", withdrawal)
    world.run(ms=6_000)
    upgrade(world, "coord")
    world.run(ms=30_000)
    world.advance(3_600_000)
    world.run(ms=30_000)
    assert not [record for seat in world.seats.values() for record in seat.disk if record.kind == "signed"]


def test_a_node_that_would_not_refuse_the_coordinator_hears_nothing_from_it(world):
    restart_as(world, "node2", release=10)
    heard = []
    world.hook = lambda sent: heard.append(sent.addressee) or [sent]
    world.run(ms=60_000)
    assert "node1" in heard and "node2" not in heard


def test_a_new_coordinator_gets_its_link_from_a_node_that_has_it():
    world = MemberWorld(
        BY_ANN.partition("change:")[0] + "change: {people: {treasurer: 2}, cooldown: 48h}\n",
        people=dict.fromkeys(("ann", "ben"), ("treasurer",)),
    )
    world.make_wallet()
    second = world.newcomer("second", "coordinator", replaces="coord")
    world.vote(world.propose_members("node0", world.edits(second)), "node1")
    world.settle(6_000)
    assert world.epochs() == {2}
    me, node, mail = world.key("second"), world.node("node0"), []
    plan = SimpleNamespace(roster_store=lambda key: RosterStore(world.roster.first, key))
    keys = SimpleNamespace(identity=lambda: world.seats["second"].identity)
    pending = _PendingCoordinator(SimpleNamespace(plan=plan, proposal=None), keys, None)
    for _ in range(30):
        world.advance(1_000)
        sent, mail = [*mail, *node.tick(world.now, world.entropy()).send], []
        for out in (out for out in sent if out.addressee == me):
            for back in pending.receive(node.me, out.letter, out.signature, world.now, world.entropy()).send:
                mail += node.receive(me, back.letter, back.signature, world.now, world.entropy()).send
    assert pending.is_admitted


@pytest.mark.parametrize("kind", [Kind.REQUEST, Kind.KEYGEN_REQUEST, Kind.DRILL_REQUEST])
def test_a_withheld_request_is_sent_as_soon_as_the_coordinator_greets(world, kind):
    """Every command starts a client, and asks before that has been greeted."""
    world.restart("client")
    client, started_ms = world.client, world.now.monotonic_ms
    begin = {
        Kind.REQUEST: partial(client.request, world.wallet, payment(world.wallet), ""),
        Kind.KEYGEN_REQUEST: partial(client.propose, world.charter(1, "second")),
        Kind.DRILL_REQUEST: partial(client.drill, world.wallet, bytes(32)),
    }[kind]
    _, step = begin(world.now, world.entropy())
    assert not step.send
    kinds = set()
    world.hook = lambda sent: kinds.add(header_of(sent.letter).kind) or [sent]
    world.perform("client", step)
    world.perform("client", client.repeat_now(world.now, world.entropy()))  # which must not begin a pause
    assert world.run(lambda: kind in kinds)
    assert world.now.monotonic_ms - started_ms < FIRST_PAUSE_MS
