"""Another client's invalid request with the same id must not keep a coordinator from learning the real one."""

from __future__ import annotations

from worlds.spends import payment
from worlds.world import ScriptedJudge, World

from cluster.protocol.messages.codec import MessageSigner
from cluster.protocol.messages.kinds import Decision, Kind, Request


class TwoClients(World):
    """A world of two clients."""

    clients = ("client", "other")


def asking(name: str) -> ScriptedJudge:
    """Return a node that asks its owner, so that the request stays open."""
    return ScriptedJudge(name, decide=lambda subject, said: Decision.APPROVE if said else Decision.ASK)


def test_a_request_outlives_its_coordinator_though_a_lie_bears_its_id() -> None:
    world = TwoClients(coordinators=("coord", "spare"), judges=asking)
    wallet = world.make_wallet()
    world.run(ms=15_000)  # the spare has the wallet too
    request_id = world.request(wallet, payment(wallet)).subject.request_id
    world.run(ms=3_000)
    spare, other = world.seats["spare"], world.seats["other"].identity
    lie = MessageSigner(other, world.roster.cluster_id, b"life" * 4).send(
        Kind.REQUEST,
        spare.identity.public,
        Request(payment(wallet, label="lie"), "", bytes(32), None, ""),
        wallet_id=wallet.wallet_id,
        request_id=request_id,
        expires_at_ms=world.now.wall_ms + 3_600_000,
    )
    machine = spare.machine
    step = machine.receive(other.public, lie.letter, lie.signature, world.now, world.entropy())
    world.perform("spare", step)
    world.run(ms=1_000)
    world.stop("client")
    world.stop("coord")
    assert world.run(lambda: machine.signing.jobs.knows(request_id), ms=120_000)
