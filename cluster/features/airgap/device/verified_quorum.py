"""Verifies the quorums that a coordinator asks an air-gapped signer to join, using the other signers' signatures."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass

from cluster.features.airgap.protocol.bundles import max_quorums, seat_of, share_epoch
from cluster.protocol.messages.codec import BadMessage, encode, open_inner
from cluster.protocol.messages.kinds import NO_ID, Kind
from cluster.protocol.messages.offline import Bundle, Pool, Quorum, Reserved
from cluster.protocol.requests.approvals import Approval, check_cluster, read_approval
from cluster.protocol.requests.subject import Subject
from cluster.protocol.roster.roster import Roster
from cluster.protocol.wallets.routes import Route
from cluster.protocol.wallets.scheme import Signer, session_binding
from curve import tagged_hash
from policy.quorum import Conditions, Seat


@dataclass(frozen=True, slots=True)
class VerifiedQuorum:
    """A quorum that an air-gapped signer may sign for, verified against its members' signed messages.

    `others` holds the other signers' nonces, `seats` their roles and policies, and `approvals` the online
    nodes' approvals. `first` is the index of the first nonce to use from this node's pool, or None if it signs
    last with fresh nonces. `digest` is the key under which a signature for this quorum is stored.
    """

    signers: frozenset[int]
    others: tuple[Signer, ...]
    seats: tuple[Seat, ...]
    approvals: tuple[Approval, ...]
    first: int | None
    digest: bytes

    def lacks(self, demands: Conditions, mine: Seat, route: Route) -> list[str]:
        """Describe each condition on co-signers in `demands` that this quorum does not meet.

        Another air-gapped signer is represented only by its pregenerated nonces, which do not prove that it
        approves. In FROST, a third signer can choose nonces that cancel those nonces, and then finish with any
        t shares. Where that attack is possible, the other air-gapped signer counts towards the threshold but
        towards no other condition.
        """
        problems = [text for _, text in demands.faults((mine, *self.seats))]
        if problems or self.first is None or route.quorums is not None:
            return problems
        if len(self.others) == 1 or route.least == len(route.nodes):
            return []
        proven = [mine, *self.seats[: len(self.approvals)]]
        proven += [Seat("", NO_ID)] * (route.least - len(proven))
        return [f"{text}, as another offline device does not count" for _, text in demands.faults(proven)]


def verify_quorums(
    bundle: Bundle, reserved: Mapping[bytes, Reserved], subject: Subject, roster: Roster, me: int
) -> list[VerifiedQuorum]:
    """Verify each set of signers that the coordinator proposes to this air-gapped signer, or raise BadMessage."""
    if not 0 < len(bundle.quorums) <= max_quorums(subject.count):
        raise BadMessage("bundle-quorum", "the bundle lists no quorum, or too many")
    approvals, pools = _approvals(reserved, subject, bundle.made_at_ms), _pools(bundle, subject, roster)
    members, verified = subject.wallet.charter.members, []
    for quorum in bundle.quorums:
        signers, drawn = _signers(quorum, subject, me), dict(quorum.drawn)
        first = drawn.pop(me, None)
        if not approvals.keys() >= set(quorum.online) or not pools.keys() >= drawn.keys():
            raise BadMessage("approval-missing", "a signer's approval or nonces are missing")
        online = tuple(approvals[item] for item in quorum.online)
        others = [Signer(item.participant, item.pubnonces) for item in online]
        others += [Signer(item, pools[item][at : at + subject.count]) for item, at in drawn.items()]
        for nonces in (other.pubnonces for other in others):
            if len(nonces) != subject.nonce_count or not subject.route.group.nonces_valid(nonces):
                raise BadMessage("order-nonces", "a signer's nonces are not valid")
        seats = [seat_of(roster, item.identity, item.verdict.policy_digest) for item in online]
        seats += [seat_of(roster, members[item].identity, NO_ID) for item in drawn]
        digest = tagged_hash(
            "assent/company", bundle.pool or NO_ID, session_binding(others, ()), encode(quorum)
        )
        verified.append(VerifiedQuorum(signers, tuple(others), tuple(seats), online, first, digest))
    return verified


def _signers(quorum: Quorum, subject: Subject, me: int) -> frozenset[int]:
    offline = [participant for participant, _ in quorum.drawn] or [me]
    named = [*quorum.online, *offline]
    if (
        me not in offline
        or len(set(named)) != len(named)
        or not subject.admits(frozenset(named), frozenset())
    ):
        raise BadMessage("order-signers", "the listed signers do not form a quorum with this device")
    if quorum.drawn and (len(offline) == 1 or subject.route.name):
        raise BadMessage(
            "bundle-pool",
            "a nonce pool can be used only with a second offline device, and not for a recovery leaf",
        )
    return frozenset(named)


def _approvals(reserved: Mapping[bytes, Reserved], subject: Subject, at_ms: int) -> dict[int, Approval]:
    approvals = {}
    for node, report in reserved.items():
        if report.entry is not None:
            charter = subject.wallet.charter
            approval = read_approval(
                report.entry, charter, subject.request_id, subject.spend_id, subject.nonce_count, at_ms
            )
            # An approval relayed by another node would lack its author's view of this device's log head.
            if approval.identity != node or approval.signed != NO_ID:
                raise BadMessage("bundle-mixed", "a node relayed nonces that it has not reserved")
            approvals[approval.participant] = approval
    return approvals


def _pools(bundle: Bundle, subject: Subject, roster: Roster) -> dict[int, tuple[bytes, ...]]:
    pools = {}
    for message in (open_inner(signed, Kind.POOL) for signed in bundle.pools):
        assert isinstance(message.body, Pool)
        check_cluster(message, roster)
        participant = subject.wallet.charter.participant(message.header.sender)
        if participant is None or message.header.wallet_id != subject.wallet.wallet_id:
            raise BadMessage("bundle-mixed", "a nonce pool in the bundle belongs to another wallet")
        if message.header.session_id != share_epoch(subject.wallet):
            raise BadMessage("bundle-mixed", "a nonce pool in the bundle was made for other shares")
        pools[participant] = message.body.pubnonces
    return pools
