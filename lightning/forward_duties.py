"""Decides when a forward forces an exit, and which claims must confirm before its incoming HTLC expires.

A forward forces the exit of its outgoing channel even if no commitment has our HTLC. A member that holds that exit
signs no further commitment there, and since 2t > n, one of any t signers holds it. So a host gains nothing by keeping
verdicts until the incoming HTLC has expired.
"""

from __future__ import annotations

from collections.abc import Container, Iterable

from msgspec.structs import replace

from lightning.claims import Duty
from lightning.log.forwarding import open_in
from lightning.log.state import Forward, ForwardStage, State
from lightning.log.steps import Fact, FactKind
from lightning.sightings import Sight

FORWARD_GRACE_BLOCKS = 2
"""How long after its expiry the peer may still settle or fail a forwarded HTLC of ours."""


def undecided(state: State) -> list[Forward]:
    """Return the forwards that are neither settled nor gone. The host may hold the verdicts for one that waits."""
    return [it.forward for it in state.forwards if it.stage in (ForwardStage.WAITING, ForwardStage.ADDED)]


def passed_on(certified: State) -> list[Forward]:
    """Return the forwards that may change claims. A host can enter and remove the others at will, without verdicts."""
    return [it.forward for it in certified.forwards if it.stage is not ForwardStage.WAITING]


def overdue_outgoing(state: State, tip: int) -> set[bytes]:
    """Return the outgoing channels that must exit at this height, even if no commitment has our HTLC."""
    return {it.channel for it in undecided(state) if tip >= it.expiry + FORWARD_GRACE_BLOCKS}


def for_forwards(duty: Duty, forwards: Iterable[Forward]) -> Duty:
    """Return an anchor child or a timeout with the deadline and the stake of the forwards that wait for it."""
    if not (waiting := tuple(forwards)):
        return duty
    deadline = min(it.incoming.expiry for it in waiting)
    if duty.urgent_sats is not None:
        urgent_sats = duty.urgent_sats + sum(it.msat // 1000 for it in waiting)
        duty = replace(duty, urgent_sats=min(urgent_sats, duty.secured_sats))
    return replace(duty, deadline=min(duty.deadline or deadline, deadline), forwards=waiting)


def may_state(certified: State, fact: Fact, sight: Sight, known: Container[bytes]) -> bool:
    """Return False if a fact would let a forward fail although the member knows its preimage or could miss it."""
    held = None if fact.htlc is None else open_in(certified, fact.channel).get(fact.htlc)
    if held is None or held.preimage is not None or fact.kind is not FactKind.HTLC_GONE:
        return True
    return sight.checks_witnesses and held.forward.payment_hash not in known
