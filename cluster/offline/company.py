"""With whom an offline node would sign: each quorum of a bundle, proven by its members' own letters."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass

from cluster.messages.codec import BadMessage, encode, open_inner
from cluster.messages.kinds import NO_ID, Kind
from cluster.messages.offline import Bundle, Pool, Quorum, Reserved
from cluster.requests.approvals import Approval, check_cluster, read_approval
from cluster.requests.bundles import most_quorums, seat_of
from cluster.requests.subject import Subject
from cluster.roster.roster import Roster
from cluster.wallets.routes import Route
from cluster.wallets.scheme import Signer, bound_to
from curve import tagged_hash
from policy.quorum import Conditions, Seat


@dataclass(frozen=True, slots=True)
class Company:
    """One quorum: all its `signers`, the `others` with their nonces and seats, and the `approvals` of the online ones.

    `first` is where this node's nonces begin in its pool; None where it signs last. `digest` finds a stored answer.
    """

    signers: frozenset[int]
    others: tuple[Signer, ...]
    seats: tuple[Seat, ...]
    approvals: tuple[Approval, ...]
    first: int | None
    digest: bytes

    def lacks(self, demands: Conditions, mine: Seat, route: Route) -> list[str]:
        """What stands against signing in it, in words.

        A pool is not an approval. In FROST a third signer can choose nonces that cancel a pool's, and finish with any
        t shares; there a pool's maker counts towards the threshold, and for no further demand.
        """
        lacks = [text for _, text in demands.faults((mine, *self.seats))]
        if lacks or self.first is None or route.quorums is not None:
            return lacks
        if len(self.others) == 1 or route.least == len(route.nodes):
            return []
        proven = [mine, *self.seats[: len(self.approvals)]]
        proven += [Seat("", NO_ID)] * (route.least - len(proven))
        return [f"{text}, as another offline device does not count" for _, text in demands.faults(proven)]


def read_companies(
    bundle: Bundle, reserved: Mapping[bytes, Reserved], subject: Subject, roster: Roster, me: int
) -> list[Company]:
    """All quorums of a bundle; BadMessage when one of them is not proven."""
    if not 0 < len(bundle.quorums) <= most_quorums(subject.count):
        raise BadMessage("bundle-quorum", "it names no quorum, or too many")
    approvals, pools = _approvals(reserved, subject, bundle.made_at_ms), _pools(bundle, subject, roster)
    members, found = subject.wallet.charter.members, []
    for quorum in bundle.quorums:
        signers, drawn = _signers(quorum, subject, me), dict(quorum.drawn)
        first = drawn.pop(me, None)
        if not approvals.keys() >= set(quorum.online) or not pools.keys() >= drawn.keys():
            raise BadMessage("approval-missing", "a signer's approval or nonces are missing")
        online = tuple(approvals[one] for one in quorum.online)
        others = [Signer(one.participant, one.pubnonces) for one in online]
        others += [Signer(one, pools[one][at : at + subject.count]) for one, at in drawn.items()]
        for nonces in (other.pubnonces for other in others):
            if len(nonces) != subject.nonce_count or not subject.route.group.takes_nonces(nonces):
                raise BadMessage("order-nonces", "a signer's nonces are not valid")
        seats = [seat_of(roster, one.identity, one.verdict.policy_digest) for one in online]
        seats += [seat_of(roster, members[one].identity, NO_ID) for one in drawn]
        digest = tagged_hash("assent/company", bundle.pool or NO_ID, bound_to(others, ()), encode(quorum))
        found.append(Company(signers, tuple(others), tuple(seats), online, first, digest))
    return found


def _signers(quorum: Quorum, subject: Subject, me: int) -> frozenset[int]:
    offline = [one for one, _ in quorum.drawn] or [me]
    named = [*quorum.online, *offline]
    if (
        me not in offline
        or len(set(named)) != len(named)
        or not subject.admits(frozenset(named), frozenset())
    ):
        raise BadMessage("order-signers", "its signers make no quorum with this device")
    if quorum.drawn and (len(offline) == 1 or subject.route.name):
        raise BadMessage(
            "bundle-pool", "a pool serves only with a second offline device, and no recovery leaf"
        )
    return frozenset(named)


def _approvals(reserved: Mapping[bytes, Reserved], about: Subject, at_ms: int) -> dict[int, Approval]:
    found = {}
    for node, said in reserved.items():
        if said.entry is not None:
            charter = about.wallet.charter
            approval = read_approval(
                said.entry, charter, about.request_id, about.spend_id, about.nonce_count, at_ms
            )
            # Under another node's signature it would come without what its own maker knows of this disk.
            if approval.identity != node or approval.signed != NO_ID:
                raise BadMessage("bundle-mixed", "a node passes on nonces that it has not reserved")
            found[approval.participant] = approval
    return found


def _pools(bundle: Bundle, subject: Subject, roster: Roster) -> dict[int, tuple[bytes, ...]]:
    found = {}
    for message in (open_inner(one, Kind.POOL) for one in bundle.pools):
        assert isinstance(message.body, Pool)
        check_cluster(message, roster)
        participant = subject.wallet.charter.participant(message.header.sender)
        if participant is None or message.header.wallet_id != subject.wallet.wallet_id:
            raise BadMessage("bundle-mixed", "a pool in it is of another wallet")
        found[participant] = message.body.pubnonces
    return found
