"""Serves `assent offline export` and `import`, which move files between air-gapped signers and coordinators."""

from __future__ import annotations

from functools import partial

from cluster.admin.control.replies import BundleJobStatus
from cluster.admin.control.requests import GetBundleJob, StartBundleJob
from cluster.admin.control.verbs import Controlled, Proof, Verb, query
from cluster.errors import StateError, UsageError
from cluster.features.airgap.signer import ReserveHandler
from cluster.protocol.machine.step import Now, Step
from cluster.protocol.messages.codec import BadMessage, decode, encode
from cluster.protocol.messages.spending.offline import BundleAsk
from cluster.signer.node.node import Node

__all__ = ["AIR_GAP"]


def start_job(node: Node, request: StartBundleJob, now: Now, entropy: bytes) -> tuple[BundleJobStatus, Step]:
    """Start an export or import for an air-gapped signer, replacing the last job. Raise UsageError if malformed."""
    try:
        step = node.carry(decode(request.ask, BundleAsk), now, entropy)
    except (ValueError, BadMessage):
        raise UsageError(
            "the field `ask` must hold an air-gapped signer's reply, or a request for its next bundle",
            code="invalid-field",
        ) from None
    return _status(node), step


def poll_job(node: Node, request: GetBundleJob) -> BundleJobStatus:
    """Report progress of an air-gapped signer's export or import. Raise StateError if a newer job replaced it."""
    if request.errand != node.courier.errand.hex():
        raise StateError(
            "another export or import started on this device; run this command again",
            code="bundle-job-replaced",
        )
    return _status(node)


def _status(node: Node) -> BundleJobStatus:
    courier = node.courier
    best_reply = "" if courier.told is None else encode(courier.told).hex()
    return BundleJobStatus(courier.errand.hex(), best_reply, courier.is_done)


def _verbs(node: Node) -> list[Verb]:
    return [
        Verb(StartBundleJob, Proof.NONE, partial(start_job, node)),
        query(GetBundleJob, lambda request, now: poll_job(node, request)),
    ]


AIR_GAP = Controlled[Node](
    "air gap", lambda node: ReserveHandler(node.signing, node.beats, node.policies, node.judge), verbs=_verbs
)
