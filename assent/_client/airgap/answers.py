"""Import the answer that is carried back from an air-gapped signer, and deliver it to the coordinators."""

from __future__ import annotations

import os
import time
from collections.abc import Mapping, Sequence
from dataclasses import dataclass

from assent._client.airgap.bundles import CHALLENGE_FILE, POLL_S, ExportedBundle, next_keygen_bundle
from assent._client.airgap.cooldowns import policy_news
from assent._client.airgap.relay import Relay
from assent._client.drill.results import store_drilled
from assent.events import Event, Progress
from chain.source import ChainFault, ChainTx
from cluster.errors import ClusterError, Misbehaviour, NoQuorum, Refused
from cluster.features.airgap.device.errors import bundle_error, signer_names
from cluster.features.airgap.device.round_trip import rejecting_bad_messages
from cluster.features.airgap.protocol.bundles import answered_date_ms, read_answer
from cluster.io.presence import exists
from cluster.io.storage.files import read_private
from cluster.protocol.board.votes import is_owners_refusal
from cluster.protocol.members.exchange import Offer, accept
from cluster.protocol.members.roster_store import RosterStore
from cluster.protocol.members.share_chain import is_share_link
from cluster.protocol.messages.codec import open_inner
from cluster.protocol.messages.kinds import NO_ID, Header, KeygenFault, Kind, SignedMessage, Verdict
from cluster.protocol.messages.spending.offline import BundleAnswer, BundleAsk, BundleReply, Drilled, Outcome
from cluster.protocol.requests.drills import proves_alone
from cluster.protocol.requests.proof_requests import is_proof
from cluster.protocol.roster.roster import Roster

__all__ = [
    "DrillChecked",
    "ImportedAnswer",
    "NextTrip",
    "SignedByOffline",
    "answered_request",
    "import_answer",
]


_RESTART_S = 10.0
_KEYGEN_KINDS = frozenset({Kind.KEYGEN_CONSENT, Kind.KEYGEN_MESSAGE2, Kind.RECOVERY_ACK, Kind.KEYGEN_FAULT})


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
        time.sleep(POLL_S)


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
    file = relay.datadir.path / CHALLENGE_FILE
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
