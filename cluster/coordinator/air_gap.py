"""Tells nodes and clients which of a request's signers are air-gapped, so that their screens ask for a round trip."""

from __future__ import annotations

from cluster.coordinator.job import Job
from cluster.coordinator.presence import Presence
from cluster.protocol.machine.step import Now
from cluster.protocol.messages.status import AirGap

_OVER_A_DAY_MS = 25 * 3_600_000


def air_gap_of(job: Job, presence: Presence, now: Now) -> AirGap | None:
    """Return the request's signers that answer by bundles and are not connected now, or None if there are none."""
    away = [node for node in job.nodes if node in presence.air_gapped]
    away = [node for node in away if not presence.online(node, now.monotonic_ms)]
    if not away or job.subject.is_channel_payment:
        return None
    # Only `--offline` gives a draft both a lock time and a long life.
    is_chosen = job.subject.spend.locktime > 0 and job.expires_at_ms - job.made_at_ms > _OVER_A_DAY_MS
    return tuple(sorted(job.subject.wallet.charter.participants(away))), is_chosen
