"""Checks that a coordinator's durable state can be rebuilt from its records after every write."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any
from unittest.mock import patch

from worlds.world import World

from cluster.coordinator.coordinator import Coordinator
from cluster.coordinator.signing.job import Job
from cluster.coordinator.signing.jobs import JobTrace
from cluster.coordinator.wallets.keygens import Keygen
from cluster.main.coordinator_features import COORDINATOR_FEATURES
from cluster.protocol.machine.step import Step
from cluster.protocol.requests.request_store import FAILED_WINDOW_MS

_BOUND = {"second", "made", "complete"}
"""The stages of key generation, from the second message on, in which all state is on disk."""


def _request(item: Job | JobTrace) -> tuple[Any, ...]:
    trace = item if isinstance(item, JobTrace) else None
    wallet_id = trace.wallet_id if trace else item.subject.wallet.wallet_id  # type: ignore[union-attr]
    client = trace.client if trace else item.subject.client  # type: ignore[union-attr]
    return (
        wallet_id,
        client,
        item.made_at_ms,
        item.expires_at_ms,
        item.state,
        item.codes,
        item.final,
        item.parts,
    )


def _making(making: Keygen) -> tuple[Any, ...]:
    stage = "proposed" if making.stage == "running" else making.stage
    known: tuple[Any, ...] = (making.exact, making.request, making.client, making.expires_at_ms, stage)
    if stage in _BOUND:
        known += making.session_id, making.started, making.firsts, making.seconds, making.certificate
    acks = making.acks if stage == "complete" else {}
    return *known, making.code if stage == "failed" else "", making.recovery_data, acks


def outliving(coordinator: Coordinator, wall_ms: int) -> dict[str, Any]:
    """Return the state that a coordinator must keep across a restart."""
    jobs = coordinator.signing.jobs
    since_ms = wall_ms - FAILED_WINDOW_MS
    failures = {
        client: sorted((f.request_id, f.made_at_ms, f.size) for f in kept if f.made_at_ms > since_ms)
        for client, kept in jobs._failures.items()
    }
    alive = jobs.whole.keys() | jobs.unread.keys()
    return {
        "requests": {
            request_id: _request(item)
            for request_id, item in {**jobs.ended, **jobs.unread, **jobs.whole}.items()
        },
        "failures": {client: kept for client, kept in failures.items() if kept},
        "nonsense": dict(jobs._invalid_at_ms),
        "wallets": dict(coordinator.keygen.wallets),
        "makings": {key: _making(making) for key, making in coordinator.keygen.makings.items()},
        "words": {
            request_id: {who: (w.letter, w.count) for who, w in words.items()}
            for request_id, words in coordinator.people._replies.items()
            if request_id in alive and jobs._item(request_id).state == "open"
        },
        "head": coordinator.head,
    }


@contextmanager
def compared() -> Iterator[None]:
    """After each write by a coordinator, assert that a new one started from its disk has the same state."""
    perform = World.perform

    def performed(world: World, name: str, step: Step) -> None:
        perform(world, name, step)
        machine = world.seats[name].machine
        if isinstance(machine, Coordinator) and step.store:
            again = Coordinator(
                roster=world.roster,
                roster_digest=world.roster_digest,
                identity=world.seats[name].identity,
                boot_id=bytes(16),
                records=world.chain(name),
                features=COORDINATOR_FEATURES,
            )
            now_ms = world.clock(name).wall_ms
            before, after = outliving(machine, now_ms), outliving(again, now_ms)
            if machine.signing.jobs.kept_ms < FAILED_WINDOW_MS:
                before["failures"] = after["failures"]  # only tests archive failures this early
            for what, known in before.items():
                assert after[what] == known, f"{name} knows other {what} after a restart"

    with patch.object(World, "perform", performed):
        yield
