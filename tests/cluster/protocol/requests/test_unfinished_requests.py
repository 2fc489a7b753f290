"""Requests that an external co-signer never signs end by themselves, as the how-to promises."""

from __future__ import annotations

import pytest
from worlds.cosigned import SCHEMES, CosignedWorld
from worlds.outside import Outsiderly

from cluster.coordinator.coordinator import Coordinator
from cluster.protocol.requests.request_store import HALFWAY_WINDOW_MS, Quota
from cluster.signer.node.node import Node

YEAR_MS = 365 * 86_400_000
FEW = Quota(halfway=3)


@pytest.fixture(params=SCHEMES)
def cosigned(request: pytest.FixtureRequest) -> CosignedWorld:
    """Open as many requests as a client may have, none of them signed by the co-signer."""
    made = CosignedWorld(request.param)
    limit(made)
    for i in range(FEW.halfway):
        made.gets_file(made.committed(f"never {i}", core=Outsiderly("core", i)))
    return made


def limit(cosigned: CosignedWorld) -> None:
    for seat in cosigned.world.seats.values():
        if isinstance(seat.machine, Coordinator):
            seat.machine.signing.jobs.quota = FEW
        elif isinstance(seat.machine, Node):
            seat.machine.signing.tickets.quota = FEW


def later(cosigned: CosignedWorld, ms: int) -> None:
    """Advance the clock, then snapshot and restart all machines."""
    world = cosigned.world
    world.advance(ms)
    world.run(ms=3_000)
    for name in ("coord", *world.node_names):
        world.snapshot(name)
        world.restart(name)
    limit(cosigned)
    world.run(ms=10_000)


def test_what_the_other_side_never_signed_stops_nobody_for_good(cosigned: CosignedWorld) -> None:
    early = cosigned.asks(cosigned.committed("too many"))
    assert not cosigned.world.run(lambda: bool(early.parts)), "so many are the limit"
    del cosigned.world.client.signing[early.subject.request_id]
    later(cosigned, HALFWAY_WINDOW_MS)
    cosigned.gets_file(cosigned.committed())


def test_it_is_finished_when_the_other_side_signs_after_all(cosigned: CosignedWorld) -> None:
    world = cosigned.world
    core = Outsiderly("core", life=9)
    world.advance(HALFWAY_WINDOW_MS)
    view = cosigned.gets_file(cosigned.committed("late", core=core))
    later(cosigned, 3 * YEAR_MS)
    cosigned.hands_in(view, core)
    assert world.run(lambda: view.final is not None), world.client.trouble
    world.run(ms=3_000)
    for name in world.node_names:
        assert world.node(name).signing.tickets.ended[view.subject.request_id].state == "final"
