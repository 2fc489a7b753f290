"""The challenge that nodes sign in a drill (test signature), built so that the signature is useless elsewhere.

Each node computes the message itself from the client's request, under the hash tag `assent/drill/v1`.
Transactions and BIP 322 messages are hashed under the tag `TapSighash`, so a message valid as both would be a
hash collision. The key differs too: it is the wallet's key with a tweak that no address uses. A BIP 340
challenge commits to the key, so the signature is not valid under any other.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from dataclasses import dataclass

from cluster.protocol.messages.codec import BadMessage, Message
from cluster.protocol.messages.spending.drills import DrillRequest, DrillRound
from cluster.protocol.messages.spending.offline import Drilled
from cluster.protocol.requests.approvals import CLOCK_SKEW_MS
from cluster.protocol.wallets.routes import Route
from cluster.protocol.wallets.scheme import Blame, Signer
from cluster.protocol.wallets.wallet import Wallet
from curve import Point, Tweak, TweakContext, schnorr_verify, tagged_hash
from taproot import SigningTask, WalletPath

DRILL_LIFE_MS = 15 * 60_000
"""The longest lifetime of a request for a drill (test signature)."""


def drill_id(wallet_id: bytes, client: bytes, body: DrillRequest) -> bytes:
    """Return the id of a drill (test signature), which commits to everything that determines what is signed."""
    parts = wallet_id, client, body.nonce, body.said_at_ms.to_bytes(8, "big"), body.copy
    return tagged_hash("assent/drill/id/v1", *parts)


def round_id(drill: bytes, number: int) -> bytes:
    """Return the id of one signing round of a drill (test signature)."""
    return tagged_hash("assent/drill/round/v1", drill, number.to_bytes(4, "big"))


def copy_digest(wallet: Wallet) -> bytes:
    """Return a digest of a wallet's charter, recovery data, descriptor and first addresses, to compare two copies."""
    return tagged_hash("assent/drill/copy/v1", wallet.acknowledgement)


def challenge(wallet: Wallet, drill: bytes, number: int) -> SigningTask:
    """Return the message and key tweak to sign in round `number` of a drill (test signature)."""
    message = tagged_hash("assent/drill/v1", wallet.wallet_id, round_id(drill, number))
    tweak = Tweak(tagged_hash("assent/drill/key/v1", wallet.wallet_id), False)
    return SigningTask(0, message, 0, (tweak,), WalletPath(0, 0))


def read_request(inner: Message, cluster_id: bytes, wall_ms: int) -> DrillRequest:
    """Check and return a client's unexpired drill request. Raises BadMessage if it is invalid."""
    body, header = inner.body, inner.header
    assert isinstance(body, DrillRequest)
    if header.cluster_id != cluster_id:
        raise BadMessage("letter-cluster", "the drill belongs to another cluster")
    if header.request_id != drill_id(header.wallet_id, header.sender, body):
        raise BadMessage("drill-id", "the drill id does not match the request's content")
    if not wall_ms <= header.expires_at_ms <= wall_ms + DRILL_LIFE_MS + CLOCK_SKEW_MS:
        raise BadMessage("drill-expired", "the drill has expired, or its lifetime is too long")
    return body


def quorums_of(route: Route) -> tuple[frozenset[int], ...] | None:
    """Return the quorums made up of nodes only. None means that any set of nodes meeting the threshold can sign."""
    if route.quorums is None:
        return None
    return tuple(quorum for quorum in route.quorums if quorum <= route.nodes)


def next_signers(route: Route, ready: frozenset[int], proven: frozenset[int]) -> frozenset[int]:
    """Pick signers from `ready` for a test signature, covering the most nodes not in `proven`. Empty if none helps."""
    quorums = quorums_of(route)
    if quorums is None:
        return ready if len(ready) >= route.least and ready - proven else frozenset()
    possible = [quorum for quorum in quorums if quorum <= ready and quorum - proven]
    return max(possible, key=lambda quorum: len(quorum - proven), default=frozenset())


def proves(wallet: Wallet, drill: bytes, done: DrillRound) -> bool:
    """Return True if one round of test signing was made by a quorum and its signature is valid."""
    route, chosen = wallet.routes[""], frozenset(done.participants)
    if len(chosen) != len(done.participants) or not chosen <= route.nodes or not route.admits(chosen):
        return False
    task = challenge(wallet, drill, done.round)
    try:
        key = TweakContext.start(route.group.point(sorted(chosen))).apply_all(task.tweaks)
    except ValueError:
        return False
    return schnorr_verify(key.xonly(), task.sighash, done.signature)


def proven(wallet: Wallet, drill: bytes, rounds: Iterable[DrillRound]) -> frozenset[int]:
    """Return the participants who contributed to a valid test signature in any of these rounds."""
    return frozenset().union(*(done.participants for done in rounds if proves(wallet, drill, done)))


@dataclass(frozen=True, slots=True)
class Entry:
    """One signer of a drill (test signature): its participant index and public nonces."""

    participant: int
    pubnonces: tuple[bytes, ...]


def signers_of(entries: Sequence[Entry]) -> tuple[Signer, ...]:
    """Convert the participants and nonces of a drill (test signature) to `Signer` values for a signing session."""
    return tuple(Signer(entry.participant, entry.pubnonces) for entry in entries)


def alone(wallet: Wallet, participant: int, nonce: bytes) -> tuple[bytes, SigningTask, tuple[Signer, ...]]:
    """Return what an air-gapped signer needs to make a test signature alone: an id, a message and dummy
    co-signers.

    Dummies suffice because a partial signature can be verified whatever the other nonces are. The id hashes the
    wallet's data and the requesting device's `nonce`.
    """
    route = wallet.routes[""]
    if route.quorums is None:
        others = sorted(route.nodes - {participant})[: route.least - 1]
    else:
        others = sorted(next(other for other in route.quorums if participant in other) - {participant})
    drill = tagged_hash("assent/drill/alone/v1", copy_digest(wallet), nonce)
    stand_in = (Point.GENERATOR.to_bytes() * 2,)
    return drill, challenge(wallet, drill, 0), tuple(Signer(other, stand_in) for other in others)


def proves_alone(wallet: Wallet, participant: int, nonce: bytes, drilled: Drilled) -> bool:
    """Return True if an air-gapped signer's test signature is valid, which proves its share and wallet data intact."""
    _, task, others = alone(wallet, participant, nonce)
    signers = (*others, Signer(participant, (drilled.pubnonce,)))
    try:
        wallet.routes[""].group.check(signers, {participant: (drilled.psig,)}, (task,))
    except (Blame, ValueError):
        return False
    return True
