"""A message that no timer repeats is not lost because it comes before a greeting, as after a restart."""

from contextlib import contextmanager
from dataclasses import replace

import pytest
from worlds.air_gapped import SafeWorld, needing
from worlds.changing import ChangingWorld
from worlds.members import DAY_MS, MemberWorld
from worlds.nodes import OPEN
from worlds.policed import FRIENDS, PolicedWorld
from worlds.spends import payment
from worlds.world import World

from cluster.features.airgap.device.envelope import unwrap
from cluster.protocol.machine.held import HELD_MESSAGES, HELD_MS
from cluster.protocol.machine.release_gate import ReleaseGate
from cluster.protocol.machine.step import Outgoing
from cluster.protocol.messages.kinds import NO_ID, Kind, Request
from cluster.protocol.messages.spending.offline import BundleAsk
from cluster.protocol.records.log import NO_WALLET
from cluster.protocol.requests.drills import copy_digest
from cluster.protocol.requests.subject import read_once
from cluster.signer.node.owner_commands import Freeze


@pytest.fixture
def world():
    world = PolicedWorld(FRIENDS)
    world.wallet = world.make_wallet()
    world.run(ms=3_000)
    return world


@contextmanager
def disconnected(world, *names):
    """Keep the messages from and to these machines, and send them in order at the end, as the driver does."""
    held, hook = [], world.hook

    def hold(sent):
        if {sent.sender, sent.addressee}.isdisjoint(names):
            return hook(sent)
        held.append(sent)
        return []

    world.hook = hold
    yield
    world.hook = hook
    for sent in held:
        addressee = world.seats[sent.addressee].identity.public
        world.send(sent.sender, Outgoing(addressee, sent.letter, sent.signature))


@contextmanager
def without_greetings(world, sender):
    hook = world.hook
    world.hook = lambda sent: [] if (sent.sender, sent.kind) == (sender, Kind.HELLO) else hook(sent)
    yield
    world.hook = hook


def dry_run(world):
    request = Request(payment(world.wallet), "", NO_ID, None, "")
    read = read_once(world.wallet, request, world.seats["client"].identity.public)
    trial, step = world.client.start_trial(read, world.now, world.entropy())
    world.perform("client", step)
    return trial


def complaints(world):
    return [record for seat in world.seats.values() for record in seat.disk if record.kind == "complaint"]


def test_a_dry_run_reaches_a_coordinator_that_has_just_restarted(world):
    world.restart("coord")
    trial = dry_run(world)
    assert world.run(lambda: len(trial.said) == 3, ms=3_000) and not complaints(world)


@pytest.mark.parametrize("restarted", ["coord", "node2"])
def test_a_dry_run_reaches_the_nodes_that_connect_later(world, restarted):
    with disconnected(world, *world.node_names):
        world.restart(restarted)
        trial = dry_run(world)
        world.run(ms=500)
    assert world.run(lambda: len(trial.said) == 3, ms=3_000) and not complaints(world)


@pytest.mark.parametrize("late", ["client", "node2"])
def test_a_message_waits_for_a_greeting_no_longer_than_for_a_connection(world, late):
    with without_greetings(world, late):
        world.restart("coord")
        trial = dry_run(world)
        world.run(ms=HELD_MS + 1_000)
    world.run(ms=10_000)
    assert world.seats[late].identity.public in world.coordinator.members.gate.admitted
    assert len(trial.said) == {"client": 0, "node2": 2}[late]


def test_a_greeting_with_a_wrong_signature_releases_no_waiting_message(world):
    world.hook = lambda sent: [
        replace(sent, signature=bytes(64)) if (sent.sender, sent.kind) == ("client", Kind.HELLO) else sent
    ]
    world.restart("coord")
    trial = dry_run(world)
    world.run(ms=1_000)
    assert not trial.said
    assert world.seats["client"].identity.public not in world.coordinator.members.gate.admitted


def test_only_the_latest_messages_wait_and_each_gets_its_own_entropy(world, monkeypatch):
    with without_greetings(world, "client"):
        world.restart("coord")
        for _ in range(2 * HELD_MESSAGES):
            dry_run(world)
        world.run(ms=100)
    deliver, entropies = ReleaseGate.deliver, []

    def watched(gate, receive, sender, *arguments):
        def noting(*given):
            entropies.append(given[-1])
            return receive(*given)

        is_awaited = sender == world.seats["client"].identity.public and sender not in gate.admitted
        return deliver(gate, noting if is_awaited else receive, sender, *arguments)

    monkeypatch.setattr(ReleaseGate, "deliver", watched)
    world.restart("client")
    world.run(ms=100)
    assert HELD_MESSAGES < len(entropies) == len(set(entropies)) < 2 * HELD_MESSAGES


def test_a_freeze_that_overtakes_a_waiting_message_does_not_make_it_a_replay(world):
    with disconnected(world, "node2"):
        trial = dry_run(world)
        world.answer("node0", Freeze(NO_WALLET, everywhere_ms=3_600_000))
        world.run(ms=500)
        world.restart("node2")
    assert world.run(lambda: len(trial.said) == 3, ms=3_000) and not complaints(world)


def test_a_client_notes_no_trouble_for_a_message_that_waits(world):
    dry_run(world)
    world.step()  # the coordinator has it
    with disconnected(world, "client"):
        world.run(ms=100)
        world.restart("client")
    world.run(ms=1_000)
    assert world.client.trouble == ""


def test_an_approvers_call_reaches_a_coordinator_that_has_just_restarted():
    world = ChangingWorld()
    world.restart("coord")
    call, step = world.seats["ann"].machine.call_service(b"request", world.now, world.entropy())
    world.perform("ann", step)
    world.run(ms=1_000)
    assert call.replies


def test_a_node_that_starts_during_a_drill_takes_part(world):
    with disconnected(world, "node2"):
        drill_id, step = world.client.drill(
            world.wallet, copy_digest(world.wallet), world.now, world.entropy()
        )
        world.perform("client", step)
        world.run(ms=100)
        world.restart("node2")
    drill = world.client.drills[drill_id]
    assert world.run(lambda: drill.over)
    assert drill.word(world.seats["node2"].identity.public) == "signs"


def test_a_node_that_restarts_while_the_others_sign_learns_of_the_payment():
    world = World()
    wallet = world.make_wallet()
    world.run(ms=3_000)
    with disconnected(world, "node2"):
        view = world.request(wallet, payment(wallet))
        assert world.run(lambda: view.final is not None)
        world.run(ms=1_000)
        world.restart("node2")
    world.run(ms=3_000)
    assert [record.kind for record in world.seats["node2"].disk].count("final") == 1


@pytest.mark.parametrize("act", ["pay", "dry run", "drill", "new wallet"])
def test_a_node_accuses_nobody_for_a_message_of_a_client_that_joined_while_it_was_off(act):
    world = MemberWorld(OPEN)
    world.wallet = wallet = world.make_wallet()
    world.stop("node2")
    shop = world.newcomer("shop", "client")
    world.vote(world.propose_members("node0", world.edits(shop)), "node1")
    world.wait(15 * DAY_MS)
    world.admit_client("shop", shop)
    if act == "pay":
        world.request(wallet, payment(wallet))
    elif act == "dry run":
        dry_run(world)
    elif act == "drill":
        _, step = world.client.drill(wallet, copy_digest(wallet), world.now, world.entropy())
        world.perform("client", step)
    else:
        world.propose(world.charter(1, "second"))
    world.run(ms=9_000)
    world.restart("node2")
    world.run(ms=6_000)
    assert not complaints(world)


def test_an_import_that_no_coordinator_took_is_not_repeated_the_next_day():
    world = SafeWorld(policy=needing("role2")).with_wallet()
    view = world.asks()
    answer = unwrap(world.visit(world.export(view))).answer
    world.stop("coord")
    world.perform("node0", world.node("node0").carry(BundleAsk(answer=answer), world.now, world.entropy()))
    world.later(86_400_000)
    world.restart("coord")
    world.run(ms=30_000)
    assert view.final is None
