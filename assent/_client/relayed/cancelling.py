"""Has this device's node check a cancellation that the first device drafted."""

from __future__ import annotations

from assent.node import Node
from cluster.admin.draft_verbs import CheckCancel
from cluster.protocol.requests.draft_checks import check_cancel
from cluster.protocol.requests.subject import Subject
from cluster.protocol.requests.wallet_payloads import Drafted

__all__ = ["check_relayed_cancel"]


def check_relayed_cancel(node: Node | None, subject: Subject, drafted: Drafted) -> None:
    """Act as `check_cancel`, with the records of `node`. A device without a node has none."""
    txid = None if drafted.payment is None else drafted.payment.txid
    if node is None or txid is None:
        check_cancel(subject.spend, txid, lambda spend: ())
    else:
        node._call(CheckCancel(subject.wallet.charter.name, drafted.psbt, subject.client, txid))
