"""For which quorums an offline node is asked to sign: each that is possible, so that any can finish it later."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from itertools import combinations, islice

from cluster.coordinator.offline.known import Known
from cluster.coordinator.offline.round_trip import RoundTrip
from cluster.machine.turn import Turn
from cluster.messages.kinds import NO_ID
from cluster.messages.offline import MAX_QUORUMS, Quorum
from cluster.requests.approvals import conditions_of
from cluster.requests.bundles import most_quorums, seat_of
from cluster.roster.roster import Roster
from curve import tagged_hash
from policy.judging.tags import QUORUM_POLICY

_MOST_TRIED = 4096


def possible(round_trip: RoundTrip, offline: Sequence[bytes], roster: Roster) -> list[Quorum]:
    """The sets of approving nodes that may sign with these, the smallest first.

    Larger ones follow, as an offline node's own demands are not known here; it signs only those that it needs.
    """
    subject = round_trip.job.subject
    away = subject.wallet.charter.participants(offline)
    found = (
        Quorum(online)
        for online in islice(_sets(round_trip, away), _MOST_TRIED)
        if subject.admits(away.union(online), frozenset()) and _content(round_trip, online, offline, roster)
    )
    return list(islice(found, most_quorums(subject.count)))


def _sets(round_trip: RoundTrip, away: frozenset[int]) -> Iterator[tuple[int, ...]]:
    approving = sorted(round_trip.reserved.keys() - away)
    for size in range(max(0, round_trip.job.subject.route.least - len(away)), len(approving) + 1):
        yield from combinations(approving, size)


def _content(round_trip: RoundTrip, online: Sequence[int], offline: Sequence[bytes], roster: Roster) -> bool:
    """Whether the online nodes would sign in this company; an offline node's policy shows only in its answer."""
    approvals = [round_trip.reserved[one].approval for one in online]
    seats = [seat_of(roster, one.identity, one.verdict.policy_digest) for one in approvals]
    seats += [seat_of(roster, node, NO_ID) for node in offline]
    return all(
        tag == QUORUM_POLICY for one in approvals for tag, _ in conditions_of(one.verdict).faults(seats)
    )


def from_pools(
    round_trip: RoundTrip, quorums: Sequence[Quorum], offline: Sequence[bytes], known: Known, turn: Turn
) -> list[Quorum]:
    """The smallest of these, each with nonces of its own from every pool, as far as the pools reach."""
    subject, wallet_id = round_trip.job.subject, round_trip.job.wallet_id
    members = subject.wallet.charter.members
    nodes = {one: members[one].identity for one in sorted(subject.wallet.charter.participants(offline))}
    stocks = [known.stocks[wallet_id, node] for node in nodes.values()]
    found = []
    for online in (one.online for one in quorums if len(one.online) == len(quorums[0].online)):
        committed = (
            one.to_bytes(4) + b"".join(round_trip.reserved[one].approval.pubnonces) for one in online
        )
        name = tagged_hash("assent/drawn", *(stock.signed.signature for stock in stocks), *committed)
        if name not in round_trip.drawn and all(stock.left >= subject.count for stock in stocks):
            drawn = tuple(
                (one, known.draw(wallet_id, node, subject.count, turn)) for one, node in nodes.items()
            )
            round_trip.drawn[name] = Quorum(online, drawn)
        if name in round_trip.drawn:
            found.append(round_trip.drawn[name])
    while len(round_trip.drawn) > MAX_QUORUMS:
        del round_trip.drawn[next(iter(round_trip.drawn))]
    return sorted(found, key=lambda quorum: quorum.drawn)
