"""Export a bundle: a file of messages to carry to an air-gapped signer."""

from __future__ import annotations

import os
import time
from collections.abc import Sequence
from dataclasses import dataclass
from enum import StrEnum

from assent._client.airgap.cooldowns import Cooldown, carried_cooldowns
from assent._client.airgap.relay import Relay
from assent._client.airgap.statements import CarriedStatements, carried_statements
from assent._client.signing.phones import has_gateway, known_phones
from cluster.errors import Misbehaviour, UsageError, Waiting
from cluster.features.airgap.device.envelope import BundleEnvelope, wrap
from cluster.features.airgap.device.errors import bundle_error, names, signer_names
from cluster.features.airgap.device.members import follow_links
from cluster.features.airgap.device.round_trip import rejecting_bad_messages
from cluster.features.airgap.device.waiting import awaited_acknowledgements, awaited_dealings, needs_approval
from cluster.features.airgap.protocol.bundles import read_bundle
from cluster.features.airgap.protocol.refusals import refusal_warnings
from cluster.io.storage.files import write_private
from cluster.protocol.members.describing import summary
from cluster.protocol.members.exchange import Offer, accept
from cluster.protocol.members.roster_store import Change, RosterStore
from cluster.protocol.messages.codec import Message, open_inner
from cluster.protocol.messages.kinds import NO_ID, Kind
from cluster.protocol.messages.spending.offline import Bundle, BundleAsk, BundleReply, Outcome, Reserved
from cluster.protocol.roster.roster import Roster

__all__ = ["CHALLENGE_FILE", "POLL_S", "ExportedBundle", "SignerStep", "export_bundle", "next_keygen_bundle"]


_ONLINE_KEYGEN_S = 15.0
"""Seconds to wait for the online nodes to finish their step of a key generation."""
POLL_S = 0.3
CHALLENGE_FILE = "offline-drill"


class SignerStep(StrEnum):
    """What one of several air-gapped signers does with a payment's bundle."""

    WAIT = "wait"
    SIGN = "sign"
    FINISH = "finish"


@dataclass(frozen=True, slots=True)
class ExportedBundle:
    """A bundle (file of messages) that is verified and ready to carry to the air-gapped signer `signer`.

    Attributes:
        request_id: the id of the signing request in the bundle, or None if there is none.
        keygen_waits_for: during key generation, the nodes that have yet to act, as comma-separated names.
        open_requests: the ids of other open signing requests, which are not in this bundle.
        member_changes: the open changes of members that the signer has not signed, in words. Only a bundle
            without a request asks about them.
        dealings: what new shares need from the signer. Only a bundle without a request lets it do that.
        acknowledgements: the new shares that its answer to this bundle acknowledges, in words.
        statements: the oracles' coin statements, or None if the coordinator sought none for this signer.
        refusals: a warning for each node on which the payment, or one of its payees, was refused.
        approvers: the online nodes whose nonces it carries.
        cooldowns: how far the signer's own looser policies have waited.
        step: what the signer does with it, if several air-gapped signers must sign.
    """

    content: bytes
    signer: str
    expires_at_ms: int
    request_id: bytes | None
    keygen_waits_for: str
    open_requests: tuple[bytes, ...]
    member_changes: tuple[str, ...] = ()
    dealings: tuple[str, ...] = ()
    acknowledgements: tuple[str, ...] = ()
    statements: CarriedStatements | None = None
    cooldowns: tuple[Cooldown, ...] = ()
    approvers: tuple[str, ...] = ()
    refusals: tuple[str, ...] = ()
    step: SignerStep | None = None


def export_bundle(
    relay: Relay,
    signers: Sequence[str],
    request_prefix: str,
    *,
    drill: bool,
    coordinator: bytes | None = None,
) -> ExportedBundle:
    """Fetch a bundle (file of messages) from the coordinators, to carry to an air-gapped signer.

    Args:
        signers: names of air-gapped signers. The bundle is for the first. May be empty if the cluster has
            only one.
        request_prefix: the first hex digits of the id of the signing request to include. If it is empty,
            the bundle holds the signer's other pending messages instead.
        drill: also ask for a test signature over a new challenge. Earlier challenges become invalid.
        coordinator: the only coordinator to ask, if any.
    """
    identities = tuple(_identity(name, relay.roster) for name in signers)
    challenge = os.urandom(32) if drill else None
    if challenge is not None:
        write_private(relay.datadir.path / CHALLENGE_FILE, challenge)
    request = BundleAsk(identities, request_prefix, challenge, coordinator=coordinator)
    return _verified_bundle(request, relay.ask(request), relay)


def next_keygen_bundle(relay: Relay, signer: bytes) -> ExportedBundle:
    """Fetch the next file of key generation messages to carry to the air-gapped `signer`.

    Raise Waiting if it is not ready, because other nodes have yet to send their messages.
    """
    request, deadline = BundleAsk((signer,)), time.monotonic() + _ONLINE_KEYGEN_S
    while (reply := relay.ask(request)).nodes and signer not in reply.nodes:
        if time.monotonic() > deadline:
            raise Waiting(
                f"the answer was accepted, but key generation is waiting for {names(reply, relay.roster)} "
                f"({_keygen_advice(relay, reply.nodes)}); "
                f"then run: assent offline export --to {relay.roster.name_of(signer)}",
                code="keygen-waiting",
            )
        time.sleep(POLL_S)
    return _verified_bundle(request, reply, relay)


def _keygen_advice(relay: Relay, awaited: Sequence[bytes]) -> str:
    """Say how the awaited nodes go on. Until its first wallet exists, a phone is known only by its usual name."""
    phones = {*known_phones(relay.datadir), *(["phone"] if has_gateway(relay.datadir) else [])}
    waiting = [name for key, name in signer_names(relay.roster).items() if key in awaited]
    if waiting and phones.issuperset(waiting):
        return f"open the app on {', '.join(waiting)}"
    return "open the app on a phone, run `assent pending` on a computer, or make a round trip if air-gapped"


def _identity(name: str, roster: Roster) -> bytes:
    identities = {known: key for key, known in signer_names(roster).items()}
    if name not in identities:
        raise UsageError(
            f"no node is named {name[:40]}; the nodes are {', '.join(identities)}", code="unknown-node"
        )
    return identities[name]


def _verified_bundle(request: BundleAsk, reply: BundleReply, relay: Relay) -> ExportedBundle:
    """Verify and return the bundle (file for an air-gapped signer) that a coordinator sent in `reply`.

    Raise a ClusterError that gives the reason if the reply has no bundle, or not the requested bundle.
    """
    roster_store, roster = relay.roster_store, relay.roster
    if reply.outcome is Outcome.FINAL:
        raise UsageError(
            "the online nodes have just signed this request, so no round trip is needed",
            code="already-signed",
        )
    if reply.bundle is None:
        raise bundle_error(reply, roster, is_import=False)
    with rejecting_bad_messages():
        follow_links(reply.bundle, roster_store, roster_store.apply)  # they may add the signer
        roster = roster_store.roster
        header, bundle, messages = read_bundle(reply.bundle, roster, next(iter(request.nodes), None))
        accept(roster_store, Offer(bundle.links, bundle.statements), bundle.made_at_ms, roster_store.apply)
        reports = [open_inner(signed, Kind.RESERVED) for signed in bundle.reserved]
        were_sought = request.request and reply.nodes
        statements = (
            carried_statements(bundle.coin_statements, reply.nodes[1:], roster) if were_sought else None
        )
        cooldowns = carried_cooldowns(header, bundle, relay)
    if (
        not header.request_id.hex().startswith(request.request or NO_ID.hex())
        or bundle.drill != request.drill
    ):
        raise Misbehaviour(
            "the coordinator sent a different bundle than the one requested", code="wrong-bundle"
        )
    signer, has_statements = header.addressee, not request.request or roster_store.hears(roster_store.me)
    changes = _unsigned_changes(roster_store, signer)
    dealings = tuple(awaited_dealings(roster_store, signer)) if has_statements else ()
    acknowledgements = tuple(awaited_acknowledgements(roster_store, signer))
    return ExportedBundle(
        wrap(BundleEnvelope(reply.bundle)),
        signer_names(roster)[signer],
        header.expires_at_ms,
        header.request_id if request.request else None,
        "" if request.request else names(reply, roster),
        tuple(reply.open),
        tuple(summary(change, roster_store) for change in changes),
        dealings,
        acknowledgements,
        statements,
        cooldowns,
        tuple(roster.name_of(report.header.sender) for report in reports if _has_nonces(report)),
        refusals=refusal_warnings(header.request_id, bundle, messages, roster),
        step=_step(bundle),
    )


def _step(bundle: Bundle) -> SignerStep | None:
    if not bundle.offline or not bundle.quorums:
        return None
    known = len(bundle.quorums[0].nonces)
    if known == len(bundle.offline):
        return SignerStep.FINISH
    return SignerStep.SIGN if known else SignerStep.WAIT


def _has_nonces(report: Message) -> bool:
    return isinstance(report.body, Reserved) and report.body.entry is not None


def _unsigned_changes(roster_store: RosterStore, signer: bytes) -> list[Change]:
    def has_signed(change: Change) -> bool:
        vote = roster_store.votes(change.id).get(signer)
        return signer in roster_store.history.signers(change.id) or bool(vote and vote.body.endorsement)

    return [
        c for c in roster_store.open.values() if not has_signed(c) and needs_approval(roster_store, c, signer)
    ]
