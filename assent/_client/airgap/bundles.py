"""The online half of air-gapped signing.

Export a bundle (a file of messages to carry to the air-gapped signer), and import the answer that is carried
back.
"""

from __future__ import annotations

import os
import time
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from enum import StrEnum

from assent._client.airgap.cooldowns import Cooldown, carried_cooldowns, policy_news
from assent._client.airgap.relay import Relay
from assent._client.airgap.statements import CarriedStatements, carried_statements
from assent._client.drill.results import store_drilled
from assent._client.signing.phones import has_gateway, known_phones
from assent.events import Event, Progress
from chain.source import ChainFault, ChainTx
from cluster.errors import ClusterError, Misbehaviour, NoQuorum, Refused, UsageError, Waiting
from cluster.features.airgap.device.envelope import BundleEnvelope, wrap
from cluster.features.airgap.device.errors import bundle_error, names, signer_names
from cluster.features.airgap.device.members import follow_links
from cluster.features.airgap.device.round_trip import rejecting_bad_messages
from cluster.features.airgap.device.waiting import awaited_acknowledgements, awaited_dealings, needs_approval
from cluster.features.airgap.protocol.bundles import answered_date_ms, read_answer, read_bundle
from cluster.features.airgap.protocol.refusals import refusal_warnings
from cluster.io.presence import exists
from cluster.io.storage.files import read_private, write_private
from cluster.protocol.board.votes import is_owners_refusal
from cluster.protocol.members.describing import summary
from cluster.protocol.members.exchange import Offer, accept
from cluster.protocol.members.roster_store import Change, RosterStore
from cluster.protocol.members.share_chain import is_share_link
from cluster.protocol.messages.codec import Message, open_inner
from cluster.protocol.messages.kinds import NO_ID, Header, KeygenFault, Kind, SignedMessage, Verdict
from cluster.protocol.messages.spending.offline import (
    Bundle,
    BundleAnswer,
    BundleAsk,
    BundleReply,
    Drilled,
    Outcome,
    Reserved,
)
from cluster.protocol.requests.drills import proves_alone
from cluster.protocol.requests.proof_requests import is_proof
from cluster.protocol.roster.roster import Roster

__all__ = [
    "DrillChecked",
    "ExportedBundle",
    "ImportedAnswer",
    "NextTrip",
    "SignedByOffline",
    "SignerStep",
    "answered_request",
    "export_bundle",
    "import_answer",
    "next_keygen_bundle",
]

_ONLINE_KEYGEN_S = 15.0
"""Seconds to wait for the online nodes to finish their step of a key generation."""

_RESTART_S = 10.0
_POLL_S = 0.3
_CHALLENGE_FILE = "offline-drill"
_KEYGEN_KINDS = frozenset({Kind.KEYGEN_CONSENT, Kind.KEYGEN_MESSAGE2, Kind.RECOVERY_ACK, Kind.KEYGEN_FAULT})


class SignerStep(StrEnum):
    """What one of several air-gapped signers does with a payment's bundle."""

    WAIT = "wait"
    SIGN = "sign"
    FINISH = "finish"


class DrillChecked(Event, frozen=True):
    """An air-gapped signer's test signature (drill) for one wallet was checked."""

    wallet: str
    signer: str
    passed: bool

    def describe(self) -> str:
        """Return a line that says whether the signer's test signature for the wallet was valid."""
        outcome = "signs, and its copy of the wallet matches" if self.passed else "FAILED THE DRILL"
        return f"wallet {self.wallet}: {self.signer} {outcome}"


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


@dataclass(frozen=True, slots=True)
class SignedByOffline:
    """The final transaction that a coordinator returned after receiving an air-gapped signer's answer.

    Its signatures have not been verified on this device. For a proof, `txid` and `transaction` are empty.
    """

    request_id: bytes
    txid: bytes
    transaction: bytes


@dataclass(frozen=True, slots=True)
class NextTrip:
    """A payment's next bundle. It is for the first of the air-gapped `signers`, and only `coordinator` can make it."""

    signers: tuple[str, ...]
    coordinator: bytes

    def describe(self, answered: str) -> str:
        """Return what follows from the answer of the signer `answered`."""
        if answered == self.signers[0]:
            return f"Another device is away or has lost its nonces, so {answered} must sign again."
        return f"The answer of {answered} is taken; {self.signers[0]} is next."


@dataclass(frozen=True, slots=True)
class ImportedAnswer:
    """The result of delivering an air-gapped signer's answer to a coordinator.

    `signed` is the final transaction, if the answer completed one. If the answer held test signatures, `drill`
    says for each wallet name whether the signature was valid. `concerns_nodes` is True if the answer helped
    a change of nodes. `next_trip` is set if the payment needs another bundle.
    """

    signer: str
    drill: Mapping[str, bool]
    signed: SignedByOffline | None
    concerns_nodes: bool = False
    next_trip: NextTrip | None = None

    def check_drill(self) -> None:
        """Raise NoQuorum if the air-gapped signer failed the drill (test signature) for any wallet."""
        if not all(self.drill.values()):
            raise NoQuorum(
                f"{self.signer} failed the drill, or answered an older challenge; "
                "repeat `assent offline export --drill`",
                code="drill-failed",
            )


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
        write_private(relay.datadir.path / _CHALLENGE_FILE, challenge)
    request = BundleAsk(identities, request_prefix, challenge, coordinator=coordinator)
    return _verified_bundle(request, relay.ask(request), relay)


def answered_request(message: SignedMessage) -> bytes | None:
    """Return the id of the signing request that an air-gapped signer's answer is about, or None."""
    with rejecting_bad_messages("answer"):
        request_id = open_inner(message, Kind.BUNDLE_ANSWER).header.request_id
    return None if request_id == NO_ID else request_id


def import_answer(
    relay: Relay, message: SignedMessage, progress: Progress
) -> ImportedAnswer | ExportedBundle:
    """Verify the answer carried back from an air-gapped signer, and deliver it to the coordinators.

    If the answer is part of a key generation, return the next bundle (file of messages) to carry to the signer.
    Otherwise return the outcome. Importing the same answer twice is harmless.
    """
    with rejecting_bad_messages("answer"):
        header, answer, messages = read_answer(message, relay.roster)
    signer = signer_names(relay.roster).get(header.sender) or relay.roster.name_of(header.sender)
    if answer.verdict is not None and relay.roster.node(header.sender) is None:
        raise Refused(
            f"{signer} was removed after this bundle was exported, so its answer is not used; let other nodes sign",
            code="signer-removed",
        )
    drill = _check_drill(relay, header.sender, answer.drilled, progress) if answer.drilled else {}
    has_members = bool(answer.links or answer.statements)
    reply = _deliver(relay, message, may_change_roster=has_members)
    for event in policy_news(header.sender, answer.board, relay):
        progress(event)
    if reply.outcome is Outcome.FINAL:
        return ImportedAnswer(signer, drill, _signed(header, reply.transaction))
    if reply.outcome is Outcome.NEXT_SIGNER:
        return ImportedAnswer(
            signer, drill, None, next_trip=_next_trip(reply, header.addressee, relay.roster)
        )
    # A node that does not approve yet, as after a restart, does not show the coordinator that its nonces are new.
    if (
        reply.outcome is Outcome.AWAITED
        and reply.nodes == (relay.roster_store.me,)
        and _has_restarted(relay, message)
    ):
        reply = BundleReply(Outcome.NONCES_LOST)
    if reply.outcome is not Outcome.TAKEN:
        raise _import_error(reply, relay, header.request_id, answer.verdict)
    if not any(inner.header.kind in _KEYGEN_KINDS for inner in messages):
        return ImportedAnswer(
            signer, drill, None, has_members and _is_changing_nodes(relay.roster_store, answer)
        )
    faults = [inner.body.code for inner in messages if isinstance(inner.body, KeygenFault)]
    if faults and not reply.nodes:
        raise Refused(
            f"key generation failed on {signer} ({faults[-1]}); propose the wallet again",
            code="keygen-failed",
        )
    return next_keygen_bundle(relay, header.sender)


def _next_trip(reply: BundleReply, coordinator: bytes, roster: Roster) -> NextTrip:
    named = signer_names(roster)
    if len(reply.nodes) < 2 or not named.keys() >= set(reply.nodes):
        raise Misbehaviour("the coordinator named unknown air-gapped signers", code="malformed-reply")
    return NextTrip(tuple(named[node] for node in reply.nodes), coordinator)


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
        time.sleep(_POLL_S)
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


def _import_error(
    reply: BundleReply, relay: Relay, request_id: bytes, verdict: SignedMessage | None
) -> ClusterError:
    error = bundle_error(reply, relay.roster, is_import=True)
    if reply.outcome is not Outcome.REFUSED:
        return error
    cancel = f"`assent cancel {request_id.hex()[:16]}`"
    said, text = None if verdict is None else open_inner(verdict, Kind.VERDICT), str(error)
    if said is not None and isinstance(said.body, Verdict) and is_owners_refusal(said.body):
        text = f"{relay.roster.name_of(said.header.sender)} did not sign, because its owner refused"
    return Refused(f"{text}; if a payment still waits, {cancel} ends it and frees its coins")


def _has_restarted(relay: Relay, answer: SignedMessage) -> bool:
    """Return True if this device's node opened its control socket after the answer's bundle was exported."""
    socket, exported_ms = relay.datadir.control_socket, answered_date_ms(answer)
    return exported_ms is not None and exists(socket) and socket.stat().st_mtime * 1000 > exported_ms


def _unsigned_changes(roster_store: RosterStore, signer: bytes) -> list[Change]:
    def has_signed(change: Change) -> bool:
        vote = roster_store.votes(change.id).get(signer)
        return signer in roster_store.history.signers(change.id) or bool(vote and vote.body.endorsement)

    return [
        c for c in roster_store.open.values() if not has_signed(c) and needs_approval(roster_store, c, signer)
    ]


def _is_changing_nodes(roster_store: RosterStore, answer: BundleAnswer) -> bool:
    accept(roster_store, Offer(answer.links), 0, roster_store.apply)
    return bool(roster_store.dealings.attempts) or any(map(is_share_link, answer.links))


def _deliver(relay: Relay, answer: SignedMessage, *, may_change_roster: bool) -> BundleReply:
    """Submit an answer. One that completes a link restarts the coordinator and the node, so it may need repeating."""
    deadline = time.monotonic() + _RESTART_S
    while True:
        try:
            return relay.ask(BundleAsk(answer=answer))
        except ClusterError:
            if not may_change_roster or time.monotonic() > deadline:
                raise
        time.sleep(_POLL_S)


def _signed(header: Header, transaction: bytes) -> SignedByOffline:
    if is_proof(transaction):
        return SignedByOffline(header.request_id, b"", b"")
    try:
        return SignedByOffline(header.request_id, ChainTx.read(transaction).txid, transaction)
    except (ChainFault, ValueError):
        raise Misbehaviour(
            "the coordinator reports the request as signed, but sent no valid transaction",
            code="malformed-reply",
        ) from None


def _check_drill(
    relay: Relay, signer: bytes, proofs: Sequence[Drilled], progress: Progress
) -> dict[str, bool]:
    """Verify an air-gapped signer's test signatures, and return pass or fail for each wallet name.

    Each signature must cover the random challenge that this device exported most recently.
    """
    file = relay.datadir.path / _CHALLENGE_FILE
    challenge = read_private(file) if exists(file) else os.urandom(32)
    results = {}
    for wallet in relay.wallets():
        index = wallet.charter.participant(signer)
        if index is not None:
            proof = next((proof for proof in proofs if proof.wallet_id == wallet.wallet_id), None)
            passed = results[wallet.charter.name] = proof is not None and proves_alone(
                wallet, index, challenge, proof
            )
            store_drilled(relay.datadir, wallet, [signer] if passed else [])
            progress(DrillChecked(wallet.charter.name, relay.roster.name_of(signer), passed))
    return results
