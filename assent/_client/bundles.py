"""On an online device, export a bundle of messages for an air-gapped signer, and import the signer's answer."""

from __future__ import annotations

import os
import time
from collections.abc import Mapping, Sequence
from dataclasses import dataclass

from assent._client.bundle_relay import Relay
from assent.events import Event, Progress
from chain.source import ChainFault, ChainTx
from cluster.errors import Misbehaviour, NoQuorum, Refused, UsageError, Waiting
from cluster.messages.kinds import NO_ID, Header, KeygenFault, Kind, SignedMessage
from cluster.messages.offline import BundleAsk, BundleReply, Drilled, Outcome
from cluster.offline.envelope import BundleEnvelope, wrap
from cluster.offline.errors import bundle_error, names
from cluster.offline.round_trip import rejecting_bad_messages
from cluster.requests.bundles import read_answer, read_bundle
from cluster.requests.drills import proves_alone
from cluster.roster.roster import Roster
from cluster.storage.files import read_private, write_private

__all__ = [
    "DrillChecked",
    "ExportedBundle",
    "ImportedAnswer",
    "SignedByOffline",
    "export_bundle",
    "import_answer",
    "next_keygen_bundle",
]

_ONLINE_KEYGEN_S = 15.0
"""Seconds to wait for the online nodes to finish their step of a key generation."""

_POLL_S = 0.3
_CHALLENGE_FILE = "offline-drill"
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
class ExportedBundle:
    """A verified bundle for the air-gapped signer named `signer`.

    Attributes:
        request_id: the signing request in the bundle, or None if it has none.
        keygen_waits_for: the comma-separated names of the nodes that a key generation is waiting for.
        open_requests: the ids of open requests that the bundle does not include.
    """

    content: bytes
    signer: str
    expires_at_ms: int
    request_id: bytes | None
    keygen_waits_for: str
    open_requests: tuple[bytes, ...]


@dataclass(frozen=True, slots=True)
class SignedByOffline:
    """A transaction that an air-gapped signer completed, as the coordinator reports it (not verified here)."""

    wallet_id: bytes
    request_id: bytes
    txid: bytes
    transaction: bytes


@dataclass(frozen=True, slots=True)
class ImportedAnswer:
    """An air-gapped signer's answer that the coordinator accepted.

    `drill` maps the name of each wallet in a drill (test signature) to True if the signer passed.
    """

    signer: str
    drill: Mapping[str, bool]
    signed: SignedByOffline | None

    def check_drill(self) -> None:
        """Raise NoQuorum if the air-gapped signer failed the drill (test signature) for any wallet."""
        if not all(self.drill.values()):
            raise NoQuorum(
                f"{self.signer} failed the drill, or answered an older challenge; "
                "repeat `assent offline export --drill`",
                code="drill-failed",
            )


def export_bundle(
    relay: Relay, signers: Sequence[str], request_prefix: str, *, drill: bool
) -> ExportedBundle:
    """Fetch a bundle for the first air-gapped signer in `signers` (default: the only air-gapped signer).

    With a hex `request_prefix`, the bundle holds the signing request with that id. Without one, it holds the
    pending messages other than signing requests. With `drill`, it also holds a new challenge for a test
    signature, and answers to earlier challenges no longer count.
    """
    identities = tuple(_identity(name, relay.roster) for name in signers)
    challenge = os.urandom(32) if drill else None
    if challenge is not None:
        write_private(relay.datadir.path / _CHALLENGE_FILE, challenge)
    request = BundleAsk(identities, request_prefix, challenge)
    return _verified_bundle(request, relay.ask(request), relay.roster)


def import_answer(
    relay: Relay, message: SignedMessage, progress: Progress
) -> ImportedAnswer | ExportedBundle:
    """Verify an air-gapped signer's answer and pass it to the coordinators. Importing it twice is harmless.

    During a key generation, return the signer's next bundle.
    """
    with rejecting_bad_messages("answer"):
        header, answer, messages = read_answer(message, relay.roster)
    signer = relay.roster.name_of(header.sender)
    drill = _check_drill(relay, header.sender, answer.drilled, progress) if answer.drilled else {}
    reply = relay.ask(BundleAsk(answer=message))
    if reply.outcome is Outcome.FINAL:
        return ImportedAnswer(signer, drill, _signed(header, reply.transaction))
    if reply.outcome is not Outcome.TAKEN:
        raise bundle_error(reply, relay.roster, is_import=True)
    if not any(inner.header.kind in _KEYGEN_KINDS for inner in messages):
        return ImportedAnswer(signer, drill, None)
    faults = [inner.body.code for inner in messages if isinstance(inner.body, KeygenFault)]
    if faults and not reply.nodes:
        raise Refused(
            f"key generation failed on {signer} ({faults[-1]}); propose the wallet again",
            code="keygen-failed",
        )
    return next_keygen_bundle(relay, header.sender)


def next_keygen_bundle(relay: Relay, signer: bytes) -> ExportedBundle:
    """Return the signer's next bundle of a key generation. Raise Waiting if other nodes must act first."""
    request, deadline = BundleAsk((signer,)), time.monotonic() + _ONLINE_KEYGEN_S
    while (reply := relay.ask(request)).nodes and signer not in reply.nodes:
        if time.monotonic() > deadline:
            raise Waiting(
                f"the answer was accepted, but key generation is waiting for {names(reply, relay.roster)} "
                "(`assent pending` there, or a round trip if air-gapped); "
                f"then run: assent offline export --to {relay.roster.name_of(signer)}",
                code="keygen-waiting",
            )
        time.sleep(_POLL_S)
    return _verified_bundle(request, reply, relay.roster)


def _identity(name: str, roster: Roster) -> bytes:
    identities = {node.name: node.identity for node in roster.nodes}
    if name not in identities:
        raise UsageError(
            f"no node is named {name[:40]}; the nodes are {', '.join(identities)}", code="unknown-node"
        )
    return identities[name]


def _verified_bundle(request: BundleAsk, reply: BundleReply, roster: Roster) -> ExportedBundle:
    """Return the verified bundle in the coordinator's reply, or raise the error that explains why there is none."""
    if reply.outcome is Outcome.FINAL:
        raise UsageError(
            "the online nodes have just signed this request, so no round trip is needed",
            code="already-signed",
        )
    if reply.bundle is None:
        raise bundle_error(reply, roster, is_import=False)
    with rejecting_bad_messages():
        header, bundle, _ = read_bundle(reply.bundle, roster, next(iter(request.nodes), None))
    if (
        not header.request_id.hex().startswith(request.request or NO_ID.hex())
        or bundle.drill != request.drill
    ):
        raise Misbehaviour(
            "the coordinator sent a different bundle than the one requested", code="wrong-bundle"
        )
    return ExportedBundle(
        wrap(BundleEnvelope(reply.bundle)),
        roster.name_of(header.addressee),
        header.expires_at_ms,
        header.request_id if request.request else None,
        names(reply, roster),
        tuple(reply.open),
    )


def _signed(header: Header, transaction: bytes) -> SignedByOffline:
    try:
        return SignedByOffline(
            header.wallet_id, header.request_id, ChainTx.read(transaction).txid, transaction
        )
    except (ChainFault, ValueError):
        raise Misbehaviour(
            "the coordinator reports the request as signed, but sent no valid transaction",
            code="malformed-reply",
        ) from None


def _check_drill(
    relay: Relay, signer: bytes, proofs: Sequence[Drilled], progress: Progress
) -> dict[str, bool]:
    """Verify the signer's test signature for each of its wallets, against the last challenge exported here."""
    file = relay.datadir.path / _CHALLENGE_FILE
    challenge = read_private(file) if file.exists() else os.urandom(32)
    results = {}
    for wallet in relay.wallets():
        index = wallet.charter.participant(signer)
        if index is not None:
            proof = next((proof for proof in proofs if proof.wallet_id == wallet.wallet_id), None)
            passed = results[wallet.charter.name] = proof is not None and proves_alone(
                wallet, index, challenge, proof
            )
            progress(DrillChecked(wallet.charter.name, relay.roster.name_of(signer), passed))
    return results
