"""Lists the quorums that an air-gapped signer could join. It signs for each, as any online node may drop out later."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from itertools import combinations, islice

from cluster.features.airgap.coordinator.round_trip import RoundTrip
from cluster.features.airgap.protocol.bundles import max_quorums, seat_of
from cluster.protocol.messages.kinds import NO_ID
from cluster.protocol.messages.offline import Quorum
from cluster.protocol.requests.approvals import conditions_of
from cluster.protocol.roster.roster import Roster
from policy.judging.tags import QUORUM_POLICY

_MOST_TRIED = 4096


def possible(round_trip: RoundTrip, offline: Sequence[bytes], roster: Roster) -> list[Quorum]:
    """Return the quorums that approving online nodes can form with the `offline` ones, smallest first.

    Quorums above the threshold are included because an air-gapped signer's policy, unknown here, may demand
    more signers. The signer skips any quorum that is larger than it needs.
    """
    subject = round_trip.job.subject
    offline_indexes = subject.wallet.charter.participants(offline)
    quorums = (
        Quorum(online)
        for online in islice(_sets(round_trip, offline_indexes), _MOST_TRIED)
        if subject.admits(offline_indexes.union(online), frozenset())
        and _meets_conditions(round_trip, online, offline, roster)
    )
    return list(islice(quorums, max(1, max_quorums(subject.count) // len(offline))))


def _sets(round_trip: RoundTrip, away: frozenset[int]) -> Iterator[tuple[int, ...]]:
    approving = sorted(round_trip.reserved.keys() - away)
    for size in range(max(0, round_trip.job.subject.route.least - len(away)), len(approving) + 1):
        yield from combinations(approving, size)


def _meets_conditions(
    round_trip: RoundTrip, online: Sequence[int], offline: Sequence[bytes], roster: Roster
) -> bool:
    """Return True if every online node's policy accepts this set of signers. Rules on peers' policies are skipped."""
    approvals = [round_trip.reserved[item].approval for item in online]
    seats = [seat_of(roster, item.identity, item.verdict.policy_digest) for item in approvals]
    seats += [seat_of(roster, node, NO_ID) for node in offline]
    return all(
        tag == QUORUM_POLICY for item in approvals for tag, _ in conditions_of(item.verdict).faults(seats)
    )


def with_offline_nonces(
    round_trip: RoundTrip, quorums: Sequence[Quorum], offline: frozenset[int], recipient: int
) -> list[Quorum]:
    """Return the quorums for the furthest step that one of several air-gapped signers can take.

    It finishes the sessions that wait for it. Otherwise it signs last where all others hold nonces. Otherwise it
    gets no nonces, and holds its own.
    """
    finishing, signing_last = [], []
    for quorum in quorums:
        signers = tuple(sorted(offline.union(quorum.online)))
        lacking, nonces = round_trip.unfinished(signers, offline)
        held = round_trip.held_for(signers)
        if recipient in lacking:
            finishing.append(Quorum(quorum.online, nonces))
        elif held.keys() >= offline - {recipient}:
            signing_last.append(
                Quorum(quorum.online, tuple(held[item] for item in sorted(offline - {recipient})))
            )
    return finishing or signing_last or list(quorums)
