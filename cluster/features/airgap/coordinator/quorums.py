"""Lists the quorums that an air-gapped signer could join. It signs for each, as any online node may drop out later."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from itertools import combinations, islice

from cluster.features.airgap.coordinator.known import OfflineSigners
from cluster.features.airgap.coordinator.round_trip import RoundTrip
from cluster.features.airgap.protocol.bundles import max_quorums, seat_of
from cluster.protocol.machine.turn import Turn
from cluster.protocol.messages.kinds import NO_ID
from cluster.protocol.messages.offline import MAX_QUORUMS, Quorum
from cluster.protocol.requests.approvals import conditions_of
from cluster.protocol.roster.roster import Roster
from curve import tagged_hash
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
    return list(islice(quorums, max_quorums(subject.count)))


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


def from_pools(
    round_trip: RoundTrip,
    quorums: Sequence[Quorum],
    offline: Sequence[bytes],
    known: OfflineSigners,
    turn: Turn,
) -> list[Quorum]:
    """Reserve the air-gapped signers' pregenerated nonces for the smallest `quorums`. Return the quorums supplied."""
    subject, wallet_id = round_trip.job.subject, round_trip.job.wallet_id
    members = subject.wallet.charter.members
    nodes = {item: members[item].identity for item in sorted(subject.wallet.charter.participants(offline))}
    stocks = [known.stocks[wallet_id, node] for node in nodes.values()]
    assigned = []
    for online in (item.online for item in quorums if len(item.online) == len(quorums[0].online)):
        committed = (
            item.to_bytes(4) + b"".join(round_trip.reserved[item].approval.pubnonces) for item in online
        )
        name = tagged_hash("assent/drawn", *(stock.signed.signature for stock in stocks), *committed)
        if name not in round_trip.drawn and all(stock.left >= subject.count for stock in stocks):
            drawn = tuple(
                (item, known.draw(wallet_id, node, subject.count, turn)) for item, node in nodes.items()
            )
            round_trip.drawn[name] = Quorum(online, drawn)
        if name in round_trip.drawn:
            assigned.append(round_trip.drawn[name])
    while len(round_trip.drawn) > MAX_QUORUMS:
        del round_trip.drawn[next(iter(round_trip.drawn))]
    return sorted(assigned, key=lambda quorum: quorum.drawn)
