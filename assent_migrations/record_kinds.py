"""Reads records of the kinds that are no longer written. The log keeps their kind and bytes."""

from __future__ import annotations

from collections.abc import Callable
from functools import partial

from cluster.protocol.messages.changes.device_notes import SignedNote
from cluster.protocol.messages.changes.holds import HoldBody, HoldKind
from cluster.protocol.messages.codec import decode
from cluster.protocol.messages.spending.closing import WITHDRAWN, CloseRelay
from cluster.protocol.messages.types import Bytes32, Count, Millis, SignedMessage
from cluster.protocol.records.journal import ClosedRecord
from cluster.protocol.records.log import NO_WALLET, Body, Deleted
from cluster.protocol.records.signer.freezes import FreezeMoved
from cluster.protocol.records.signer.holds import HoldRestored, HoldSettled


class FreezeDelayed(Body, frozen=True):
    """Release 1's form of `FreezeMoved`, whose clock counted as confirmed."""

    freeze_id: Bytes32
    issuer: Bytes32
    heard_ms: Millis
    until_ms: Millis


def _freeze_moved(content: bytes) -> FreezeMoved:
    old = decode(content, FreezeDelayed)
    return FreezeMoved(old.at_ms, old.freeze_id, old.issuer, old.heard_ms, old.until_ms, sure=True)


class PolicyMissed(Body, frozen=True):
    """A restored node's proof, by a later `note` of its own, that it lacks a policy. None ended that alarm."""

    note: SignedNote | None


_MISSED_ID = bytes(32)


def _policy_missed(content: bytes) -> HoldRestored | HoldSettled:
    old = decode(content, PolicyMissed)
    if old.note is None:
        return HoldSettled(old.at_ms, _MISSED_ID)
    return HoldRestored(old.at_ms, _MISSED_ID, NO_WALLET, HoldBody(HoldKind.POLICY), signed_ms=0)


class Closing(Body, frozen=True):
    """Until release 15, a coordinator's proof that a request was withdrawn, or that refusals left no quorum."""

    request_id: Bytes32
    proof: CloseRelay


def _closed(content: bytes) -> ClosedRecord:
    old = decode(content, Closing)
    return ClosedRecord(old.at_ms, old.request_id, "refused" if old.proof.close is None else WITHDRAWN)


class PoolMoved(Body, frozen=True):
    """Until release 15, the hash of an air-gapped signer's file with a pool of nonces."""

    mark: Bytes32


class PoolReceived(Body, frozen=True):
    """Until release 15, the public nonces of a pool, at a coordinator."""

    pool: SignedMessage


class PoolDrawn(Body, frozen=True):
    """Until release 15, how many nonces of a pool a coordinator had assigned."""

    node: Bytes32
    drawn: Count


def _without_effect(old: type[Body], content: bytes) -> Deleted:
    return Deleted(decode(content, old).at_ms)


OLD_KINDS: dict[str, Callable[[bytes], Body]] = {
    "freeze-delayed": _freeze_moved,
    "policy-missed": _policy_missed,
    "closing": _closed,
    "pool-moved": partial(_without_effect, PoolMoved),
    "pool": partial(_without_effect, PoolReceived),
    "pool-drawn": partial(_without_effect, PoolDrawn),
}
"""For each such kind, the function that returns today's body for its content, or raises ValueError."""
