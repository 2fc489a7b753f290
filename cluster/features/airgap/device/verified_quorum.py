"""Verifies the quorums that a coordinator asks an air-gapped signer to join, using the other signers' signatures."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass

from cluster.features.airgap.protocol.bundles import max_quorums, read_nonces, seat_of
from cluster.protocol.messages.codec import BadMessage, encode, header_of
from cluster.protocol.messages.kinds import NO_ID
from cluster.protocol.messages.spending.offline import Bundle, Quorum, Reserved
from cluster.protocol.requests.approvals import Approval, read_approval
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
    nodes' approvals. `digest` is the key under which a signature for this quorum is stored.

    `is_complete` is False while an air-gapped co-signer has not chosen its nonces. `own` has the nonces that this
    node chose in an earlier answer, or None if it signs last with fresh ones.
    """

    signers: frozenset[int]
    others: tuple[Signer, ...]
    seats: tuple[Seat, ...]
    approvals: tuple[Approval, ...]
    is_complete: bool
    own: tuple[bytes, ...] | None
    digest: bytes

    def lacks(self, demands: Conditions, mine: Seat, route: Route) -> list[str]:
        """Describe each condition on co-signers in `demands` that this quorum does not meet.

        Another air-gapped signer is represented only by its nonces, which do not prove that it
        will sign. In FROST, a third signer can choose nonces that cancel those nonces, and then finish with any
        t shares. In a leaf of plain keys it has no nonces, and any other key can take its place. In those cases,
        the other air-gapped signer counts towards the threshold but towards no other condition.
        """
        problems = [text for _, text in demands.faults((mine, *self.seats))]
        if problems or len(self.seats) == len(self.approvals) or self._needs_all(route):
            return problems
        proven = [mine, *self.seats[: len(self.approvals)]]
        proven += [Seat("", NO_ID)] * (route.least - len(proven))
        return [f"{text}, as another offline device does not count" for _, text in demands.faults(proven)]

    def _needs_all(self, route: Route) -> bool:
        """Return True if this node's signature is of no use without each of the other signers."""
        if route.quorums is None:
            return len(self.seats) == 1 or route.least == len(route.nodes)
        return route.group.uses_nonces or len(route.quorums) == 1


def verify_quorums(
    bundle: Bundle, reserved: Mapping[bytes, Reserved], subject: Subject, roster: Roster, me: int
) -> list[VerifiedQuorum]:
    """Verify each set of signers that the coordinator proposes to this air-gapped signer, or raise BadMessage."""
    if not 0 < len(bundle.quorums) <= max_quorums(subject.count):
        raise BadMessage("bundle-quorum", "the bundle lists no quorum, or too many")
    approvals = _approvals(reserved, subject, bundle.made_at_ms)
    offline = bundle.offline or (me,)
    cosigners = [participant for participant in offline if participant != me]
    members, verified = subject.wallet.charter.members, []
    for quorum in bundle.quorums:
        signers = _signers((*quorum.online, *offline), offline, subject, me)
        if not approvals.keys() >= set(quorum.online):
            raise BadMessage("approval-missing", "a signer's approval or nonces are missing")
        online = tuple(approvals[item] for item in quorum.online)
        if not all(subject.route.group.nonces_valid(item.pubnonces) for item in online):
            raise BadMessage("order-nonces", "a signer's nonces are not valid")
        chosen = _offline_nonces(quorum, offline, subject)
        own = chosen.pop(me, None)
        if not subject.nonce_count:
            chosen = dict.fromkeys(cosigners, ())
        others = [Signer(item.participant, item.pubnonces) for item in online]
        others += [Signer(participant, pubnonces) for participant, pubnonces in chosen.items()]
        seats = [seat_of(roster, item.identity, item.verdict.policy_digest) for item in online]
        seats += [seat_of(roster, members[item].identity, NO_ID) for item in cosigners]
        digest = tagged_hash("assent/company", session_binding(others, ()), encode(quorum))
        is_complete = len(chosen) == len(cosigners)
        verified.append(
            VerifiedQuorum(signers, tuple(others), tuple(seats), online, is_complete, own, digest)
        )
    return verified


def _signers(named: Sequence[int], offline: Sequence[int], subject: Subject, me: int) -> frozenset[int]:
    signers = frozenset(named)
    if me not in offline or len(signers) != len(named) or not subject.admits(signers, frozenset()):
        raise BadMessage("order-signers", "the listed signers do not form a quorum with this device")
    return signers


def _offline_nonces(quorum: Quorum, offline: Sequence[int], subject: Subject) -> dict[int, tuple[bytes, ...]]:
    signers = (read_nonces(signed, subject) for signed in quorum.nonces)
    nonces = {signer.participant: signer.pubnonces for signer in signers}
    # An online node's nonces name no session. It must not pass for air-gapped, or its log heads would go unchecked.
    has_online = any(header_of(signed.letter).session_id == NO_ID for signed in quorum.nonces)
    if has_online or len(nonces) != len(quorum.nonces) or not nonces.keys() <= set(offline):
        raise BadMessage("bundle-mixed", "a quorum has nonces that are not those of its air-gapped signers")
    return nonces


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
