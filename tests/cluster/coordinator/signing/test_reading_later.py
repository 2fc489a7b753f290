"""The coordinator proposes a request once it is stored, and parses it while the nodes do."""

from __future__ import annotations

from worlds.spends import payment
from worlds.world import World

from cluster.coordinator.signing.signing import LOOK_EVERY_MS
from cluster.protocol.messages.codec import MessageSigner, open_message
from cluster.protocol.messages.kinds import Kind, Request, SignedMessage, Status
from cluster.protocol.requests.subject import describe
from cluster.protocol.wallets.wallet import Wallet
from curve import tagged_hash


class TwoClients(World):
    """A world of two clients."""

    clients = ("client", "other")


def signed(
    world: World, wallet: Wallet, label: str, *, request_id: bytes = b"", by: str = "client"
) -> SignedMessage:
    """Return a client's signed request. It is invalid if it is given another request's id."""
    client, coord = (world.seats[name].identity for name in (by, "coord"))
    body = Request(payment(wallet, label=label), "", tagged_hash("n", label.encode()), None, "")
    return MessageSigner(client, world.roster.cluster_id, b"life" * 4).send(
        Kind.REQUEST,
        coord.public,
        body,
        wallet_id=wallet.wallet_id,
        request_id=request_id or describe(wallet, body, client.public).request_id,
        expires_at_ms=world.now.wall_ms + 3_600_000,
    )


def deliver(world: World, request: SignedMessage, *, by: str = "client") -> list[Kind]:
    """Deliver a message to the coordinator and return its immediate output."""
    seat = world.seats["coord"]
    before = len(seat.said)
    sender = world.seats[by].identity.public
    step = world.coordinator.receive(sender, request.letter, request.signature, world.now, world.entropy())
    world.perform("coord", step)
    return [open_message(o.letter, o.signature, seat.identity.public).header.kind for o in seat.said[before:]]


def told(world: World) -> Status:
    """Return the coordinator's last message to the client."""
    seat, client = world.seats["coord"], world.seats["client"].identity.public
    newest = next(o for o in reversed(seat.said) if o.addressee == client)
    status = open_message(newest.letter, newest.signature, seat.identity.public).body
    assert isinstance(status, Status)
    return status


def tick(world: World) -> None:
    world.perform("coord", world.coordinator.tick(world.now, world.entropy()))


def test_a_request_is_proposed_before_the_coordinator_has_read_it() -> None:
    world = World()
    wallet = world.make_wallet()
    assert deliver(world, signed(world, wallet, "one")) == [Kind.PROPOSE] * 3
    jobs = world.coordinator.signing.jobs
    assert len(jobs.unread) == 1 and not jobs.whole
    assert world.seats["coord"].disk[-1].kind == "request"
    assert world.seats["coord"].wake_at_ms == world.now.monotonic_ms
    tick(world)
    assert len(jobs.whole) == 1 and not jobs.unread
    world.advance(LOOK_EVERY_MS)  # the client soon gets several updates at once
    tick(world)
    assert told(world).state == "gathering"


def test_one_that_makes_no_sense_ends_as_if_it_had_never_come() -> None:
    world = World()
    wallet = world.make_wallet()
    request = signed(world, wallet, "one", request_id=bytes([7]) * 32)
    deliver(world, request)
    tick(world)
    assert told(world) == Status("rejected", ("request-id",), ())
    assert not world.coordinator.signing.jobs.knows(bytes([7]) * 32)
    world.restart("coord")
    assert not world.coordinator.signing.jobs.knows(bytes([7]) * 32)


def test_a_coordinator_that_dies_before_it_reads_nonsense_starts_again() -> None:
    world = World()
    wallet = world.make_wallet()
    deliver(world, signed(world, wallet, "one", request_id=bytes([7]) * 32))
    world.restart("coord")
    assert not world.coordinator.signing.jobs.knows(bytes([7]) * 32)
    assert world.seats["coord"].disk[-2].kind == "closed"


def test_a_client_cannot_fill_the_disk_with_nonsense() -> None:
    world = World()
    wallet = world.make_wallet()
    deliver(world, signed(world, wallet, "0", request_id=bytes([1]) * 32))
    tick(world)
    for restarts in (False, True):
        if restarts:
            world.restart("coord")
            world.run(ms=3_000)
        size = len(world.seats["coord"].disk)
        assert deliver(world, signed(world, wallet, "1", request_id=bytes([2]) * 32)) == [Kind.STATUS]
        assert told(world) == Status("rejected", ("request-id",), ())
        assert len(world.seats["coord"].disk) == size
    assert Kind.PROPOSE in deliver(world, signed(world, wallet, "2"))  # parsed first, and valid


def test_another_clients_request_is_not_put_away_by_one_under_its_id() -> None:
    world = TwoClients()
    wallet = world.make_wallet()
    view = world.request(wallet, payment(wallet))
    jobs = world.coordinator.signing.jobs
    assert world.run(lambda: view.subject.request_id in jobs.whole)
    kept = jobs.whole[view.subject.request_id]
    lie = signed(world, wallet, "other", request_id=view.subject.request_id, by="other")
    assert deliver(world, lie, by="other") == [Kind.STATUS]
    assert jobs.whole[view.subject.request_id] is kept
    assert world.run(lambda: view.final is not None)
