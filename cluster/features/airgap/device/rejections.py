"""Applies the rejections that a bundle brings for its payment.

They come without the refused requests, which can be too large for QR codes, so the coordinator says which cover the
payment. A false claim only stops this bundle, which it could withhold anyway. For that reason nothing is stored.
"""

from __future__ import annotations

from collections.abc import Iterator
from functools import partial

from cluster.features.airgap.device.round_trip import OfflineRun
from cluster.protocol.machine.rejection_store import open_reply
from cluster.protocol.messages.codec import BadMessage
from cluster.protocol.messages.kinds import ApproverReply
from cluster.protocol.requests.approvals import CLOCK_SKEW_MS
from cluster.protocol.requests.precedents import BINDS_MS, EarlierRefusal
from cluster.protocol.requests.subject import Subject
from cluster.signer.node.requests.precedents import refusal_of_all
from cluster.signer.node.requests.ticket import Ticket


def heed_rejections(run: OfflineRun, ticket: Ticket) -> None:
    """Judge the bundle's payment with the valid rejections that run at the bundle's date."""
    if refusals := tuple(_refusals(run, ticket.subject)):
        signing = run.node.signing
        signing.tickets.precedents.bundled[ticket.request_id] = refusals
        run.do(partial(signing.verdicts.judge_again, ticket))


def _refusals(run: OfflineRun, subject: Subject) -> Iterator[EarlierRefusal]:
    for signed in run.brought.bundle.rejections:
        try:
            reply = open_reply(signed, run.node.roster, run.now.wall_ms + CLOCK_SKEW_MS)
        except BadMessage:  # the coordinator may know another roster
            continue
        assert isinstance(reply.body, ApproverReply)
        if not reply.body.yes and run.now.wall_ms < reply.body.said_at_ms + BINDS_MS:
            yield refusal_of_all(subject, reply.header.sender, reply.body)
