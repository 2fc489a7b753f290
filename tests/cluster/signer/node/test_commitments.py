"""A node signs only one request with a last signer's nonces, because two PSBTs with them would leak its key."""

from __future__ import annotations

from collections.abc import Iterator

import pytest
from worlds.cosigned import SCHEMES, CosignedWorld
from worlds.evil import EvilCoordinator, signed_by
from worlds.outside import Outsiderly
from worlds.values import replace
from worlds.wire import Envelope, honest

from cluster.protocol.machine.step import Outgoing
from cluster.protocol.messages.kinds import Decision, Kind, Order, SignedMessage, Verdict
from cluster.protocol.records.listed import MemoryLog
from cluster.protocol.records.log import Record
from cluster.protocol.requests.offers import NONCES_USED

YEAR_MS = 365 * 86_400_000


@pytest.fixture(params=SCHEMES)
def cosigned(request: pytest.FixtureRequest) -> CosignedWorld:
    return CosignedWorld(request.param)


@pytest.fixture
def cosigned_by_two() -> CosignedWorld:
    return CosignedWorld("musig2", coordinators=("coord", "spare"))


def refuses(evil: EvilCoordinator, node: str, request: SignedMessage) -> bool:
    """Return True if a node refuses because the nonces were used, and sends none of its own."""
    [answer] = evil.propose(node, request)
    assert isinstance(answer.body, Verdict)
    return (answer.body.decision, answer.body.codes) == (Decision.REFUSE, (NONCES_USED,))


def test_the_same_file_with_another_note_is_refused_whatever_the_coordinator_says(
    cosigned: CosignedWorld,
) -> None:
    psbt = cosigned.committed()
    cosigned.gets_file(psbt, "rent")
    evil = EvilCoordinator(cosigned.world)
    assert refuses(evil, "node0", cosigned.asks(psbt, "rent for october").request)
    assert refuses(evil, "node0", cosigned.asks(psbt, "rent", client="other").request)
    assert len(signed_by(cosigned.world, "node0")) == 1


def test_an_outsiders_nonces_serve_no_other_spend(cosigned: CosignedWorld) -> None:
    """The fee is raised in a PSBT that already has the nonces, so the external co-signer would sign two messages."""
    view = cosigned.gets_file(cosigned.committed())
    [nonce] = view.parts[2].pubnonces
    other = cosigned.committed(fee_sats=900)
    [signer] = cosigned.asks(other).subject.outside(frozenset((0, 1, 2)))
    dearer = cosigned.asks(other.replace(signer.pubnonces[0], nonce))
    assert cosigned.world.run(lambda: dearer.state == "refused"), dearer.state


def test_two_requests_that_wait_for_an_owner_are_not_both_signed(cosigned: CosignedWorld) -> None:
    """Both were proposed before a node had signed either, so the check must happen at signing."""
    world, psbt = cosigned.world, cosigned.committed()
    world.stop("coord")
    views = [cosigned.asks(psbt), cosigned.asks(psbt, client="other")]
    evil = EvilCoordinator(world)
    entries = [[evil.entry(name, view.request) for name in world.node_names] for view in views]
    said = []
    for view, given in zip(views, entries, strict=True):
        about = {"wallet_id": cosigned.wallet.wallet_id, "request_id": view.subject.request_id}
        said += evil.tell("node0", Kind.ORDER, Order(tuple(given), (2,)), **about)
    assert [message.header.kind for message in said] == [Kind.PARTIAL_SIGNATURES, Kind.VERDICT]
    assert len(signed_by(world, "node0")) == 1


class WithoutIndex(MemoryLog):
    """The index file next to the database is lost, so lookups in it find nothing."""

    def find(self, mark: bytes) -> Iterator[Record]:
        return iter(())


def test_they_are_refused_for_ever(cosigned: CosignedWorld, monkeypatch: pytest.MonkeyPatch) -> None:
    """This holds after a restart, and after a snapshot that dropped the request. It needs no index."""
    world, psbt = cosigned.world, cosigned.committed()
    view = cosigned.gets_file(psbt)
    cosigned.hands_in(view)
    assert world.run(lambda: view.final is not None)
    world.run(ms=3_000)
    world.advance(YEAR_MS)
    world.run(ms=3_000)
    for _ in range(2):
        world.snapshot("node0")
        world.restart("node0")
        assert view.subject.request_id not in world.node("node0").signing.tickets.ended
    monkeypatch.setattr(type(world), "chain", lambda self, name: WithoutIndex(self.seats[name].disk))
    world.restart("node0")
    world.run(ms=3_000)
    again = cosigned.asks(psbt, "again").request
    assert refuses(EvilCoordinator(world), "node0", again)


def test_new_nonces_for_the_same_spend_are_signed(cosigned: CosignedWorld) -> None:
    """This is how a refused client recovers."""
    cosigned.gets_file(cosigned.committed())
    again = Outsiderly("core", life=1)
    view = cosigned.gets_file(cosigned.committed(core=again))
    cosigned.hands_in(view, again)
    assert cosigned.world.run(lambda: view.final is not None)


def test_a_session_that_failed_does_not_use_them_up(cosigned: CosignedWorld) -> None:
    """One node signed and the other was cut off. The same request resumes without new commitments."""
    world = cosigned.world

    def cut_off(envelope: Envelope) -> list[Envelope]:
        return [] if envelope.kind is Kind.ORDER and envelope.addressee == "node1" else [envelope]

    world.hook = cut_off
    view = cosigned.asks(cosigned.committed())
    assert world.run(lambda: bool(signed_by(world, "node0")))
    world.restart("node1")
    world.hook = honest
    assert world.run(lambda: bool(view.parts)), (view.state, view.codes)
    assert len(signed_by(world, "node0")) == 2
    cosigned.hands_in(view)
    assert world.run(lambda: view.final is not None)


def test_two_coordinators_that_order_at_once_do_not_use_them_up(cosigned_by_two: CosignedWorld) -> None:
    """Each is closer to a different node. If a node signed only for the first, neither session would finish."""
    world = cosigned_by_two.world
    near = {("coord", "node0"), ("spare", "node1")}

    def hook(envelope: Envelope) -> list[Envelope]:
        is_far = envelope.kind is Kind.ORDER and (envelope.sender, envelope.addressee) not in near
        return [replace(envelope, delay_ms=500) if is_far else envelope]

    world.run(ms=12_000)
    world.hook = hook
    view = cosigned_by_two.asks(cosigned_by_two.committed())
    spare = world.seats["spare"].identity.public
    world.send("client", Outgoing(spare, view.request.letter, view.request.signature))
    assert world.run(lambda: bool(view.parts))
    first, second = (signed_by(world, name)[0].session_id for name in world.node_names)
    assert first != second
