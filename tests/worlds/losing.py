"""Helpers for tests in which a coordinator loses its database."""

from __future__ import annotations

from worlds.world import ScriptedJudge, World

from cluster.coordinator.coordinator import Coordinator
from cluster.coordinator.signing.jobs import JobTrace
from cluster.devices.client_views import SigningView
from cluster.protocol.messages.kinds import Decision
from cluster.protocol.records.journal import ComplaintRecord
from cluster.protocol.records.table import read
from cluster.protocol.requests.subject import Signed


def lose(world: World, name: str = "coord") -> None:
    """Restart a coordinator with the same keys and an empty database."""
    world.stop(name)
    world.seats[name].disk = []
    world.restart(name)


def asks(name: str) -> ScriptedJudge:
    """Return a judge that asks the owner, except on node0, where it approves."""

    def decide(subject: object, said: bool | None) -> Decision:
        return Decision.APPROVE if said or name == "node0" else Decision.ASK

    return ScriptedJudge(name, decide)


def codes(world: World, name: str = "coord") -> set[str]:
    entries = (read(record) for record in world.seats[name].disk)
    return {entry.code for entry in entries if isinstance(entry, ComplaintRecord)}


def ended(world: World, request_id: bytes, name: str = "coord") -> JobTrace | None:
    machine = world.seats[name].machine
    assert isinstance(machine, Coordinator)
    return machine.signing.jobs.ended.get(request_id)


def is_final(world: World, request_id: bytes, name: str = "coord") -> bool:
    trace = ended(world, request_id, name)
    return trace is not None and trace.state == "final"


def txids(world: World, view: SigningView) -> set[str]:
    """Return the txids that the nodes have recorded for a request."""
    traces = [
        world.node(name).signing.tickets.ended.get(view.subject.request_id) for name in world.node_names
    ]
    finals = [trace.final for trace in traces if trace is not None and trace.final is not None]
    return {view.subject.finish(Signed(final.signatures, final.signers)).txid_hex for final in finals}
