"""The last signer committed to one set of nonces, so a repeated request returns the PSBT that was already exported."""

from __future__ import annotations

import pytest
from worlds.cosigned import SCHEMES, CosignedWorld

DAY_MS = 86_400_000


@pytest.fixture(params=SCHEMES)
def cosigned(request: pytest.FixtureRequest) -> CosignedWorld:
    return CosignedWorld(request.param)


@pytest.mark.parametrize("days", [0, 2, 400])
def test_the_same_file_with_another_note_gives_the_same_parts(cosigned: CosignedWorld, days: int) -> None:
    """Also after the request has expired, and after a snapshot and a restart."""
    world, psbt = cosigned.world, cosigned.committed()
    first = cosigned.gets_file(psbt, "rent")
    if days:
        world.advance(days * DAY_MS)
        world.run(ms=3_000)
        for name in ("coord", *world.node_names):
            world.snapshot(name)
            world.restart(name)
        world.run(ms=10_000)
    second = cosigned.gets_file(psbt, "rent for october")
    assert second.subject.request_id != first.subject.request_id
    assert second.parts == first.parts


def test_both_end_with_the_one_transaction(cosigned: CosignedWorld) -> None:
    """Otherwise one of them would wait forever, at the coordinator and at the nodes."""
    world, psbt = cosigned.world, cosigned.committed()
    first = cosigned.gets_file(psbt, "rent")
    second = cosigned.gets_file(psbt, "rent for october")
    cosigned.hands_in(second)
    assert world.run(lambda: first.final is not None and second.final is not None)
    world.run(ms=3_000)
    assert not world.coordinator.signing.jobs.whole
    for name in world.node_names:
        tickets = world.node(name).signing.tickets
        assert tickets.ended[first.subject.request_id].state == "final"


@pytest.mark.parametrize("scheme", SCHEMES)
def test_of_two_coordinators_none_gives_a_file_to_a_client_that_lost_its_records(scheme: str) -> None:
    """Each may have run its own signing session, and only the lost client knew which PSBT was exported."""
    cosigned = CosignedWorld(scheme, coordinators=("coord", "spare"))
    world, psbt = cosigned.world, cosigned.committed()
    first = cosigned.gets_file(psbt)
    world.run(ms=10_000)
    world.seats["client"].disk = []
    world.restart("client")
    again = cosigned.asks(psbt)
    assert world.run(lambda: again.state == "refused"), again.state
    assert (bool(first.parts), again.parts) == (True, ())


def test_another_client_gets_no_file(cosigned: CosignedWorld) -> None:
    """The nodes approved the first client's request. Their policies decide separately for another client."""
    psbt = cosigned.committed()
    cosigned.gets_file(psbt)
    other = cosigned.asks(psbt, client="other")
    assert cosigned.world.run(lambda: other.state == "refused"), other.state
    assert not other.parts
