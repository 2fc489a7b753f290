"""A machine of another release signs nothing with the others, and its freeze still stops them."""

import pytest
from worlds.members import DAY_MS, HOUR_MS, MemberWorld
from worlds.other_release import greet_as, restart_as
from worlds.policed import FRIENDS
from worlds.refusals import refuses
from worlds.seated_phone import SeatedPhone
from worlds.spends import STRANGER, payment
from worlds.wire import Envelope
from worlds.world import World

from cluster.errors import PeerError
from cluster.process.coordinator_watches import for_phones
from cluster.protocol.messages.changes.freezes import FreezeRequest
from cluster.protocol.messages.codec import MessageSigner
from cluster.protocol.messages.kinds import Kind
from cluster.protocol.records.log import NO_WALLET
from cluster.signer.node.owner_commands import Freeze

NODES = {"node0", "node1", "node2"}


def made():
    world = MemberWorld(FRIENDS, people={"eva": ("security",)})
    world.wallet = world.make_wallet()
    return world


def frozen(world):
    return {name for name in NODES if world.watch.judges[name].frozen(world.wallet.wallet_id)}


def pays(world, label):
    view = world.request(world.wallet, payment(world.wallet, script=STRANGER, label=label))
    return world.run(lambda: view.final is not None, ms=20_000)


def freeze(world, author):
    """Freeze all wallets, and return the dictionary in which the author collects the receipts."""
    if author == "eva":
        view, step = world.person("eva").freeze(None, 3 * DAY_MS, world.now, world.entropy())
        world.perform("eva", step)
        return view.receipts
    world.answer(author, Freeze(NO_WALLET, everywhere_ms=3 * DAY_MS))
    return world.node(author).freezes.issued[NO_WALLET].receipts


@pytest.mark.parametrize(
    ("author", "refused"),
    [
        ("node0", "node0"),
        ("node0", "coord"),
        ("node0", "node2"),
        ("eva", "eva"),
        ("eva", "coord"),
        ("eva", "node2"),
    ],
)
def test_a_freeze_crosses_releases_and_holds_after_the_upgrade(author, refused):
    world = made()
    restart_as(world, refused)
    assert pays(world, "before") == (refused != "coord")
    receipts = freeze(world, author)
    world.run(ms=1_000)
    assert frozen(world) == NODES
    assert {world.key(name) for name in NODES - {author}} == {
        key for key in receipts if receipts[key].left_ms
    }
    assert not pays(world, "refused")
    restart_as(world)
    for name in (*sorted(NODES), "coord"):
        world.restart(name)
    assert (pays(world, "upgraded"), frozen(world)) == (False, NODES)


def test_a_refused_node_signs_nothing_with_the_others():
    world = made()
    restart_as(world, "node0")
    world.stop("node1")
    assert not pays(world, "coin")


@pytest.mark.parametrize("refused", ["node0", "coord", "node2"])
def test_a_freeze_is_resent_across_releases_after_restarts(refused):
    world = made()
    restart_as(world, refused)
    world.stop("coord")
    freeze(world, "node0")
    for name in ("node0", "node2", "coord"):
        world.restart(name)
    issued = world.node("node0").freezes.issued[NO_WALLET]
    assert world.run(lambda: len(issued.receipts) == 2, ms=40_000)
    assert frozen(world) == NODES


def test_a_refused_node_that_was_off_gets_a_freeze_that_only_the_coordinator_holds():
    world = made()
    greet_as(world, "node2")
    for name in NODES:
        world.stop(name)
    freeze(world, "eva")
    world.run(ms=1_000)
    world.stop("eva")
    world.restart("node2")
    assert world.run(lambda: "node2" in frozen(world), ms=6_000)


@pytest.mark.parametrize("refused", [("coord",), ("node2",), ("node0", "node1")])
def test_a_restored_node_gets_a_running_freeze_across_releases(refused):
    world = made()
    before = list(world.seats["node2"].disk)
    freeze(world, "eva")
    world.run(ms=1_000)
    world.stop("eva")
    world.stop("node2")
    world.advance(2 * HOUR_MS)
    world.seats["node2"].disk = before
    greet_as(world, *refused)
    for name in ("coord", *sorted(NODES)):
        world.restart(name)
    assert world.run(lambda: frozen(world) == NODES, ms=40_000)


@pytest.mark.parametrize("refused", ["node0", "coord"])
def test_freezes_make_no_refused_machine_count_as_present(refused):
    world, kinds = made(), set()
    restart_as(world, refused)
    world.run(ms=60_000)
    world.hook = lambda sent: [sent] if sent.addressee != "node0" or not kinds.add(sent.kind) else []
    freeze(world, "node0")
    freeze(world, "eva")
    for _ in range(20):
        world.run(ms=1_000)
        assert world.coordinator.reach(world.key("node0"), world.now) == "version-mismatch"
        assert world.node("node0").catch_up.is_cut_off and not world.node("node0").routers
    assert kinds == {Kind.HELLO, Kind.FREEZE_RELAY, Kind.RUNNING_FREEZES}


def test_a_refused_client_still_cannot_freeze():
    world = made()
    restart_as(world, "client")
    signer = MessageSigner(world.seats["client"].identity, world.roster.cluster_id, b"evil" * 4)
    body, expires_at_ms = FreezeRequest(bytes(32), DAY_MS), world.now.wall_ms + HOUR_MS
    word = signer.send(Kind.FREEZE, world.key("coord"), body, expires_at_ms=expires_at_ms)
    step = world.coordinator.receive(signer.public, word.letter, word.signature, world.now, world.entropy())
    world.perform("coord", step)
    world.run(ms=1_000)
    assert not frozen(world)


def test_a_refused_coordinator_cannot_freeze_in_its_own_name():
    world = made()
    restart_as(world, "coord")
    world.run(ms=1_000)
    signer = MessageSigner(world.seats["coord"].identity, world.roster.cluster_id, b"evil" * 4)
    body, expires_at_ms = FreezeRequest(bytes(32), DAY_MS), world.now.wall_ms + HOUR_MS
    word = signer.send(Kind.FREEZE, world.key("node0"), body, expires_at_ms=expires_at_ms)
    with refuses(world, "node0", "letter-role"):
        world.deliver(Envelope("coord", "node0", word.letter, word.signature))


def test_a_freeze_of_an_unknown_wallet_is_refused_by_name():
    world = made()
    unknown = World().make_wallet(name="elsewhere")
    view, step = world.person("eva").freeze(unknown, DAY_MS, world.now, world.entropy())
    world.perform("eva", step)
    world.run(ms=1_000)
    assert [receipt.code for receipt in view.receipts.values()] == ["freeze-wallet"] * 3
    assert not frozen(world)


@pytest.mark.parametrize("seat", ["node1", "eva"])
def test_a_refused_phone_names_both_releases_and_freezes(seat, monkeypatch):
    world = MemberWorld(FRIENDS, people={"eva": ("security",)})
    phone = SeatedPhone(world, seat, monkeypatch)
    world.wallet = world.make_wallet()
    phone.open()
    world.run(ms=11_000)
    call_service = for_phones(world.coordinator, lambda request: b"result")
    assert call_service(world.key(seat), b"request") == b"result"
    greet_as(world, seat)
    world.stop(seat)
    phone.open()
    world.run(ms=6_000)
    [line] = phone.asks("members")["other_releases"]
    assert line.endswith("upgrade coord")
    with pytest.raises(PeerError, match=f"coord runs .* and {seat} runs .*; upgrade coord"):
        call_service(world.key(seat), b"request")
    phone.asks("freeze", wallet="", everywhere_ms=DAY_MS)
    world.run(ms=1_000)
    [wallet] = phone.asks("status")["wallets"]
    assert frozen(world) - {seat} == set(wallet["frozen_everywhere"]["taken"]) == NODES - {seat}
    assert wallet["frozen"] if seat in NODES else wallet["blocks_signing"]
    phone.close()
